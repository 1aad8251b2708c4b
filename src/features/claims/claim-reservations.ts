// Ensures that the values that aggregates hold are reserved as the current `claims` function spells them. After a code
// change, an import or a restore they may not be, and a second aggregate could claim the same value.
//
// Before this node takes a claim with new code, it therefore samples aggregates of the type. If one holds an unreserved
// value, all are reserved again, and commands that take a claim wait. A sample would miss a nearly finished pass, so a
// marker records the pass in case the node exits.
import { createHash } from 'node:crypto'
import type { AggregateBinding, AggregateHost } from '../../aggregates/aggregate-host.ts'
import { type ClaimsInit, claimAggregate } from '../../aggregates/claims.ts'
import type { RemoteAggregates } from '../../aggregates/remote-aggregates.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import { claimCommand, heldBy, isAmong, type TakenClaim, takenIn } from '../../core/claims.ts'
import type { Clock, Random } from '../../core/clock.ts'
import type { AggregateKey, CommandEnvelope } from '../../core/command.ts'
import { GlynError, hasCode, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { Outcome } from '../../core/outcome.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { Router } from '../../registry/router.ts'
import type { RaftEngine } from '../../replication/raft-engine.ts'
import { beginnings } from '../../store/removed-events.ts'
import type { LocalStore } from '../../store/store.ts'
import { nextTurn, retrying, withHardDeadline } from '../../time/waiting.ts'

/** The sample size. If one aggregate in ten is unreserved, a sample rarely misses that. */
const sampleSize = 32
/** The part of the sample that is chosen by id, because long stretches of a log may lack the type. */
const byIdMax = 16
/** The number of positions per partition at which the rest is sampled, to cover old and new aggregates. */
const samplePointsMax = 4
/** The number of aggregates that are reserved concurrently. */
const concurrency = 32
const pageEvents = 1000
const askTimeoutMs = 5000
/** A partition may have no leader for a while. */
const retryTimeoutMs = 60_000
/** How long a command waits per attempt. */
const waitMs = 4000
/** The minimum pause after a failure. The pause is also at least as long as the failed attempt. */
const pauseMsMin = 5000
/** The number of conflicting pairs that the log names. */
const namedMax = 10
/** The number of conflicting pairs that are tracked until they are resolved. */
const pairsMax = 100
/** The interval between checks of the known conflicts. */
const recheckIntervalMs = 5000
/**
 * A type with at most this many aggregates is reserved again whenever the source of `claims` changes. That takes
 * seconds.
 */
const fewMax = 5000

type Pair = readonly [AggregateKey, AggregateKey]

/** Unique values of a type that two aggregates hold. */
export interface DuplicateClaims {
  readonly type: string
  readonly count: number
  /** Some of the conflicting pairs. */
  readonly holders: readonly Pair[]
}

export interface ClaimReservations {
  /** Returns the latest known conflicts of the types whose marker this node leads. */
  duplicateClaims(): readonly DuplicateClaims[]
  /** Resolves when the claims of this type are reliable. Throws UNAVAILABLE with the reason for the wait. */
  ready(type: string): Promise<void>
  stop(): void
}

interface ClaimCheck {
  readonly result: Promise<void>
  /** When to retry after a failure, in clock time. */
  retryAtMs: number
  /** The number of aggregates reserved so far, or null while sampling. */
  reserved: number | null
}

interface Conflicts {
  readonly count: number
  readonly pairs: readonly Pair[]
}

/** The state of a type's marker after a complete pass. Earlier releases wrote none of these fields. */
interface Reserved extends Partial<Conflicts> {
  /** A hash of the source of `claims`. */
  readonly code?: string
}

const codeOf = ({ claims }: AnyAggregate): string =>
  createHash('sha256').update(String(claims)).digest('base64url').slice(0, 22)

export function createClaimReservations(init: {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly store: Pick<LocalStore, 'aggregates'>
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly dataPartitions: () => readonly number[]
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly router: Router
  readonly remote: Pick<RemoteAggregates, 'load' | 'sequenceOf'>
  readonly host: () => Pick<AggregateHost, 'load' | 'sequenceOf'>
  readonly engine: Pick<RaftEngine, 'status'>
  readonly registersOf: (claim: string) => Promise<readonly string[]>
  readonly send: ClaimsInit['send']
}): ClaimReservations {
  const { clock, random, log, feed, router, remote, partitionOf } = init
  const checks = new WeakMap<AnyAggregate, ClaimCheck>()
  const stopped = new AbortController()
  const { signal } = stopped
  let commands = 0

  const load = (key: AggregateKey) => {
    const partition = partitionOf(key)
    return router.route({
      partition,
      timeoutMs: askTimeoutMs,
      signal,
      here: () => init.host().load(partition, key),
      there: (peerId, { timeoutMs }) => remote.load(peerId, partition, key, timeoutMs),
    })
  }

  const sequenceOf = (key: AggregateKey) => {
    const partition = partitionOf(key)
    return router.route({
      partition,
      timeoutMs: askTimeoutMs,
      signal,
      here: () => init.host().sequenceOf(partition, key),
      there: (peerId, { timeoutMs }) => remote.sequenceOf(peerId, partition, key, timeoutMs),
    })
  }

  /** Samples the first aggregates by id, and others from the start, the middle and the end of each partition. */
  async function sample(type: string): Promise<readonly AggregateKey[]> {
    const heads = feed.heads()
    const byId = init.store.aggregates({ type, limit: byIdMax })
    const found = new Map<string, AggregateKey>(byId.map(({ id }) => [id, { type, id }]))
    for (let round = 0; round < samplePointsMax; round += 1)
      for (const partition of init.dataPartitions()) {
        const head = heads.get(partition)
        if (head === undefined)
          throw new GlynError('UNAVAILABLE', `how far partition ${partition} is is not known yet`)
        const afterIndex = Math.floor((head * ((partition + round) % samplePointsMax)) / samplePointsMax)
        const range = { afterIndex, limit: 1, filter: { aggregateTypes: [type] } }
        const { events } = await feed.read(partition, range, { signal })
        const first = events.find(({ aggregateType }) => aggregateType === type)
        if (first !== undefined) found.set(first.aggregateId, { type, id: first.aggregateId })
        if (found.size === sampleSize) return [...found.values()]
      }
    return [...found.values()]
  }

  /** Returns the aggregate's claims as its leader sees them. An ended aggregate holds none. */
  async function heldNow(definition: AnyAggregate, key: AggregateKey): Promise<readonly string[]> {
    const { hasEnded, ...loaded } = await load(key)
    return hasEnded === true ? [] : heldBy(definition, { id: key.id, ...loaded })
  }

  async function isReserved(definition: AnyAggregate, key: AggregateKey): Promise<boolean> {
    let held: readonly string[]
    try {
      held = await heldNow(definition, key)
    } catch (error) {
      // A broken aggregate is no evidence either way, and its error is reported when it is loaded.
      if (hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) return true
      throw error
    }
    for (const claim of held) {
      const registers = await init.registersOf(claim)
      const sequences = await Promise.all(registers.map(id => sequenceOf({ type: claimAggregate.type, id })))
      if (sequences.every(sequence => sequence === 0)) return false
    }
    return true
  }

  async function findUnreserved(definition: AnyAggregate): Promise<AggregateKey | undefined> {
    const keys = await sample(definition.type)
    const answers = await Promise.all(keys.map(key => isReserved(definition, key)))
    return keys[answers.indexOf(false)]
  }

  const send = (aggregate: AggregateKey, command: CommandEnvelope['command']): Promise<Outcome> => {
    const once = async (): Promise<Outcome> => {
      commands += 1
      const commandId = `${ownIdPrefix}claims/${clock.wallTime()}.${commands}`
      return await init.send({ aggregate, command, commandId, metadata: {} })
    }
    const backoff = { backoffMsMin: 50, backoffMsMax: 1000 }
    return retrying(once, { clock, random, signal, timeoutMs: retryTimeoutMs, backoff })
  }

  /** Reserves the aggregate's claims, and returns those that other aggregates hold too. */
  async function reserve(aggregate: AggregateKey): Promise<readonly TakenClaim[]> {
    for (;;) {
      try {
        const taken = takenIn(await send(aggregate, { type: claimCommand, data: {} }))
        if (taken !== undefined) return taken
      } catch (error) {
        // An aggregate that cannot be loaded cannot claim anything either.
        if (hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) return []
        throw error
      }
    }
  }

  async function reserveAll(type: string, check: ClaimCheck): Promise<Conflicts> {
    const pairs: Pair[] = []
    /** An aggregate that carried its state forward has several beginnings. */
    const counted = new Set<string>()
    let count = 0
    check.reserved = 0
    for (const partition of init.dataPartitions()) {
      const through = feed.heads().get(partition) ?? 0
      for (let afterIndex = 0; afterIndex < through; ) {
        const range = { afterIndex, limit: pageEvents, filter: { aggregateTypes: [type] } }
        const { events, throughIndex } = await feed.read(partition, range, { signal })
        if (throughIndex <= afterIndex)
          throw new GlynError('UNAVAILABLE', `partition ${partition} cannot be read now`)
        const begun = beginnings(events).filter(({ aggregateType }) => aggregateType === type)
        for (let from = 0; from < begun.length; from += concurrency) {
          const some = begun.slice(from, from + concurrency).map(({ aggregateId: id }) => ({ type, id }))
          const taken = await Promise.all(some.map(reserve))
          for (const [index, { id }] of some.entries()) {
            if (counted.has(id)) continue
            for (const { aggregate } of taken[index] ?? []) {
              counted.add(id)
              count += 1
              if (count <= pairsMax) pairs.push([{ type, id }, aggregate])
            }
          }
          check.reserved += some.length
        }
        afterIndex = throughIndex
        // Yield, because millions of events may lie between two relevant ones.
        await nextTurn(clock)
      }
    }
    return { count, pairs }
  }

  /**
   * Returns the type's marker, a register that no claim maps to. It gets one event when a pass starts and one when it
   * ends.
   */
  async function markOf(type: string): Promise<AggregateKey> {
    const [id = ''] = await init.registersOf(`\u0000${type}`)
    return { type: claimAggregate.type, id }
  }

  /** Returns the conflicts of the last pass that are still unresolved. */
  async function findConflicts(definition: AnyAggregate): Promise<readonly DuplicateClaims[]> {
    const { type } = definition
    const mark = await markOf(type)
    const partition = partitionOf(mark)
    if (init.engine.status(partition)?.role !== 'leader') return []
    const { state } = await init.host().load(partition, mark)
    const { count = 0, pairs = [] } = (state ?? {}) as Reserved
    const are = await Promise.all(pairs.map(holdSame))
    const holders = pairs.filter((_, at) => are[at])
    const solved = pairs.length - holders.length
    if (count - solved === 0) return []
    // The remaining conflicts were not recorded, so run another pass.
    if (holders.length === 0) {
      const after = await sequenceOf(mark)
      if (after % 2 === 0) await send(mark, { type: 'Reserve', data: { by: mark, after } })
      checks.delete(definition)
      begin(definition)
    }
    return [{ type, count: count - solved, holders }]
  }

  async function holdSame(pair: Pair): Promise<boolean> {
    const [one = [], other = []] = await Promise.all(
      pair.map(async key => {
        const definition = init.aggregates.get(key.type)?.definition
        return definition === undefined ? [] : await heldNow(definition, key)
      }),
    )
    return one.some(claim => isAmong(other, claim))
  }

  let conflicts: readonly DuplicateClaims[] = []
  let nextCheckAtMs = Number.NEGATIVE_INFINITY

  function refreshConflicts(): void {
    if (clock.now() < nextCheckAtMs || signal.aborted) return
    nextCheckAtMs = Number.POSITIVE_INFINITY
    const definitions = [...init.aggregates.values()].flatMap(({ definition }) =>
      definition.claims === undefined ? [] : [definition],
    )
    Promise.all(definitions.map(findConflicts))
      .then(
        found => {
          conflicts = found.flat()
        },
        // Keep the previous result until the next check.
        (error: unknown) => log.debug({}, `claims: it is not known who holds the same: ${String(error)}`),
      )
      .finally(() => {
        nextCheckAtMs = clock.now() + recheckIntervalMs
      })
  }

  async function ensureReserved(definition: AnyAggregate, check: ClaimCheck): Promise<void> {
    const { type } = definition
    const mark = await markOf(type)
    const advanceMarker = (after: number, reserved: Reserved = {}): Promise<Outcome> =>
      send(mark, { type: 'Reserve', data: { by: { ...mark, ...reserved }, after } })
    const before = await sequenceOf(mark)
    const isUnderWay = before % 2 === 1
    const code = codeOf(definition)
    const known = isUnderWay || before === 0 ? undefined : ((await load(mark)).state as Reserved).code
    const isFew = init.store.aggregates({ type, limit: fewMax + 1 }).length <= fewMax
    const isOther = known !== undefined && known !== code && isFew
    const found = isUnderWay || isOther ? undefined : await findUnreserved(definition)
    if (!isUnderWay && !isOther && found === undefined) {
      if (known === code) return
      // Record the hash, so that the next code change is detected.
      const { count, pairs } = before === 0 ? {} : ((await load(mark)).state as Reserved)
      await advanceMarker(before)
      await advanceMarker(before + 1, { code, ...(count === undefined ? {} : { count, pairs }) })
      return
    }
    if (!isUnderWay) await advanceMarker(before)
    const why = isOther
      ? 'its `claims` are others now'
      : found === undefined
        ? 'a node began to reserve its unique values anew, and none has ended that yet'
        : `${type}/${found.id} holds a unique value that is not reserved as \`claims\` says it now`
    log.warn(
      { type },
      `${type}: ${why}. All of this type are reserved anew; until then, commands that take one wait`,
    )
    const { count, pairs } = await reserveAll(type, check)
    const left = await findUnreserved(definition)
    if (left !== undefined) {
      const text = `${type}/${left.id} is led by a node with another \`claims\`; start all nodes with the same file`
      throw new GlynError('UNAVAILABLE', text)
    }
    // This is rejected if another node finished first.
    await advanceMarker(isUnderWay ? before : before + 1, { code, count, pairs })
    log.info({ type }, `${type}: what ${check.reserved} aggregates hold is reserved`)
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
    const making = ensureReserved(definition, check)
    making.catch(() => {
      const now = clock.now()
      check.retryAtMs = check.reserved === null ? now : now + Math.max(pauseMsMin, now - began)
    })
    resolve(making)
    return check
  }

  return {
    duplicateClaims() {
      refreshConflicts()
      return conflicts
    },
    async ready(type) {
      const definition = init.aggregates.get(type)?.definition
      if (definition?.claims === undefined) return
      const known = checks.get(definition)
      const check = known === undefined || clock.now() >= known.retryAtMs ? begin(definition) : known
      const why = (): string =>
        check.reserved === null
          ? `it is being looked whether what ${type} aggregates hold is reserved`
          : `what ${type} aggregates hold is reserved anew, because their \`claims\` has changed or they are older: ${check.reserved} so far`
      try {
        await withHardDeadline(clock, waitMs, () => check.result, {
          late: () => new GlynError('UNAVAILABLE', why()),
          outer: signal,
        })
      } catch (cause) {
        if (hasCode(cause, 'UNAVAILABLE')) throw cause
        const text = messageOf(cause)
        throw new GlynError('UNAVAILABLE', `${why()}; it failed and is tried again: ${text}`, { cause })
      }
    },
    stop() {
      stopped.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping'))
    },
  }
}

const nameOf = (pair: Pair): string => pair.map(aggregateName).join(' and ')
