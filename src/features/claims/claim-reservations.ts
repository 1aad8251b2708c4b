// Ensures that the values that aggregates hold are reserved as the current `claims` function spells them. After a code
// change, an import or a restore they may not be, and a second aggregate could claim the same value.
//
// Before this node takes a claim with new code, it therefore samples aggregates of the type. If one holds an unreserved
// value, all are reserved again, and commands that take a claim wait. A sample would miss a nearly finished pass, so a
// marker records the pass in case the node exits.
import { createHash } from 'node:crypto'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError, hasCode, messageOf } from '../../core/errors.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import { type ClaimLookupNeeds, createClaimLookup } from './claim-lookup.ts'
import { type ClaimReserverNeeds, createClaimReserver } from './claim-reserver.ts'
import { type DuplicateClaims, type DuplicateClaimsNeeds, trackDuplicateClaims } from './duplicate-claims.ts'
import { isPassUnfinished, markerCommand, markerOf, type Pair, type PassResult } from './pass-marker.ts'

/** How long a command waits per attempt. */
const waitMs = 4000
/** The minimum pause after a failure. The pause is also at least as long as the failed attempt. */
const pauseMsMin = 5000
/** The number of conflicting pairs that the log names. */
const namedMax = 10
/**
 * A type with at most this many aggregates is reserved again whenever the source of `claims` changes. That takes
 * seconds.
 */
const fewMax = 5000

export type ClaimReservationsNeeds = ClaimLookupNeeds & ClaimReserverNeeds & DuplicateClaimsNeeds

export interface ClaimReservations {
  /** Returns the latest known conflicts of the types whose marker this node leads. */
  duplicateClaims(): readonly DuplicateClaims[]
  /** Resolves when the claims of this type are reliable. Throws UNAVAILABLE with the reason for the wait. */
  ready(type: string): Promise<void>
  stop(): void
}

/** This node's check of one version of a type's code. */
interface ClaimCheck {
  readonly result: Promise<void>
  /** When to retry after a failure, in clock time. */
  retryAtMs: number
  /** The number of aggregates reserved so far, or null while sampling. */
  reserved: number | null
}

const codeOf = ({ claims }: AnyAggregate): string =>
  createHash('sha256').update(String(claims)).digest('base64url').slice(0, 22)

export function createClaimReservations(needs: ClaimReservationsNeeds): ClaimReservations {
  const { clock, log } = needs
  const checks = new WeakMap<AnyAggregate, ClaimCheck>()
  const stopped = new AbortController()
  const { signal } = stopped
  const lookup = createClaimLookup(needs, signal)
  const reserver = createClaimReserver(needs, signal)

  async function ensureReserved(definition: AnyAggregate, check: ClaimCheck): Promise<void> {
    const { type } = definition
    const marker = await markerOf(needs.registersOf, type)
    const advanceMarker = (after: number, result?: PassResult): Promise<unknown> =>
      reserver.send(marker, markerCommand(marker, after, result))
    const lastResult = async (): Promise<PassResult> => (await lookup.stateOf(marker)) as PassResult
    const before = await lookup.sequenceOf(marker)
    const isUnderWay = isPassUnfinished(before)
    const code = codeOf(definition)
    const recordedCode = isUnderWay || before === 0 ? undefined : (await lastResult()).code
    const isFew = needs.store.aggregates({ type, limit: fewMax + 1 }).length <= fewMax
    const hasCodeChanged = recordedCode !== undefined && recordedCode !== code && isFew
    const unreserved = isUnderWay || hasCodeChanged ? undefined : await lookup.findUnreserved(definition)
    if (!isUnderWay && !hasCodeChanged && unreserved === undefined) {
      if (recordedCode === code) return
      // Record the hash, so that the next code change is detected.
      const { count, pairs } = before === 0 ? {} : await lastResult()
      await advanceMarker(before)
      await advanceMarker(before + 1, { code, ...(count === undefined ? {} : { count, pairs }) })
      return
    }
    if (!isUnderWay) await advanceMarker(before)
    const why = hasCodeChanged
      ? 'its `claims` function has changed'
      : unreserved === undefined
        ? 'an earlier rebuild of its reservations has not finished'
        : `${type}/${unreserved.id} holds a unique value that is not reserved under the current \`claims\``
    log.warn(
      { type },
      `${type}: ${why}. The reservations of this type are being rebuilt; until then, commands that claim a value wait`,
    )
    const { count, pairs } = await reserver.reserveAll(type, reserved => {
      check.reserved = reserved
    })
    const stillUnreserved = await lookup.findUnreserved(definition)
    if (stillUnreserved !== undefined) {
      const text = `${type}/${stillUnreserved.id} is led by a node with a different \`claims\` function; start all nodes with the same file`
      throw new GlynError('UNAVAILABLE', text)
    }
    // This is rejected if another node finished first.
    await advanceMarker(isUnderWay ? before : before + 1, { code, count, pairs })
    log.info({ type }, `${type}: reserved the unique values of ${check.reserved} aggregates`)
    if (count > 0)
      log.error(
        { type, conflicts: count },
        `${type}: ${count} unique values have two holders: ${pairs.slice(0, namedMax).map(nameOf).join(', ')}${count > namedMax ? ', …' : ''}. Change one of them with a command; \`glyn-node claims ${type}\` lists them`,
      )
  }

  function begin(definition: AnyAggregate): ClaimCheck {
    const began = clock.now()
    const { promise, resolve } = Promise.withResolvers<void>()
    const check: ClaimCheck = { result: promise, retryAtMs: Number.POSITIVE_INFINITY, reserved: null }
    checks.set(definition, check)
    // No command may be waiting for the result. The next one starts another check.
    promise.catch((error: unknown) => {
      log.debug({ type: definition.type }, `claims: the check of the reservations failed: ${String(error)}`)
      const now = clock.now()
      check.retryAtMs = check.reserved === null ? now : now + Math.max(pauseMsMin, now - began)
    })
    resolve(ensureReserved(definition, check))
    return check
  }

  return {
    duplicateClaims: trackDuplicateClaims(needs, {
      lookup,
      send: reserver.send,
      restartCheck: begin,
      signal,
    }),
    async ready(type) {
      const definition = needs.aggregates.get(type)?.definition
      if (definition?.claims === undefined) return
      const known = checks.get(definition)
      const check = known === undefined || clock.now() >= known.retryAtMs ? begin(definition) : known
      const why = (): string =>
        check.reserved === null
          ? `the reservations of ${type} aggregates are being checked`
          : `the reservations of ${type} aggregates are being rebuilt, because their \`claims\` function is new or has changed: ${check.reserved} so far`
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

const nameOf = (pair: Pair): string => pair.map(aggregateName).join(' and ')
