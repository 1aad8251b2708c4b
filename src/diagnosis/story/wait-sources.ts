// What the search for pending work reads, and how it turns a leader's answer into waits with their remedies.
import { type StoryWait, storyWait } from '../../api/status/story-waits.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { asOperand, quoted } from '../../machine/shell-syntax.ts'
import type { AggregateQuery } from '../../readers/reaction-host/local-work.ts'
import type { AskedEvent, EventWork } from '../../readers/reactions/lane/event-work.ts'
import type { StorySources } from './build-story.ts'
import type { LeaderWork } from './read-work.ts'

/** Each of these reads one aggregate, within a deadline. None scans, so other aggregates cost nothing. */
export interface WaitSources extends Pick<StorySources, 'events'> {
  partitionOf(aggregate: AggregateKey): number
  workOn(query: AggregateQuery): Promise<LeaderWork>
  /** Returns undefined if the aggregate cannot be loaded. */
  stateOf(aggregate: AggregateKey): Promise<unknown>
}

type Owner = StoryWait['owner']

export const asAsked = ({ id, type, sequence, position, time }: EventEnvelope): AskedEvent => ({
  id,
  type,
  sequence,
  index: position.index,
  timeMs: Date.parse(time),
})

export const timeOf = (ms: number | undefined): string | null =>
  ms === undefined ? null : new Date(ms).toISOString()

const isProcess = (kind: Owner['kind']): boolean => kind === 'workflow' || kind === 'process'

/** `what` is an entry, an event, an aggregate's id or an instance. Each command is spelled out, so that a test can check it. */
export function retryCommand({ kind, name }: Pick<Owner, 'kind' | 'name'>, what: string): string {
  const operands = `${quoted(name)} ${asOperand(what)}`
  if (isProcess(kind)) return `glyn-node processes retry ${operands}`
  if (kind === 'query') return `glyn-node queries retry ${operands}`
  return kind === 'consumer'
    ? `glyn-node consumers retry ${operands}`
    : `glyn-node handlers retry ${operands}`
}

export function resumeCommand({ kind, name }: Owner, { pausedBy }: Pick<EventWork, 'pausedBy'>): string {
  if (pausedBy !== 'operator') return pausedBy === 'restore' ? 'glyn-node resume' : 'glyn-node resume-writes'
  return isProcess(kind)
    ? `glyn-node processes resume ${quoted(name)}`
    : `glyn-node handlers resume ${quoted(name)}`
}

/** Returns the fields of a wait that say how its work is going. */
export function progressOf(owner: Owner, work: EventWork, retried: string): Partial<StoryWait> {
  const { state, cause = null, behind = null, attempts = 0, reason = null } = work
  const progress = { state, cause, behind, attempts, reason, due: timeOf(work.dueMs) }
  if (state === 'paused') return { ...progress, resolve: resumeCommand(owner, work) }
  if (behind !== null) return { ...progress, resolve: `glyn-node story ${asOperand(behind)}` }
  // The event that has stopped the handler belongs to another aggregate.
  if (state === 'stopped' && attempts === 0 && owner.kind === 'handler')
    return { ...progress, resolve: `glyn-node handlers retry ${quoted(owner.name)} --all` }
  // No command reaches a run's own work on the list of waiting retries.
  const isFailing =
    work.isListed === true ? owner.kind !== 'workflow' : state === 'failing' || state === 'stopped'
  const isRetriable = state === 'parked' || isFailing
  return isRetriable ? { ...progress, resolve: retryCommand(owner, retried) } : progress
}

/** Says that the leader of the aggregate's partition has not answered in full, if that is so. */
export function unknownWork(
  sources: WaitSources,
  aggregate: AggregateKey,
  work: LeaderWork,
): readonly StoryWait[] {
  if (work.unknown === undefined) return []
  const name = String(sources.partitionOf(aggregate))
  const owner = { kind: 'partition', name, instance: null } as const
  return [storyWait({ owner, kind: 'event', name, state: 'unknown', reason: work.unknown })]
}
