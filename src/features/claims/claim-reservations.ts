// Ensures that the values that aggregates hold are reserved as the current `claims` function spells them. After a code
// change, an import or a restore they may not be, and a second aggregate could claim the same value.
//
// Before this node takes a claim with new code, it therefore samples aggregates of the type. If one holds an unreserved
// value, all are reserved again, and commands that take a claim wait. A sample would miss a nearly finished pass, so a
// marker records the pass in case the node exits. `background-passes.ts` finds what a sample misses.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { GlynError, hasCode, messageOf } from '../../core/errors.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import { type BackgroundPassNeeds, startBackgroundPasses } from './background-passes.ts'
import { type ClaimLookupNeeds, createClaimLookup } from './claim-lookup.ts'
import { type ClaimReserverNeeds, createClaimReserver } from './claim-reserver.ts'
import { codeOf, createRolloutSurvey, isComplete, type RolloutSurveyNeeds } from './claims-code.ts'
import { type CodeNotesNeeds, createCodeNotes } from './code-notes.ts'
import { type DuplicateClaimsNeeds, type DuplicateTracker, trackDuplicateClaims } from './duplicate-claims.ts'
import { watchAppends } from './external-holders.ts'
import { createMarkers, isPassUnfinished } from './pass-marker.ts'

/** How long a command waits per attempt. */
const waitMs = 4000
/** The minimum pause after a failure. The pause is also at least as long as the failed attempt. */
const pauseMsMin = 5000
/**
 * A type with at most this many aggregates is reserved again whenever the source of `claims` changes. That takes
 * seconds.
 */
const fewMax = 5000
/** After appends have made commands wait for a pass, further appends are left to the background pass for this long. */
const appendPauseMs = 10 * 60_000

export type ClaimReservationsNeeds = ClaimLookupNeeds &
  ClaimReserverNeeds &
  DuplicateClaimsNeeds &
  RolloutSurveyNeeds &
  CodeNotesNeeds &
  BackgroundPassNeeds

export interface ClaimReservations extends DuplicateTracker {
  /** Resolves when the claims of this type are reliable. Throws UNAVAILABLE with the reason for the wait. */
  ready(type: string): Promise<void>
  /** Returns a host whose external appends make a pass due, and make this node check their type again. */
  watchAppends(host: AggregateHost): AggregateHost
  /** Starts the background passes. */
  start(): void
  stop(): void
}

/** This node's check of one version of a type's code. */
interface ClaimCheck {
  readonly result: Promise<void>
  /** When to retry after a failure, in clock time. */
  retryAtMs: number
  /** The number of aggregates reserved so far, or null while sampling. */
  reserved: number | null
  /** Set by an external append after the check began. */
  isStale: boolean
  /** The clock time from which a stale check is repeated. */
  renewAtMs: number
}

