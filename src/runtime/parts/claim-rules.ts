// Whether what aggregates hold is reserved in the texts that `claims` gives now. After a change of that code, an import or a restore it may
// not be, and another one could take the same. So before this node takes a text for a type with code that is new to it, it looks at some of
// its aggregates. If one holds what nobody has reserved, all are reserved anew, and commands that take a text wait until that is done.
// Once most are reserved, such a look would find nothing: a mark says that it is not over, if the node ends.
import { createHash } from 'node:crypto'
import type { RemoteAggregates } from '../../client/remote-aggregates.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { claimCommand, heldBy, isAmong, type TakenClaim, takenIn } from '../../core/claims.ts'
import type { Clock, Random } from '../../core/clock.ts'
import type { AggregateKey, CommandEnvelope } from '../../core/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { Outcome } from '../../core/outcome.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import type { AggregateBinding, AggregateHost } from '../../partition/aggregate-host.ts'
import { type ClaimsInit, claimAggregate } from '../../partition/claims.ts'
import type { RaftEngine } from '../../partition/raft-engine.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { Router } from '../../registry/router.ts'
import { beginnings } from '../../store/removed-events.ts'
import type { LocalStore } from '../../store/store.ts'
import { nextTurn, retrying, withHardDeadline } from '../../time/waiting.ts'

/** Aggregates that are looked at. If one in ten is not reserved, hardly any look misses it. */
const lookedAtMax = 32
/** Of those, by their ids: a log may have none of the type for a long way. */
const byIdMax = 16
/** Places of each partition where the others are looked for: old ones and new ones. */
const placesMax = 4
/** Aggregates that are reserved at the same time. */
const atOnce = 32
const pageEvents = 1000
const askTimeoutMs = 5000
/** A partition may have no leader for a while. */
const patienceMs = 60_000
/** A command waits so long at a time. */
const waitMs = 4000
/** After a failure, and at least as long as the last attempt took. */
const pauseMsMin = 5000
/** Aggregates that hold the same: so many are named in the log … */
const namedMax = 10
/** … and so many are remembered, until one of them has something else. */
const pairsMax = 100
/** It is looked so often whether they hold it still. */
const lookAgainMs = 5000
/** Of a type with so many aggregates, or fewer, all are reserved anew when the text of `claims` is another one: that takes seconds. */
const fewMax = 5000

type Pair = readonly [AggregateKey, AggregateKey]

/** Unique values of a type that two aggregates hold. */
export interface TwiceHeld {
  readonly type: string
  readonly count: number
  /** Some of them. */
  readonly holders: readonly Pair[]
}

export interface ClaimRules {
  /** As this node found it a moment ago, of types whose mark it leads. */
  twiceHeld(): readonly TwiceHeld[]
  /** Resolves when the texts of this type can be relied on. Throws UNAVAILABLE, with what it waits for. */
  ready(type: string): Promise<void>
  stop(): void
}

interface Look {
  readonly result: Promise<void>
  /** After a failure: when to look again, on the clock. */
  againAt: number
  /** Aggregates that were reserved anew; null: it still looks whether that is needed. */
  reserved: number | null
}

interface Conflicts {
  readonly count: number
  readonly pairs: readonly Pair[]
}

/** What the mark of a type says when all of it was reserved. Earlier releases have written none of this. */
interface Reserved extends Partial<Conflicts> {
  /** Names the text of `claims`. */
  readonly code?: string
}

const codeOf = ({ claims }: AnyAggregate): string =>
  createHash('sha256').update(String(claims)).digest('base64url').slice(0, 22)

