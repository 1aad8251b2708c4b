// A story shows only the newest events of its aggregate, but an older one can still fail, or have started a run or a timer.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { isGlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Instance } from './story-boxes.ts'

/** Of the events that a story omits, this many are read: the first ones, and those before the newest. */
const readMax = { first: 100, last: 900 }
const startersMax = 20

export interface OlderSources {
  /** Returns upcast events by sequence. A failure does not mark the partition as unreachable. */
  olderEvents(
    aggregate: AggregateKey,
    range: { readonly from: number; readonly limit: number },
  ): Promise<readonly EventEnvelope[]>
  /** Returns the process instances that this event correlates to. */
  instancesOf(event: EventEnvelope): readonly Instance[]
}

export interface OlderEvents {
  /** Each is the first to reach an instance that none of the newest events reaches. */
  readonly starters: readonly EventEnvelope[]
  /** The first and the last event of each type. An unfinished event holds back the later ones, so these reveal it. */
  readonly samples: readonly EventEnvelope[]
  readonly notes: readonly string[]
}

/** `omitted` is the sequence of the last event before the `newest`. */
export async function readOlderEvents(
  sources: OlderSources,
  aggregate: AggregateKey,
  { omitted, newest }: { readonly omitted: number; readonly newest: readonly EventEnvelope[] },
): Promise<OlderEvents> {
  const first = { from: 1, limit: Math.min(omitted, readMax.first) }
  const from = Math.max(first.limit, omitted - readMax.last) + 1
  const ranges = [first, { from, limit: omitted - from + 1 }].filter(({ limit }) => limit > 0)
  const pages = await Promise.all(
    // They may be in an archive that is down, which must not cost the rest of the story.
    ranges.map(range => sources.olderEvents(aggregate, range).catch(ignoreGlynError)),
  )
  // In place of removed events, a read returns later ones.
  const bySequence = new Map(pages.flatMap(page => page ?? []).map(event => [event.sequence, event]))
  const events = [...bySequence.values()].filter(({ sequence }) => sequence <= omitted)

  const reachedBy = (event: EventEnvelope): ReadonlySet<string> =>
    new Set(sources.instancesOf(event).map(({ stored, id }) => `${stored}/${id}`))
  const reached = new Set(newest.flatMap(event => [...reachedBy(event)]))
  const starters = events.filter(event => {
    const added = reachedBy(event).difference(reached)
    for (const instance of added) reached.add(instance)
    return added.size > 0
  })
  const ofTypes = [...Map.groupBy(events, ({ type }) => type).values()]
  const samples = ofTypes.flatMap(all => all.filter((_, at) => at === 0 || at === all.length - 1))
  const isComplete = from === first.limit + 1 && !pages.includes(undefined) && starters.length <= startersMax
  const note = `Work that the older events of ${aggregateName(aggregate)} are waiting for may be missing.`
  return { starters: starters.slice(0, startersMax), samples, notes: isComplete ? [] : [note] }
}

function ignoreGlynError(error: unknown): undefined {
  if (!isGlynError(error)) throw error
}