export function createClaimReservations(needs: ClaimReservationsNeeds): ClaimReservations {
  const { clock, log } = needs
  const checks = new WeakMap<AnyAggregate, ClaimCheck>()
  const stopped = new AbortController()
  const { signal } = stopped
  const lookup = createClaimLookup(needs, signal)
  const reserver = createClaimReserver(needs, signal)
  const markers = createMarkers({
    registersOf: needs.registersOf,
    load: lookup.load,
    send: reserver.send,
    wallTime: () => clock.wallTime(),
    history: () => needs.state().settings?.history,
  })
  const notes = createCodeNotes(needs, markers)
  const survey = createRolloutSurvey(needs, notes.isNoted, signal)
  const isRolledOut = async (binding: AggregateBinding) => isComplete(await survey(binding))
  const obstacles = new Map<string, string>()

  async function ensureReserved(binding: AggregateBinding, check: ClaimCheck): Promise<void> {
    const { definition } = binding
    const { type } = definition
    const own = codeOf(binding)
    // A note that came after the pass would make another one due.
    await notes.note(binding)
    const marker = await markers.read(type)
    const isUnderWay = isPassUnfinished(marker)
    const keys = await lookup.sample(type)
    const isEverywhere = await isRolledOut(binding)
    const isFew = needs.store.aggregates({ type, limit: fewMax + 1 }).length <= fewMax
    const { code: recordedCode = own.code } = marker.result
    const hasCodeChanged = recordedCode !== own.code && isFew && keys.length > 0
    const unreserved =
      isUnderWay || hasCodeChanged
        ? undefined
        : await lookup.findUnreserved(definition, keys, { mustBeNamed: isEverywhere })
    if (!isUnderWay && !hasCodeChanged && unreserved === undefined) {
      const isNewType = keys.length === 0 && isEverywhere
      await markers.update(type, ({ sequence, result: { code } }) => {
        if (code === own.code) return undefined
        // An early release has recorded no hash, which is no sign of a change.
        if (code === undefined) return { code: own.code }
        return { ...own, dueAt: isNewType && sequence === 0 ? undefined : sequence }
      })
      return
    }
    if (!isUnderWay && !(await markers.advance(marker))) return await ensureReserved(binding, check)
    const why = isUnderWay
      ? 'an earlier rebuild of its reservations has not finished'
      : unreserved === undefined
        ? 'its `claims` function is new or has changed'
        : `${type}/${unreserved.id} holds a unique value that is not reserved under the current \`claims\``
    log.warn(
      { type },
      `${type}: ${why}. The reservations of this type are being rebuilt; until then, commands that claim a value wait`,
    )
    const findings = await reserver.reserveAll(type, { urgency: 'awaited' }, reserved => {
      check.reserved = reserved
    })
    const stillUnreserved = await lookup.findUnreserved(definition, keys, { mustBeNamed: false })
    if (stillUnreserved !== undefined) {
      const text = `${type}/${stillUnreserved.id} is led by a node with a different \`claims\` function; start all nodes with the same file`
      throw new GlynError('UNAVAILABLE', text)
    }
    const sequence = marker.sequence + (isUnderWay ? 0 : 1)
    // During a rollout, leaders with the other code have reserved other values, so the pass is repeated afterwards.
    const dueAt = isEverywhere && (await isRolledOut(binding)) ? undefined : sequence
    // This is rejected if another node finished first.
    await markers.advance({ ...marker, sequence }, { ...own, ...findings, dueAt })
  }

  function begin(binding: AggregateBinding, isAfterAppends: boolean): ClaimCheck {
    const { definition } = binding
    const began = clock.now()
    const { promise, resolve } = Promise.withResolvers<void>()
    const never = Number.POSITIVE_INFINITY
    const check: ClaimCheck = {
      result: promise,
      retryAtMs: never,
      reserved: null,
      isStale: false,
      renewAtMs: never,
    }
    checks.set(definition, check)
    // No command may be waiting for the result. The next one starts another check.
    promise.catch((error: unknown) => {
      log.debug({ type: definition.type }, `claims: the check of the reservations failed: ${String(error)}`)
      const now = clock.now()
      check.retryAtMs = check.reserved === null ? now : now + Math.max(pauseMsMin, now - began)
    })
    resolve(
      ensureReserved(binding, check).then(() => {
        check.renewAtMs = clock.now() + (isAfterAppends && check.reserved !== null ? appendPauseMs : 0)
      }),
    )
    return check
  }

  function onAppend(type: string): Promise<void> | undefined {
    const definition = needs.aggregates.get(type)?.definition
    const check = definition && checks.get(definition)
    if (check !== undefined) check.isStale = true
    return notes.appended(type)
  }

  return {
    ...trackDuplicateClaims(needs, { lookup, markers, obstacles, signal }),
    watchAppends: host => watchAppends(host, needs.aggregates, onAppend),
    start: () => startBackgroundPasses(needs, { reserver, markers, notes, survey, obstacles, signal }),
    async ready(type) {
      const binding = needs.aggregates.get(type)
      if (binding?.definition.claims === undefined) return
      const known = checks.get(binding.definition)
      const isStale = known?.isStale === true && clock.now() >= known.renewAtMs
      const check =
        known === undefined || isStale || clock.now() >= known.retryAtMs ? begin(binding, isStale) : known
      const why = (): string =>
        check.reserved === null
          ? `the reservations of ${type} aggregates are being checked`
          : `the reservations of ${type} aggregates are being rebuilt, because their \`claims\` function is new or has changed, or events were imported: ${check.reserved} so far`
      try {
        await withHardDeadline(clock, waitMs, () => check.result, {
          late: () => new GlynError('UNAVAILABLE', why()),
          outer: signal,
        })
      } catch (cause) {
        if (hasCode(cause, 'UNAVAILABLE')) throw cause
        const text = messageOf(cause)
        throw new GlynError('UNAVAILABLE', `${why()}; that failed and will be retried: ${text}`, { cause })
      }
    },
    stop() {
      stopped.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping'))
    },
  }
}
