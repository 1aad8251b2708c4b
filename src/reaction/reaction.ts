// What runs over the events of the partitions that this node leads, and what it needs from the node.

import type { Verdict } from '../core/blame.ts'
import type { Clock } from '../core/clock.ts'
import type { AggregateKey, CommandEnvelope } from '../core/command.ts'
import type { EventEnvelope } from '../core/event.ts'
import type { EventFilter, RenamedTypes } from '../core/event-filter.ts'
import type { Log } from '../core/log.ts'
import type { Outcome } from '../core/outcome.ts'
import type { Position } from '../core/position.ts'
import type { EventPlace, StoredEvent } from '../core/record.ts'
import { isLossEvent, isSystemType, pastIdPrefix } from '../core/system-types.ts'
import type { EventPage } from '../store/event-page.ts'
import { backoffMs } from '../time/waiting.ts'
import type { AllEvents } from './all-events.ts'
import type { Reads } from './missed.ts'
import type { ReactionNames } from './names.ts'
import type { Reasons } from './reasons.ts'

/** One reader of every partition that this node leads, with a place of its own in each. */
export interface Reaction {
  /** Names its place in checkpoints. */
  readonly key: string
  /** Of what brings events in. */
  readonly names?: ReactionNames
  readonly startFrom: 'now' | 'beginning'
  /** Of what brings events in: its filter, and what it is given of the events that it has missed. */
  readonly reads?: Reads
  /** The same code for what another one has left, whose place this is. */
  insteadOf?(key: string): Reaction
  /** Key of another one. Where this one has no place yet, it begins where that one is. */
  readonly follows?: string
  /** Done again after a crash, everything comes to the same: its place is written down seldom. */
  readonly isRepeatable?: true
  /** Lanes that go on at the same time, in one partition. */
  readonly lanesMax: number
  /**
   * Rows of one lane are performed in order; null: not wanted; undefined: it cannot be said yet, and what follows of the same
   * aggregate waits behind it. Throws nothing.
   */
  laneOf(row: StoredEvent): string | null | undefined
  /** At once, where the work is only to remember something. Rejects, and is called again as `afterFailure` says. */
  perform(row: StoredEvent, context: PerformContext): Promise<void> | undefined
  /** Left out: it is performed again, until it succeeds. `attempts` have failed. `isUrged`: somebody wants it put aside. */
  afterFailure?(attempts: number, row: StoredEvent, isUrged: boolean): Verdict
  /** Names the list of what it has parked: `afterFailure` may say `park`. Then each lane has events of one aggregate. */
  readonly parkedBy?: string
  /** Called before it is, with all attempts that failed. Rejects where it must not be. */
  onPark?(
    row: StoredEvent,
    failure: { readonly message: string; readonly attempts: number },
    context: Pick<PerformContext, 'signal' | 'restore'>,
  ): Promise<void>
  /** It was parked after so many attempts, and is done now. */
  onReleased?(row: StoredEvent, attempts: number, context: Pick<PerformContext, 'signal'>): Promise<void>
}

export interface PerformContext {
  readonly partition: number
  /** Aborted when this node leads the partition no more. */
  readonly signal: AbortSignal
  /** 1, 2, 3 … */
  readonly attempt: number
  /** Somebody wants it put aside if it fails once more. */
  readonly isUrged?: boolean
  /** The number of the last restore before the event: see `restores.ts`. */
  readonly restore: number | undefined
  /** It was missed, and is given after later ones. */
  readonly isLate?: boolean
}

type Rows = readonly StoredEvent[] | Promise<readonly StoredEvent[]>

/** The log, wherever it rests: at once from the disk of this node, or as a promise. Events come in the version of now. */
export interface ReactionLog {
  /** `filter`: others may be left out, and may come all the same. */
  readPartition(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly throughIndex: number
      readonly limit: number
      readonly filter?: EventFilter
    },
  ): EventPage | Promise<EventPage>
  readAggregate(
    aggregate: AggregateKey,
    range: {
      readonly partition: number
      readonly fromSequence: number
      readonly throughIndex: number
      readonly limit: number
    },
  ): Rows
}

/** Keeps the places of handlers beside the log. */
export interface ReactionPlaces {
  /**
   * Everything through these indexes is done, by reaction. False unless every voter of the partition has it now: then the log has to
   * keep it. Rejects as the store does.
   */
  keep(partition: number, positions: Readonly<Record<string, number>>): Promise<boolean>
  /** The last that any voter has kept. */
  kept(partition: number): Promise<Readonly<Record<string, number>>>
}

