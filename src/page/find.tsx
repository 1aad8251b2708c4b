// The search box and its results: ids or id prefixes, events, commands, correlations and reader names.
import type { JSX } from 'preact'
import type { NodeStatus } from '../api/node-api.ts'
import { type Found, type FoundList, prefixMatchesMax } from '../api/status/story-api.ts'
import { call, usePolled } from './calls.ts'
import { Failure, onSubmitted, RouteForm, Section } from './elements.tsx'
import { formatCount, formatTime } from './format.ts'
import { useKindOf } from './reader-kinds.ts'
import { hrefOf, hrefOfAggregate, hrefOfEvent, hrefOfStory } from './routes.ts'

/** Search results rarely change. */
const pollMs = 30_000

export function FindBox({ text }: { readonly text: string }): JSX.Element {
  return (
    <search>
      <RouteForm
        key={text}
        label="Search"
        onSubmit={onSubmitted(read => {
          if (read('text').trim() !== '') location.hash = hrefOf(['find', read('text')])
        })}
      >
        <input
          name="text"
          type="search"
          defaultValue={text}
          aria-label="Find an id, an event, a command or a name"
          placeholder="Find an id, an event, a command …"
          autocomplete="off"
          autocapitalize="none"
          spellcheck={false}
        />
      </RouteForm>
    </search>
  )
}

export function FindView(props: {
  readonly text: string
  /** Null if the token lacks permission. */
  readonly status: NodeStatus | null
}): JSX.Element {
  const { text, status } = props
  const { answer, error } = usePolled(text, pollMs, signal => search(text, signal))
  const kindOf = useKindOf()
  const workers = workersCalled(text.trim(), status)
  const found = answer?.found ?? []
  const byType = Map.groupBy(
    found.filter(one => one.kind === 'aggregate'),
    one => one.aggregate.type,
  )
  return (
    <main class="single">
      <h1 class="unseen">Find</h1>
      <Section
        id="found"
        title={`Results for ${text}`}
        about={`a prefix finds up to ${prefixMatchesMax} ids of each type, in the partitions on this node`}
      >
        <Failure error={error} />
        {answer === null && error === null && <p class="dim">Loading …</p>}
        {answer !== null && found.length + workers.length === 0 && (
          <p>
            No results. You can search for an aggregate by id or id prefix, for an event by id or type, and
            for a command or a correlation by its full id.
          </p>
        )}
        {answer?.lookedBackTo != null && (
          <p>Commands and correlations before {formatTime(answer.lookedBackTo)} were not searched.</p>
        )}
        {[...byType.values()].some(all => all.length >= prefixMatchesMax) && (
          <p>There may be more results. Enter more of the id.</p>
        )}
        {answer !== null && answer.notAsked.length > 0 && (
          <p>
            Could not check for {answer.notAsked.map(({ type, id }) => `${type}/${id}`).join(' or ')}, because
            no leader can be reached.
          </p>
        )}
        <ul class="list">
          {found.map(one => (
            <li key={JSON.stringify(one)}>
              <FoundItem one={one} />
            </li>
          ))}
          {workers.map(([kind, name]) => (
            <li key={`${kind} ${name}`}>
              <span>
                {kindOf(kind, name)} <a href={hrefOf(['processing', kind, name])}>{name}</a>
              </span>
            </li>
          ))}
        </ul>
      </Section>
    </main>
  )
}

/** Spaces around the text are part of an id if that finds something, and otherwise came with a pasted text. */
async function search(text: string, signal: AbortSignal): Promise<FoundList> {
  const list = await call<FoundList>(`v1/find/${encodeURIComponent(text)}`, { signal })
  return list.found.length > 0 || [text, ''].includes(text.trim()) ? list : await search(text.trim(), signal)
}

function FoundItem({ one }: { readonly one: Found }): JSX.Element {
  if (one.kind === 'type')
    return (
      <span>
        <a href={hrefOf(['events'], { aggregateType: one.aggregateType, eventType: one.eventType })}>
          {one.eventType}
        </a>{' '}
        <span class="dim">
          {formatCount(one.events, 'event')} of {one.aggregateType}
        </span>
      </span>
    )
  const name = one.kind === 'event' ? one.event : `${one.aggregate.type}/${one.aggregate.id}`
  return (
    <>
      <span>
        <a href={hrefOfStory(name)}>The story of {name}</a>
      </span>
      {one.kind === 'event' ? (
        <a href={hrefOfEvent(one.event)}>The event</a>
      ) : (
        <a href={hrefOfAggregate(one.aggregate)}>State and events</a>
      )}
    </>
  )
}

function workersCalled(
  text: string,
  status: NodeStatus | null,
): readonly (readonly [kind: string, name: string])[] {
  if (status === null) return []
  const all = [
    ...status.queries.map(({ name }) => ['query', name] as const),
    ...status.reactions.map(({ kind, name }) => [kind, name] as const),
    ...status.consumers.map(({ name }) => ['consumer', name] as const),
  ]
  return all.filter(([, name]) => name.toLowerCase().includes(text.toLowerCase()))
}
