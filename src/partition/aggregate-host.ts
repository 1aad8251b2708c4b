// The aggregates of the partitions that this node leads: decides commands, hands the events to the journal, answers when they are
// committed. Here its parts are introduced to each other, and told what Raft says.
import type { Clock } from '../core/clock.ts'
import type { AggregateKey, CommandEnvelope } from '../core/command.ts'
import type { Log } from '../core/log.ts'
import type { Outcome } from '../core/outcome.ts'
import type { Positions } from '../core/position.ts'
import { forgetIdPrefix, removeIdPrefix } from '../core/system-types.ts'
import { createPairCounts, createTimings, type Timings } from '../core/timings.ts'
import type { ConfirmedRead, RaftStatus, RoleChange } from '../raft/raft.ts'
import type { Append } from '../store/shared-store.ts'
import { actorName } from './aggregate-actor.ts'
import { createAggregateActors } from './aggregate-actors.ts'
import type { AggregateBindings } from './aggregate-code.ts'
import { type AggregateReads, createAggregateReads } from './aggregate-reads.ts'
import { createTakeSnapshot } from './aggregate-snapshot.ts'
import { createCalls } from './calls.ts'
import { type ClaimsInit, createClaims } from './claims.ts'
import { type ClosedPartition, closePartition } from './closed-partition.ts'
import { createCommandExecutor, type TrafficCounts } from './command-executor.ts'
import { type AppendAnswer, createEventAppender } from './given-appends.ts'
import type { Journal } from './journal.ts'
import { createLeaderships, type Leaderships, unknownOutcome } from './leaderships.ts'
import { createProposals } from './proposals.ts'
import { createQuarantine, type Quarantine } from './quarantine.ts'
import { createRefusals, type Refusal, type Refusals } from './refusals.ts'

export type { AggregateBinding, AggregateBindings } from './aggregate-code.ts'
export type { LoadedState } from './journal.ts'

const defaultPendingMax = 50_000
const defaultPendingBytesMax = 128 * 1024 * 1024
/** Commands that a status names one by one. */
const namedMax = 10

export interface AggregateHostInit {
  readonly journal: Journal
  /** What Raft says of a partition: for redirects. */
  readonly statusOf: (partition: number) => RaftStatus | undefined
  readonly clock: Clock
  readonly log: Log
  readonly aggregates: AggregateBindings
  /**
   * Resolves when it is recorded that this type is grouped; undefined: nothing is to be recorded. Throws why it cannot be. Left out: no type
   * needs that.
   */
  readonly recordGrouped?: (type: string) => Promise<void> | undefined
  /** All members read rejections that rest encrypted. Left out: they do not. */
  readonly sealsRejections?: () => boolean
  /** All members know aggregates whose first events count no more. Left out: they do not. */
  readonly mayRemove?: () => boolean
  /**
   * Resolves when what is committed now comes after these places in the order of all events; undefined: it does. Rejects with QUERY_LAGGING after
   * a moment. Left out: there is no such order.
   */
  readonly whenAllReached?: (places: Positions) => Promise<void> | undefined
  /** Bounds of the actors that wait for their next command. */
  readonly cache?: { readonly actorsMax?: number; readonly bytesMax?: number }
  /** Calls of one node that wait for their answer. */
  readonly pendingMax?: number
  /** Bytes of entries of all partitions that wait for their commit. Below what the store takes before it refuses. */
  readonly pendingBytesMax?: number
  /** One of its own when left out. */
  readonly quarantine?: Quarantine
  /** Left out where a deposed leader can still write: then nothing can be claimed. */
  readonly claims?: ClaimsInit
}

/** What waits in one partition that this node leads, for people who ask. */
export interface PendingStatus {
  /** Of commands that wait for their commit: how many, and the oldest of them. */
  readonly count: number
  readonly oldest: readonly {
    readonly aggregate: AggregateKey
    readonly commandId: string
    /** Of its entry, 0 where that is not known yet. */
    readonly index: number
  }[]
  /** Calls that wait for anything else. */
  readonly reads: number
}

export interface AggregateHost extends AggregateReads {
  /** Only on the leader: throws NOT_LEADER with `details: { leader, term }` elsewhere. */
  execute(partition: number, command: CommandEnvelope): Promise<Outcome>
  /**
   * Events that were decided elsewhere; types whose code is not loaded are welcome. One answer for each, in order. Only on
   * the leader. The caller has checked them: `api/check-append.ts`.
   */
  append(partition: number, appends: readonly Append[]): Promise<readonly AppendAnswer[]>
  committed(partition: number, range: { readonly from: number; readonly to: number }): void
  roleChanged(partition: number, change: RoleChange): void
  read(partition: number, read: ConfirmedRead): void
  readonly recent: NonNullable<Journal['recent']>
  /** Keys of these aggregates were destroyed: no state in memory may go on knowing what they opened. */
  forgetKeysOf(aggregates: readonly AggregateKey[]): void
  /** Loads it anew for its next command, where it is kept in memory. False: it is at work just now. */
  forget(aggregate: AggregateKey): boolean
  /** The code of these aggregate types is another: their next commands are decided by it, on states that it makes of their events. */
  codeChanged(types: ReadonlySet<string>): void
  /** The store lost events of this partition: nothing in memory may go on knowing them. */
  truncated(partition: number): void
  /** Calls under way. */
  pendingCount(): number
  /** What waits in one partition that this node leads, or of one of its aggregates. */
  pendingOf(partition: number, aggregate?: AggregateKey): PendingStatus
  /** Why this node refused the last commands of an aggregate, newest first. */
  refusalsOf(aggregate: AggregateKey): readonly Refusal[]
  /** As {@link Refusals} has them. */
  readonly refusals: Pick<Refusals, 'toKeep' | 'recall'>
  /** Of commands that were decided here, by aggregate type and command. */
  readonly timings: Timings
  /** Events that came of them, by aggregate type and event type; and commands of processes, by process and aggregate type. */
  readonly traffic: TrafficCounts
  /**
   * What nodes send by themselves waits from now on, until it is opened again. Throws NOT_LEADER, UNAVAILABLE while it is closed already,
   * and INVALID_ARGUMENT on a shared store.
   */
  close(partition: number): ClosedPartition
  /** Nothing commits here any more: whoever still waits is told that the outcome is unknown. */
  stop(): void
}