export function createClaimRules(init: {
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
}): ClaimRules {
  const { clock, random, log, feed, router, remote, partitionOf } = init
  const looks = new WeakMap<AnyAggregate, Look>()
  const stopped = new AbortController()
  const { signal } = stopped
  let commands = 0

  const load = (key: AggregateKey) => {
    const partition = partitionOf(key)
    return router.route({
      ...{ partition, timeoutMs: askTimeoutMs, signal },
      here: () => init.host().load(partition, key),
      there: (peerId, { timeoutMs }) => remote.load(peerId, partition, key, timeoutMs),
    })
  }

  const sequenceOf = (key: AggregateKey) => {
    const partition = partitionOf(key)
    return router.route({
      ...{ partition, timeoutMs: askTimeoutMs, signal },
      here: () => init.host().sequenceOf(partition, key),
      there: (peerId, { timeoutMs }) => remote.sequenceOf(peerId, partition, key, timeoutMs),
    })
  }

  /** The first by id, and from the beginning, the middle and the end of all partitions. */
  async function someOf(type: string): Promise<readonly AggregateKey[]> {
    const heads = feed.heads()
    const byId = init.store.aggregates({ type, limit: byIdMax })
    const found = new Map<string, AggregateKey>(byId.map(({ id }) => [id, { type, id }]))
    for (let round = 0; round < placesMax; round += 1)
      for (const partition of init.dataPartitions()) {
        const head = heads.get(partition)
        if (head === undefined)
          throw new GlynError('UNAVAILABLE', `how far partition ${partition} is is not known yet`)
        const afterIndex = Math.floor((head * ((partition + round) % placesMax)) / placesMax)
        const range = { afterIndex, limit: 1, filter: { aggregateTypes: [type] } }
        const { events } = await feed.read(partition, range, { signal })
        const first = events.find(({ aggregateType }) => aggregateType === type)
        if (first !== undefined) found.set(first.aggregateId, { type, id: first.aggregateId })
        if (found.size === lookedAtMax) return [...found.values()]
      }
    return [...found.values()]
  }

  /** As its leader sees it: one that has ended holds nothing. */
  async function heldNow(definition: AnyAggregate, key: AggregateKey): Promise<readonly string[]> {
    const { hasEnded, ...loaded } = await load(key)
    return hasEnded === true ? [] : heldBy(definition, { id: key.id, ...loaded })
  }

  async function isReserved(definition: AnyAggregate, key: AggregateKey): Promise<boolean> {
    let held: readonly string[]
    try {
      held = await heldNow(definition, key)
    } catch (error) {
      // It says nothing, and whoever loads it is told.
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
    const keys = await someOf(definition.type)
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
    return retrying(once, { clock, random, signal, timeoutMs: patienceMs, backoff })
  }

  /** What others hold, too. */
  async function reserve(aggregate: AggregateKey): Promise<readonly TakenClaim[]> {
    for (;;) {
      try {
        const taken = takenIn(await send(aggregate, { type: claimCommand, data: {} }))
        if (taken !== undefined) return taken
      } catch (error) {
        // What cannot be loaded cannot take anything either.
        if (hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) return []
        throw error
      }
    }
  }

  async function reserveAll(type: string, look: Look): Promise<Conflicts> {
    const pairs: Pair[] = []
    /** One whose books were closed begins several times. */
    const counted = new Set<string>()
    let count = 0
    look.reserved = 0
    for (const partition of init.dataPartitions()) {
      const through = feed.heads().get(partition) ?? 0
      for (let afterIndex = 0; afterIndex < through; ) {
        const range = { afterIndex, limit: pageEvents, filter: { aggregateTypes: [type] } }
        const { events, throughIndex } = await feed.read(partition, range, { signal })
        if (throughIndex <= afterIndex)
          throw new GlynError('UNAVAILABLE', `partition ${partition} cannot be read now`)
        const begun = beginnings(events).filter(({ aggregateType }) => aggregateType === type)
        for (let from = 0; from < begun.length; from += atOnce) {
          const some = begun.slice(from, from + atOnce).map(({ aggregateId: id }) => ({ type, id }))
          const taken = await Promise.all(some.map(reserve))
          for (const [place, { id }] of some.entries()) {
            if (counted.has(id)) continue
            for (const { aggregate } of taken[place] ?? []) {
              counted.add(id)
              count += 1
              if (count <= pairsMax) pairs.push([{ type, id }, aggregate])
            }
          }
          look.reserved += some.length
        }
        afterIndex = throughIndex
        // There may be millions of events between two that matter.
        await nextTurn(clock)
      }
    }
    return { count, pairs }
  }

  /** A register that no text has: one event more when all of a type begin to be reserved anew, and one more when they are. */
  async function markOf(type: string): Promise<AggregateKey> {
    const [id = ''] = await init.registersOf(`\u0000${type}`)
    return { type: claimAggregate.type, id }
  }

  /** Of what was found when all were reserved: what two of them hold still. */
  async function findTwice(definition: AnyAggregate): Promise<readonly TwiceHeld[]> {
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
    // Nobody has remembered which the others are: all are gone through once more.
    if (holders.length === 0) {
      const after = await sequenceOf(mark)
      if (after % 2 === 0) await send(mark, { type: 'Reserve', data: { by: mark, after } })
      looks.delete(definition)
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

  let twice: readonly TwiceHeld[] = []
  let looksAtMs = Number.NEGATIVE_INFINITY

  function lookForTwice(): void {
    if (clock.now() < looksAtMs || signal.aborted) return
    looksAtMs = Number.POSITIVE_INFINITY
    const definitions = [...init.aggregates.values()].flatMap(({ definition }) =>
      definition.claims === undefined ? [] : [definition],
    )
    Promise.all(definitions.map(findTwice))
      .then(
        found => {
          twice = found.flat()
        },
        // What is not known now is asked again: until then, what was known counts.
        (error: unknown) => log.debug({}, `claims: it is not known who holds the same: ${String(error)}`),
      )
      .finally(() => {
        looksAtMs = clock.now() + lookAgainMs
      })
  }

  async function make(definition: AnyAggregate, look: Look): Promise<void> {
    const { type } = definition
    const mark = await markOf(type)
    const turn = (after: number, reserved: Reserved = {}): Promise<Outcome> =>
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
      // The next change of it is noticed by that.
      const { count, pairs } = before === 0 ? {} : ((await load(mark)).state as Reserved)
      await turn(before)
      await turn(before + 1, { code, ...(count === undefined ? {} : { count, pairs }) })
      return
    }
    if (!isUnderWay) await turn(before)
    const why = isOther
      ? 'its `claims` are others now'
      : found === undefined
        ? 'a node began to reserve its unique values anew, and none has ended that yet'
        : `${type}/${found.id} holds a unique value that is not reserved as \`claims\` says it now`
    log.warn(
      { type },
      `${type}: ${why}. All of this type are reserved anew; until then, commands that take one wait`,
    )
    const { count, pairs } = await reserveAll(type, look)
    const left = await findUnreserved(definition)
    if (left !== undefined) {
      const text = `${type}/${left.id} is led by a node with another \`claims\`; start all nodes with the same file`
      throw new GlynError('UNAVAILABLE', text)
    }
    // Refused where another node was faster.
    await turn(isUnderWay ? before : before + 1, { code, count, pairs })
    log.info({ type }, `${type}: what ${look.reserved} aggregates hold is reserved`)
    if (count > 0)
      log.error(
        { type, conflicts: count },
        `${type}: ${count} unique values have two holders: ${pairs.slice(0, namedMax).map(nameOf).join(', ')}${count > namedMax ? ', …' : ''}. Change one of them with a command; \`glyn-node claims ${type}\` lists them`,
      )
  }

  function begin(definition: AnyAggregate): Look {
    const began = clock.now()
    const { promise, resolve } = Promise.withResolvers<void>()
    const look: Look = { result: promise, againAt: Number.POSITIVE_INFINITY, reserved: null }
    looks.set(definition, look)
    const making = make(definition, look)
    making.catch(() => {
      const now = clock.now()
      look.againAt = look.reserved === null ? now : now + Math.max(pauseMsMin, now - began)
    })
    resolve(making)
    return look
  }

  return {
    twiceHeld() {
      lookForTwice()
      return twice
    },
    async ready(type) {
      const definition = init.aggregates.get(type)?.definition
      if (definition?.claims === undefined) return
      const known = looks.get(definition)
      const look = known === undefined || clock.now() >= known.againAt ? begin(definition) : known
      const why = (): string =>
        look.reserved === null
          ? `it is being looked whether what ${type} aggregates hold is reserved`
          : `what ${type} aggregates hold is reserved anew, because their \`claims\` has changed or they are older: ${look.reserved} so far`
      try {
        await withHardDeadline(clock, waitMs, () => look.result, {
          late: () => new GlynError('UNAVAILABLE', why()),
          outer: signal,
        })
      } catch (cause) {
        if (hasCode(cause, 'UNAVAILABLE')) throw cause
        const text = cause instanceof Error ? cause.message : String(cause)
        throw new GlynError('UNAVAILABLE', `${why()}; it failed and is tried again: ${text}`, { cause })
      }
    },
    stop() {
      stopped.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping'))
    },
  }
}

const nameOf = (pair: Pair): string => pair.map(({ type, id }) => `${type}/${id}`).join(' and ')
