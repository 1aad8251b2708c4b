// Loads the state or the events of an aggregate from its leader. An earlier state is replayed on this node.

import {
  type AggregateBinding,
  applyStored,
  findBinding,
  replayPage,
} from '../../aggregates/aggregate-code.ts'
import type { CommandPath } from '../../aggregates/command-path.ts'
import { createLeaderReads } from '../../aggregates/leader-reads.ts'
import { collectPages, type EventPage, type EventRange } from '../../aggregates/remote-aggregates.ts'
import { callTimeoutMs, defaultEventsLimit } from '../../api/glyn-node.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import { suggesting } from '../../api/input/suggest.ts'
import type { LoadedAggregate, NodeApi, ReadOptions } from '../../api/node-api.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { checkAggregateKey } from '../../core/aggregate/names.ts'
import { type Removed, removedEventType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { copyState } from '../../core/state/own-state.ts'
import { toExactEnvelope } from '../../store/event-envelope.ts'
import { type CodeGuard, unguarded } from '../../time/code-guard.ts'
import { checkMoment, momentText } from '../../time/moment.ts'

/** The number of events per page of a replay. */
const replayPageEvents = 1000
const noEvents: EventPage = { events: [], isCut: false }

export interface LoadNeeds extends CommandPath {
  readonly clock: Clock
  readonly codeGuard?: CodeGuard
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
}

export function createLoadApi(needs: LoadNeeds): Pick<NodeApi, 'loadAggregate' | 'loadEvents'> {
  const { clock, aggregates, router, host, remote, partitionOf, codeGuard = unguarded } = needs
  const reads = createLeaderReads({ router, host: () => host, remote, partitionOf })

  /** Returns a page reader for the aggregate's events. All pages share the deadline of the call. */
  function createPageReader(
    aggregate: AggregateKey,
    options: ReadOptions,
  ): (page: EventRange) => Promise<EventPage> {
    const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? callTimeoutMs)
    const until = clock.now() + timeoutMs
    return async page => {
      const left = Math.ceil(until - clock.now())
      if (left <= 0) {
        const text = `the events of ${aggregateName(aggregate)} could not be read within ${timeoutMs} ms`
        throw new GlynError('TIMEOUT', `${text}; increase timeoutMs`)
      }
      return await reads.loadEvents(aggregate, page, { timeoutMs: left, signal: options.signal })
    }
  }

  /** Replays the events up to the given point, one page at a time. */
  async function loadAt(
    aggregate: AggregateKey,
    point: HistoryPoint,
    options: ReadOptions,
  ): Promise<LoadedAggregate> {
    const { type, id } = aggregate
    const { definition } = await suggesting(
      { UNKNOWN_AGGREGATE_TYPE: type },
      (async () => findBinding(aggregates, type))(),
    )
    const read = createPageReader(aggregate, options)
    const last = 'sequence' in point ? point.sequence : Number.POSITIVE_INFINITY
    const position = { partition: partitionOf(aggregate), index: 0 }
    let loaded: LoadedAggregate = {
      aggregate,
      sequence: 0,
      state: copyState(definition.emptyState, true),
      position,
    }
    for (;;) {
      const range = {
        fromSequence: loaded.sequence + 1,
        limit: Math.min(replayPageEvents, last - loaded.sequence),
      }
      const { events, isCut } = range.limit === 0 ? noEvents : await read(range)
      const wanted: StoredEvent[] = []
      for (const event of events) {
        const { sequence } = event
        const isBeyond = 'timeMs' in point ? event.timeMs > point.timeMs : sequence > last
        // A `carried` tombstone does not change the state: the next event restores the previous one.
        const isClosing = isCarryTombstone(event)
        if (
          sequence > (wanted.at(-1) ?? loaded).sequence + 1 &&
          (isBeyond || (isClosing && sequence === last))
        )
          throw removedBefore(event, isClosing ? sequence + 1 : sequence)
        if (isBeyond) break
        wanted.push(event)
      }
      replayPage(codeGuard, definition, wanted, event => {
        const { sequence, partition, index } = event
        const isLeftOut = isCarryTombstone(event) && sequence === last
        const state = isLeftOut ? loaded.state : applyStored(definition, loaded.state, event)
        loaded = { aggregate, sequence, state, position: { partition, index } }
      })
      if (wanted.length < events.length) return loaded
      if (isCut || events.length === replayPageEvents) continue
      if ('timeMs' in point || loaded.sequence === last) return loaded
      const text = `at is ${last}, but ${aggregateName({ type, id })} is at sequence ${loaded.sequence}`
      throw new GlynError('INVALID_ARGUMENT', `${text}; allowed: 1 to that sequence, or a time`)
    }
  }

  return {
    async loadAggregate(type, id, options = {}) {
      const aggregate = { type, id }
      checkAggregateKey(aggregate)
      if (options.at !== undefined) {
        const loaded = await loadAt(aggregate, parseHistoryPoint(options.at), options)
        // The state may be frozen, and callers may mutate theirs.
        return { ...loaded, state: copyState(loaded.state, true) }
      }
      const loading = reads.load(aggregate, {
        timeoutMs: checkPositive('timeoutMs', options.timeoutMs ?? callTimeoutMs),
        signal: options.signal,
      })
      const found = await suggesting({ UNKNOWN_AGGREGATE_TYPE: type }, loading)
      const { sequence, state, partition, index } = found
      return { aggregate, sequence, state, position: { partition, index } }
    },

    async loadEvents(type, id, options = {}) {
      const aggregate = { type, id }
      checkAggregateKey(aggregate)
      const range = {
        fromSequence: checkPositive('fromSequence', options.fromSequence ?? 1),
        limit: checkPositive('limit', options.limit ?? defaultEventsLimit),
      }
      const read = createPageReader(aggregate, options)
      return (await collectPages(range, read)).map(toExactEnvelope)
    },
  }
}

const isCarryTombstone = ({ type, data }: StoredEvent): boolean =>
  type === removedEventType && (JSON.parse(data) as Removed).reason === 'carried'

/** `first` is the sequence of the earliest state that can still be rebuilt. */
const removedBefore = ({ aggregateType, aggregateId, timeMs }: StoredEvent, first: number): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `at refers to a state of ${aggregateName({ type: aggregateType, id: aggregateId })} whose events were removed; allowed: sequence ${first} or later, or a time from ${new Date(timeMs).toISOString()}`,
  )

/** A point in an aggregate's history, by sequence or by time: `--at 3`, `?at=2026-03-01T12:00Z`. */
type HistoryPoint = { readonly sequence: number } | { readonly timeMs: number }

/** Parses a sequence (a number or digits) or a timestamp. Throws INVALID_ARGUMENT that names `at`. */
function parseHistoryPoint(at: unknown): HistoryPoint {
  const text = typeof at === 'number' ? String(at) : at
  if (typeof text === 'string' && /^\d{1,15}$/.test(text) && Number(text) > 0)
    return { sequence: Number(text) }
  const allowed = 'a sequence of 1 or more, or a time as a string, such as 2026-03-01T12:00Z'
  return { timeMs: checkMoment('at', momentText(at), allowed) }
}
