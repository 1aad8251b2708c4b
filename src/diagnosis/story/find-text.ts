// Resolves search text to aggregates, events, event types, commands or correlations.
import type { Found, FoundList } from '../../api/status/story-api.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { parseEventId } from '../../core/events/record.ts'
import type { EventKind } from '../../store/store.ts'
import type { StorySources } from './build-story.ts'

/** The names that a search can match. */
export interface SearchableNames {
  /** The aggregate types. */
  readonly types: readonly string[]
  readonly kinds: readonly EventKind[]
  /** Returns the locally stored aggregates of a type whose id has this prefix. */
  readonly findByPrefix: (type: string, text: string) => readonly AggregateKey[]
}

export async function findText(
  sources: Pick<StorySources, 'sequenceOf' | 'finder' | 'unreachable'>,
  text: string,
  { types, kinds, findByPrefix }: SearchableNames,
): Promise<FoundList> {
  const slash = text.indexOf('/')
  const named = slash > 0 ? [{ type: text.slice(0, slash), id: text.slice(slash + 1) }] : []
  const keys = [...types.map(type => ({ type, id: text })), ...named]
  const parsed = parseEventId(text)
  const [sequence, ...there] = await Promise.all([
    parsed === null ? 0 : sources.sequenceOf(parsed.aggregate),
    ...keys.map(async key => ((await sources.sequenceOf(key)) > 0 ? [key] : [])),
  ])
  const prefixMatches = text === '' ? [] : types.flatMap(type => findByPrefix(type, text))
  const wanted = text.toLowerCase()
  const found: readonly Found[] = [
    ...(parsed !== null && sequence >= parsed.sequence
      ? [{ kind: 'event' as const, aggregate: parsed.aggregate, event: text }]
      : []),
    ...[...there.flat(), ...prefixMatches].map(aggregate => ({ kind: 'aggregate' as const, aggregate })),
    ...kinds
      .filter(({ eventType }) => wanted !== '' && eventType.toLowerCase().includes(wanted))
      .map(({ aggregateType, eventType, events }) => ({
        kind: 'type' as const,
        aggregateType,
        eventType,
        events,
      })),
  ]
  const notAsked = [...sources.unreachable.values()]
  if (found.length > 0) return { found, notAsked, lookedBackTo: null }
  // Search by id last, because it is slow and such ids are only entered in full.
  const { ids, lookedBackTo } = await sources.finder.byId(text, { isQuick: true })
  const events = ids.flatMap(id => {
    const of = parseEventId(id)
    return of === null ? [] : [{ kind: 'event' as const, aggregate: of.aggregate, event: id }]
  })
  return { found: events, notAsked, lookedBackTo }
}
