// Implements `story` and `find` on a node, by asking the leaders of the aggregates involved.

import type { CommandPath } from '../../aggregates/command-path.ts'
import type { GroupedTypes } from '../../aggregates/grouped-types.ts'
import { createLeaderReads } from '../../aggregates/leader-reads.ts'
import { keptOutcomeKey } from '../../aggregates/outcomes.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { NodeApi, ReadOptions } from '../../api/node-api.ts'
import { prefixMatchesMax } from '../../api/status/story-api.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { checkAggregateKey } from '../../core/aggregate/names.ts'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { passesSinceRenamed } from '../../core/events/event-filter.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { ConsumerReader } from '../../readers/reader-view.ts'
import type { EventUpcaster } from '../../readers/upcast-events.ts'
import { toEventEnvelope, toStoredEvent } from '../../store/event-envelope.ts'
import type { LocalStore } from '../../store/store.ts'
import type { ReadBudget } from '../../time/read-budget.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import { asProcessStep } from './activity-steps.ts'
import { buildStory, orNothing, type StorySources, skippingLeaderless } from './build-story.ts'
import { createEventFinder, type EventFinder } from './find-events.ts'
import { findText } from './find-text.ts'
import { findWaits } from './find-waits.ts'
import { readTimeline } from './read-timeline.ts'
import { createWorkReader, noLeader, type WorkNeeds } from './read-work.ts'
import type { CommandResult } from './story-boxes.ts'
import type { WaitSources } from './wait-sources.ts'
import { eventIdsOfCommand } from './whole-command.ts'

const timeoutMsDefault = 10_000
/** Elections finish sooner. A partition that still has no leader after this time is left out of the story. */
const askMsMax = 1500

export interface StoryNeeds extends CommandPath, WorkNeeds {
  readonly reactions: Pick<Reactions, 'instancesOf' | 'activityInstancesOf' | 'openStep' | 'reads' | 'workOn'>
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly upcaster: Pick<EventUpcaster, 'upcast' | 'renamed'>
  readonly readBudget: ReadBudget
  readonly clock: Clock
  readonly loadEvents: NodeApi['loadEvents']
  readonly explain: NodeApi['explain']
  readonly store: Pick<LocalStore, 'aggregates' | 'eventKinds' | 'indexesOfCommand'>
  readonly groupedTypes: Pick<GroupedTypes, 'mayHaveBeenGrouped'>
  /** The loaded aggregate types. */
  readonly types: () => readonly string[]
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}

export function createStoryApi(needs: StoryNeeds): Pick<NodeApi, 'story' | 'find' | 'timeline'> {
  const { clock, partitionOf } = needs
  const finder = createEventFinder(needs)
  const readWork = createWorkReader(needs)
  const reads = createLeaderReads({ ...needs, host: () => needs.host })

  /** Finds the first locally stored aggregates of a type by id prefix. */
  function findByPrefix(type: string, text: string): readonly AggregateKey[] {
    // The store's own commit indexes lag behind the last commit.
    const heads = needs.feed.heads()
    const commitIndexOf = (partition: number): number => heads.get(partition) ?? 0
    return needs.store
      .aggregates({ type, after: { type, id: text }, limit: prefixMatchesMax, commitIndexOf })
      .filter(({ id }) => id.startsWith(text))
      .map(({ id }) => ({ type, id }))
  }

  /** Creates sources that wait only once for each leaderless partition. */
  const sourcesUntil = (timeoutMs: number, signal: AbortSignal | undefined): StorySources =>
    skippingLeaderless(
      leaderSources(needs, finder, {
        timeoutMs: Math.min(timeoutMs, askMsMax),
        ...(signal === undefined ? {} : { signal }),
      }),
      partitionOf,
    )

  function waitSources(sources: StorySources, timeoutMs: number, signal: AbortSignal): WaitSources {
    const options = { timeoutMs: Math.min(timeoutMs, askMsMax), signal }
    const isLeaderless = (partition: number): boolean =>
      sources.unreachable.values().some(one => partitionOf(one) === partition)
    return {
      events: sources.events,
      partitionOf,
      workOn: async query =>
        isLeaderless(partitionOf(query.aggregate))
          ? noLeader
          : await readWork(partitionOf(query.aggregate), query, options),
      async stateOf(aggregate) {
        try {
          return isLeaderless(partitionOf(aggregate))
            ? undefined
            : (await reads.load(aggregate, options)).state
        } catch (error) {
          if (!isGlynError(error)) throw error
          if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT'))
            sources.unreachable.set(aggregateName(aggregate), aggregate)
          return undefined
        }
      },
    }
  }

  function withDeadline<Result>(
    what: string,
    { timeoutMs = timeoutMsDefault, signal }: ReadOptions,
    read: (sources: StorySources, pending: WaitSources) => Promise<Result>,
  ): Promise<Result> {
    checkPositive('timeoutMs', timeoutMs)
    const start = (deadline: AbortSignal): Promise<Result> => {
      const sources = sourcesUntil(timeoutMs, deadline)
      return read(sources, waitSources(sources, timeoutMs, deadline))
    }
    return withHardDeadline(clock, timeoutMs, start, {
      late: () => new GlynError('TIMEOUT', `${what} could not be read within ${timeoutMs} ms`),
      outer: signal,
    })
  }

  return {
    async timeline(workflow, id, { before, ...options } = {}) {
      if (before !== undefined) checkPositive('before', before)
      const known = needs.reactions.reads().find(one => one.kind === 'process' && one.name === workflow)
      const run = { name: known?.name ?? workflow, stored: known?.formerly ?? workflow, id }
      checkAggregateKey({ type: run.stored, id })
      return await withDeadline(`the timeline of ${workflow}/${id}`, options, (sources, pending) =>
        readTimeline(sources, pending, { run, before }),
      )
    },
    async find(text, { timeoutMs = timeoutMsDefault, signal } = {}) {
      checkPositive('timeoutMs', timeoutMs)
      const kinds = needs.store.eventKinds().filter(({ aggregateType }) => !isSystemType(aggregateType))
      const types = [
        ...new Set([...needs.types(), ...kinds.map(({ aggregateType }) => aggregateType)]),
      ].sort()
      return await findText(sourcesUntil(timeoutMs, signal), text, {
        types,
        kinds,
        findByPrefix,
      })
    },
    async story(of, { linkedOnly = false, ...options } = {}) {
      if (typeof of !== 'string' || of === '')
        throw new GlynError(
          'INVALID_ARGUMENT',
          `of is ${JSON.stringify(of)}; allowed: an aggregate, such as order/o-300, or the id of an event, a command or a correlation`,
        )
      const story = await withDeadline(`the story of ${of}`, options, (sources, pending) =>
        buildStory(sources, of, {
          nowMs: clock.wallTime(),
          linkedOnly,
          findWaits: parts => findWaits(pending, parts),
        }),
      )
      if (story !== null) return story
      const advice = of.includes('/')
        ? 'check the type and the id'
        : 'name an aggregate with its type, such as order/o-300'
      throw new GlynError(
        'ENTITY_NOT_FOUND',
        `no aggregate, event, command or correlation has the id ${JSON.stringify(of)}; ${advice}`,
      )
    },
  }
}

