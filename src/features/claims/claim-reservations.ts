// Ensures that the values that aggregates hold are reserved as this node's code spells them, before a command takes a claim.
// After an edit, a restore or a recovery they may not be. This file keeps one check (`type-check.ts`) for each type.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { repeat, withHardDeadline } from '../../time/waiting.ts'
import { type ClaimLookupNeeds, createClaimLookup } from './claim-lookup.ts'
import { type ClaimReserverNeeds, createClaimReserver } from './claim-reserver.ts'
import { type RolloutNeeds, trackRollouts } from './claims-code.ts'
import { type DuplicateClaimsNeeds, type DuplicateTracker, trackDuplicateClaims } from './duplicate-claims.ts'
import { createIsErased, type ErasedAggregatesNeeds } from './erased-aggregates.ts'
import { createMarkers } from './pass-marker.ts'
import { TypeCheck, type TypeCheckNeeds } from './type-check.ts'

/** How long a command waits per attempt. */
const waitMs = 4000
const pollIntervalMs = 5000
/** The first replay is retried at this interval, because a node that starts knows no leaders. */
const startingPollMs = 1000
/** A first replay that ends within this time is not worth a change of leaders. */
const briefMs = 1000

export type ClaimReservationsNeeds = ClaimLookupNeeds &
  ClaimReserverNeeds &
  DuplicateClaimsNeeds &
  ErasedAggregatesNeeds &
  RolloutNeeds &
  TypeCheckNeeds & { readonly role: 'full' | 'query' }

export interface ClaimReservations extends Pick<DuplicateTracker, 'duplicateClaims' | 'reportDuplicates'> {
  /** Resolves when the claims of this type are reliable. Throws UNAVAILABLE with the reason for the wait. */
  ready(type: string): Promise<void>
  /** Returns the types whose first replay is running. It ends without the help of a rollout. */
  uncheckedTypes(): readonly string[]
  /** Whether this node would make commands wait as a leader, which a member with other code may not. */
  delaysCommands(): boolean
  start(): void
  stop(): void
}

export function createClaimReservations(needs: ClaimReservationsNeeds): ClaimReservations {
  const { clock, log } = needs
  const checks = new WeakMap<AggregateBinding, TypeCheck>()
  /** The time of each check's next poll. It is infinite during a poll. */
  const pollAtMs = new WeakMap<TypeCheck, number>()
  const stopped = new AbortController()
  const { signal } = stopped
  const lookup = createClaimLookup(needs, signal)
  const reserver = createClaimReserver(needs, lookup, signal)
  const markers = createMarkers({ registersOf: needs.registersOf, load: lookup.load, send: reserver.send })
  const rollouts = trackRollouts(needs, binding => checks.get(binding)?.verified() ?? null, signal)
  const { report, ...duplicates } = trackDuplicateClaims(needs, {
    lookup,
    reserver,
    markers,
    allChecks,
    signal,
  })

  const checkParts = { lookup, reserver, markers, rollouts, report, isErased: createIsErased(needs) }

  function checkOf(binding: AggregateBinding): TypeCheck {
    return checks.getOrInsertComputed(binding, () => new TypeCheck(needs, checkParts, binding))
  }

  function allChecks(): readonly (readonly [string, TypeCheck])[] {
    // A node that cannot lead decides no command.
    if (needs.role === 'query') return []
    return [...needs.aggregates].flatMap(([type, binding]) =>
      binding.definition.claims === undefined ? [] : [[type, checkOf(binding)] as const],
    )
  }

  function poll(): void {
    for (const [type, check] of allChecks()) {
      const dueMs = pollAtMs.get(check) ?? 0
      // A member that has just connected is asked for its code before it can lead.
      const isDoubtful = check.phase() === 'trusted' && !check.isTrusted() && Number.isFinite(dueMs)
      if (clock.now() < dueMs && !isDoubtful) continue
      pollAtMs.set(check, Number.POSITIVE_INFINITY)
      check
        .poll()
        // A waiting command gets the error, and so does `status` if it lasts.
        .catch((error: unknown) =>
          log.debug({ type }, `claims: the check of the reservations failed: ${String(error)}`),
        )
        .finally(() => pollAtMs.set(check, clock.now() + (check.phase() === 'starting' ? 0 : pollIntervalMs)))
    }
  }

  return {
    ...duplicates,
    async ready(type) {
      const binding = needs.aggregates.get(type)
      if (binding?.definition.claims === undefined) return
      const check = checkOf(binding)
      if (check.isTrusted()) return
      const what = `the unique values of ${type} aggregates are being checked`
      try {
        await withHardDeadline(clock, waitMs, () => check.catchUp(), {
          late: () => new Error(check.waiting().reason),
          outer: signal,
        })
      } catch (cause) {
        throw new GlynError('UNAVAILABLE', `${what}: ${messageOf(cause)}`, { cause })
      }
    },
    uncheckedTypes: () => allChecks().flatMap(([type, check]) => (check.phase() === 'starting' ? type : [])),
    delaysCommands: () =>
      allChecks().some(([, check]) =>
        check.phase() === 'starting'
          ? clock.wallTime() > check.waiting().sinceMs + briefMs
          : check.phase() === 'blocked',
      ),
    start() {
      if (signal.aborted) return
      signal.addEventListener('abort', repeat(clock, startingPollMs, poll), { once: true })
      poll()
    },
    stop() {
      stopped.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping'))
    },
  }
}