/** The node, as reactions see it. */
export interface ReactionEnvironment {
  readonly store: ReactionLog
  /** Left out where the store is shared: events have no order between partitions there. */
  readonly all?: AllEvents
  /** Event types whose names have changed. */
  readonly renamed: RenamedTypes
  /** Why nobody can say what events of this aggregate type are called now. Left out: that is always known. */
  readonly whyUnread?: (aggregateType: string) => string | undefined
  readonly clock: Clock
  readonly log: Log
  /** On a partition that this node leads; throws NOT_LEADER elsewhere. */
  execute(partition: number, command: CommandEnvelope): Promise<Outcome>
  load(
    partition: number,
    aggregate: AggregateKey,
  ): Promise<{ readonly state: unknown; readonly sequence: number }>
  /** Left out where nothing is about anybody. */
  readonly reasons?: Reasons
  /** Of the cluster. Left out: every member is of this release. */
  readonly level?: () => number
  /** Part of the ids of checkpoints, where clusters come and go over one history. */
  readonly checkpointScope?: () => string
  /** Left out where the store is shared: the log keeps all places. */
  readonly places?: ReactionPlaces
  /** Few, so that a simulator sees parts begin. */
  readonly checkpointsPerPartMax?: number
  /** Calls a handler, with the `traceparent` of a span of its own where somebody traces. */
  readonly traceHandler?: (
    name: string,
    event: EventEnvelope,
    call: (traceparent: string | undefined) => Promise<void>,
  ) => Promise<void>
  /**
   * Resolves when what follows from the event at this place comes after it for everybody who reads all events in one order, or soon after the
   * signal aborts. Undefined: at once. Left out: there is no such order.
   */
  whenReached?(place: Position, signal: AbortSignal): Promise<void> | undefined
  /** Resolves when this process was told of all events that are stored now, on all partitions. Left out: that is not waited for. */
  whenTold?(process: string, signal: AbortSignal): Promise<void>
  /** What the event is now, from the leader of the aggregate's partition, wherever it is. Nothing when there is no such event. */
  readEvent(
    place: EventPlace,
    options: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<readonly StoredEvent[]>
  /** To the leader of the aggregate's partition, wherever it is. */
  send(
    command: CommandEnvelope,
    options: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<Outcome>
}

/** Whether handlers and processes are told of it at all: an event of users, and not one of their past. */
export const mayReactTo = ({ aggregateType, commandId, type }: StoredEvent): boolean =>
  !isSystemType(aggregateType) && !isLossEvent(type) && !commandId.startsWith(pastIdPrefix)

/** 0.3.0 would pass over what handlers and processes have put aside. */
const levelForParking = 4

export const canPark = ({ level }: Pick<ReactionEnvironment, 'level'>): boolean =>
  (level?.() ?? levelForParking) >= levelForParking

/** Before the next attempt at what failed, from 1. */
export const retryDelayMs = (attempt: number): number =>
  backoffMs(attempt, { backoffMsMin: 100, backoffMsMax: 30_000 })

/**
 * Why nobody can say whether the filter wants the event, which it does not name: the file of the aggregate has not loaded, and `upcast` may give the
 * event a type that it wants. What is passed over never comes again.
 */
export function whyUnclear(
  { aggregateTypes, eventTypes }: EventFilter,
  row: StoredEvent,
  { whyUnread }: Pick<ReactionEnvironment, 'whyUnread'>,
): string | undefined {
  const { aggregateType, type } = row
  if (eventTypes?.includes(type) !== false || aggregateTypes?.includes(aggregateType) !== true)
    return undefined
  const why = mayReactTo(row) ? whyUnread?.(aggregateType) : undefined
  return why && `nobody can say what ${type} of ${aggregateType} is called now: ${why}`
}

/** The same reaction, for which such events wait. */
export function waitingForFiles(
  reaction: Reaction,
  environment: Pick<ReactionEnvironment, 'whyUnread'>,
): Reaction {
  const { filter } = reaction.reads ?? {}
  if (environment.whyUnread === undefined || filter === undefined) return reaction
  const why = (row: StoredEvent): string | undefined => whyUnclear(filter, row, environment)
  return {
    ...reaction,
    laneOf(row) {
      const lane = reaction.laneOf(row)
      return lane === null && why(row) !== undefined ? undefined : lane
    },
    perform(row, context) {
      const text = why(row)
      if (text === undefined) return reaction.perform(row, context)
      throw new Error(text)
    },
    afterFailure(attempts, row, isUrged) {
      if (why(row) === undefined) return reaction.afterFailure?.(attempts, row, isUrged) ?? 'again'
      return isUrged ? 'park' : 'again'
    },
  }
}