/** Creates the sources of one story. Each aggregate is read on its leader, within the deadline of `options`. */
function leaderSources(
  needs: StoryNeeds,
  finder: EventFinder,
  options: ReadOptions & { readonly timeoutMs: number },
): Omit<StorySources, 'unreachable'> {
  const { router, host, remote, partitionOf, reactions, upcaster } = needs
  const reads = createLeaderReads({ router, host: () => host, remote, partitionOf })
  const events: StorySources['events'] = async ({ type, id }, { from, limit }) => {
    const range = { ...options, fromSequence: from, limit }
    const stored = await orNothing(needs.loadEvents(type, id, range), [])
    return upcaster
      .upcast(stored.map(event => toStoredEvent(event, 0)))
      .map(row => asProcessStep(toEventEnvelope(row), reactions.openStep))
  }
  let consumers: Promise<readonly ConsumerReader[] | null> | undefined
  /** Returns null if the list is unavailable. */
  async function loadConsumers(): Promise<readonly ConsumerReader[] | null> {
    try {
      return await withHardDeadline(needs.clock, options.timeoutMs, () => needs.readers.consumers('cached'), {
        late: () => new GlynError('TIMEOUT', 'the list of consumers could not be read'),
        outer: options.signal,
      })
    } catch (error) {
      if (!isGlynError(error)) throw error
      return null
    }
  }
  return {
    finder,
    async isHandled({ aggregate, type }) {
      consumers ??= loadConsumers()
      const known = await consumers
      // A reader whose filter is unknown may receive any event.
      if (known === null || needs.readers.unloadedFiles().length > 0) return true
      return [...reactions.reads().filter(({ kind }) => kind === 'handler'), ...known].some(({ filter }) =>
        passesSinceRenamed(filter, { aggregateType: aggregate.type, type }, upcaster.renamed),
      )
    },
    commandOf: async event =>
      needs.groupedTypes.mayHaveBeenGrouped(event.aggregate.type)
        ? await eventIdsOfCommand(needs, event)
        : [],
    events,
    olderEvents: events,
    sequenceOf: aggregate => orNothing(reads.sequenceOf(aggregate, options), 0),
    async resultOf(aggregate, commandId): Promise<CommandResult> {
      const events = await orNothing(reads.readCommand(aggregate, { aggregate, commandId }, options), [])
      if (events.length > 0) return { type: 'accepted', events: upcaster.upcast(events).map(toEventEnvelope) }
      const [kept] = await reads.readCommand(
        aggregate,
        { aggregate: keptOutcomeKey(commandId), commandId },
        options,
      )
      if (kept === undefined) return { type: 'unknown' }
      if (kept.type !== 'Rejected') return { type: 'accepted', events: [] }
      const { code, message } = JSON.parse(kept.data) as { readonly code: string; readonly message: string }
      return { type: 'refused', reason: message === '' ? code : message }
    },
    instancesOf: (event: EventEnvelope) => [
      ...reactions.instancesOf(event),
      ...reactions.activityInstancesOf(event),
    ],
    nameOf: process =>
      reactions.reads().find(one => one.kind === 'process' && one.formerly === process)?.name ?? process,
    refusalsOf: async ({ type, id }) => (await needs.explain(type, id)).refusals,
  }
}