export function createAggregateHost(init: AggregateHostInit): AggregateHost {
  const { journal, clock, log, aggregates, statusOf } = init
  const { cipher } = journal
  const leaderships: Leaderships = createLeaderships({
    journal,
    statusOf,
    /** What became of what is under way, the journal knows: callers retry by command id. */
    onLost(leadership) {
      const error = unknownOutcome(leadership.partition)
      actors.outdate(leadership)
      for (const proposal of [...leadership.underWay.values()]) proposal.settle({ type: 'unknown', error })
    },
  })
  const calls = createCalls({
    clock,
    cipher,
    leaderships,
    callsMax: init.pendingMax ?? defaultPendingMax,
    bytesMax: init.pendingBytesMax ?? defaultPendingBytesMax,
    bytes: journal.bytes,
  })
  const takeSnapshot = createTakeSnapshot({ clock, log, cipher, write: journal.writeSnapshot })
  const actors = createAggregateActors({
    quarantine: init.quarantine ?? createQuarantine({ clock, log }),
    cache: init.cache ?? {},
    leaderships,
    takeSnapshot,
  })
  const proposals = createProposals({ leaderships, actors, takeSnapshot })
  const refusals = createRefusals({ clock, aggregates })
  const timings = createTimings()
  const traffic: TrafficCounts = {
    event: createPairCounts(),
    sent: createPairCounts(),
  }
  const recordGrouped = init.recordGrouped ?? (() => undefined)
  const claims = createClaims(init.claims, () => clock.wallTime())
  const parts = {
    ...{ clock, cipher, journal, aggregates, calls, actors, proposals, claims, refusals, recordGrouped },
  }
  const sealsRejections = init.sealsRejections ?? (() => false)
  const mayRemove = init.mayRemove ?? (() => false)
  const execute = createCommandExecutor({
    ...{ ...parts, log, sealsRejections, mayRemove, timings, traffic },
    whenAllReached: init.whenAllReached,
  })
  const append = createEventAppender({ ...parts, mayRemove })
  const reads = createAggregateReads(parts)
  /** What the code says of a type that has history may be wrong: until that is known, nobody is told that there is none. */
  const recorded = <Result>(type: string, action: () => Promise<Result>): Promise<Result> => {
    const recording = recordGrouped(type)
    return recording === undefined ? action() : recording.then(action)
  }

  return {
    execute(partition, command) {
      const recording = recordGrouped(command.aggregate.type)
      // To forget asks nothing of the code, nor does it to remove.
      const asksNothing = [forgetIdPrefix, removeIdPrefix].some(own => command.commandId.startsWith(own))
      if (recording === undefined || asksNothing) return execute(partition, command)
      return recording.then(() => execute(partition, command))
    },
    append(partition, appends) {
      const types = new Set(appends.map(({ aggregate }) => aggregate.type))
      const recording = [...types].flatMap(type => recordGrouped(type) ?? [])
      // At once, wherever possible: appends keep the order in which they were given.
      if (recording.length === 0) return append(partition, appends)
      return Promise.all(recording).then(() => append(partition, appends))
    },
    load: (partition, aggregate) => recorded(aggregate.type, () => reads.load(partition, aggregate)),
    loadEvents: (partition, aggregate, range) =>
      recorded(aggregate.type, () => reads.loadEvents(partition, aggregate, range)),
    sequenceOf: (partition, aggregate) =>
      recorded(aggregate.type, () => reads.sequenceOf(partition, aggregate)),
    readCommand: (partition, command) =>
      recorded(command.aggregate.type, () => reads.readCommand(partition, command)),
    head: reads.head,
    committed: journal.committed,
    roleChanged: leaderships.roleChanged,
    read: journal.read,
    recent: (partition, range) => journal.recent?.(partition, range),
    forgetKeysOf(forgotten) {
      actors.forgetKeysOf(forgotten)
      refusals.forget(forgotten)
    },
    forget: actors.forget,
    codeChanged: actors.codeChanged,
    truncated(partition) {
      actors.forgetIdle()
      const leadership = leaderships.of(partition)
      if (leadership !== undefined) actors.outdate(leadership)
    },
    pendingCount: calls.count,
    pendingOf(partition, aggregate) {
      const leadership = leaderships.of(partition)
      if (leadership === undefined) return { count: 0, oldest: [], reads: 0 }
      const all = [...leadership.underWay.values()]
      const name = aggregate === undefined ? undefined : actorName(aggregate)
      const wanted = name === undefined ? all : all.filter(({ actor }) => actor.name === name)
      const oldest = wanted.slice(0, namedMax).map(({ actor, record, index }) => ({
        aggregate: actor.key,
        commandId: record.commandId,
        index,
      }))
      return { count: wanted.length, oldest, reads: Math.max(0, leadership.calls - all.length) }
    },
    refusalsOf: refusals.of,
    refusals,
    timings,
    traffic,
    close: partition => closePartition(leaderships.serving(partition)),
    stop() {
      leaderships.loseAll()
      journal.stop()
    },
  }
}
