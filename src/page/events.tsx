// An expandable event, and the live event list with its filters.
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { LoadedAggregate } from '../api/node-api.ts'
import type { ErrorBody } from '../core/errors.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { type EventLocator, parseEventId } from '../core/events/record.ts'
import { packToken, parseToken } from '../core/history/token.ts'
import { CallError, call, pathOfAggregate, pause, toCallError } from './calls.ts'
import { AggregateLink, Failure, NameInput, onSubmitted, RouteForm, Section, Time } from './elements.tsx'
import { loadEvent } from './failures.tsx'
import { formatCount, formatJson, shorten } from './format.ts'
import { readStream } from './read-stream.ts'
import { type May, useMay } from './rights.ts'
import { hrefOf, hrefOfAggregate, hrefOfEvent, hrefOfStory, type Route } from './routes.ts'

/** With `isOfAggregate`, the event is listed under its aggregate, so the aggregate's name is omitted. */
export function EventItem(props: {
  readonly event: EventEnvelope
  readonly isOfAggregate?: boolean
  readonly isOpen?: boolean
  /** Marks the event that has quarantined its aggregate. */
  readonly isFailing?: boolean
}): JSX.Element {
  const { event } = props
  const may = useMay()
  const { aggregate, sequence, data, metadata, position } = event
  const about = Object.entries(metadata)
  return (
    <li>
      <details class={props.isFailing === true ? 'event failing' : 'event'} open={props.isOpen}>
        <summary>
          <Time time={event.time} />
          <span class="event-type">{event.type}</span>
          <span>
            {props.isOfAggregate !== true && `${aggregate.type}/${aggregate.id} `}
            <span class="dim">#{sequence}</span>
            {props.isFailing === true && <strong class="bad"> causes the quarantine</strong>}
          </span>
          <code>{shorten(JSON.stringify(data) ?? '')}</code>
        </summary>
        <div class="opened">
          <h3>Data</h3>
          <pre tabIndex={0}>{formatJson(data)}</pre>
          <h3>Metadata</h3>
          {about.length === 0 ? <p class="dim">None.</p> : <DescriptionList items={about} />}
          <h3>Stored</h3>
          <DescriptionList
            items={[
              ['aggregate', <AggregateLink aggregate={aggregate} key="aggregate" />],
              ['command', event.commandId],
              [
                'links',
                <span key="links">
                  <a href={hrefOfStory(event.id)}>Story</a>, <a href={hrefOfEvent(event.id)}>this event</a>
                  {may('load', aggregate) && (
                    <>
                      , <a href={hrefOfAggregate(aggregate, sequence)}>what it changed</a>
                    </>
                  )}
                </span>,
              ],
              ['version', String(event.version)],
              ['position', `partition ${position.partition}, index ${position.index}`],
              ...(event.key === undefined ? [] : [['encrypted with', event.key] as const]),
            ]}
          />
        </div>
      </details>
    </li>
  )
}

export const DescriptionList = (props: {
  readonly items: readonly (readonly [name: string, value: JSX.Element | string])[]
}): JSX.Element => (
  <dl>
    {props.items.map(([name, value]) => (
      <div key={name}>
        <dt>{name}</dt>
        <dd>{value}</dd>
      </div>
    ))}
  </dl>
)

const shownMax = 50
/** How far back the live list starts. Older events are found through their aggregate. */
const entriesBefore = 1000
/** A filtered list starts further back, because few events match. */
const entriesBeforeFiltered = 50_000
/** Only this many events are parsed for each drawing. It exceeds the backlog at the start, which is not in order of time. */
const readMax = 5000
const drawMs = 250
const reopenMs = 2000

interface Filter {
  readonly aggregateType: string
  readonly aggregateId: string
  readonly eventType: string
}

const lacksType = ({ aggregateType, aggregateId }: Filter): boolean =>
  aggregateId !== '' && aggregateType === ''

export function EventsView({ route }: { readonly route: Route }): JSX.Element {
  const { path, query } = route
  const event = path.length === 3 ? parseEventId(path.join('/')) : null
  if (event !== null) return <OneEvent key={path.join('/')} event={event} />
  const filter = {
    aggregateType: query.get('aggregateType') ?? '',
    aggregateId: query.get('aggregateId') ?? '',
    eventType: query.get('eventType') ?? '',
  }
  return <LatestEvents key={query.toString()} filter={filter} />
}

function LatestEvents({ filter }: { readonly filter: Filter }): JSX.Element {
  const [isPaused, setPaused] = useState(false)
  const { events: received, error, isWhole } = useLiveEvents(filter)
  const events = received ?? []
  const list = useRef<HTMLOListElement>(null)
  const held = useRef(events)
  // Freeze the list while the user has opened an event or scrolled down.
  const isRead =
    list.current !== null &&
    (list.current.querySelector('details[open]') !== null || list.current.getBoundingClientRect().top < 0)
  if (held.current.length === 0 || !(isPaused || isRead)) held.current = events
  const [, draw] = useState(0)
  const shown = held.current
  const known = new Set(shown.map(({ id }) => id))
  const newer = events.filter(({ id }) => !known.has(id)).length
  return (
    <main class="single">
      <h1 class="unseen">Events</h1>
      <RouteForm
        class="row"
        label="Event filter"
        onSubmit={onSubmitted(read => {
          location.hash = hrefOf(['events'], {
            aggregateType: read('aggregateType').trim(),
            aggregateId: read('aggregateId'),
            eventType: read('eventType').trim(),
          })
        })}
      >
        <NameInput label="Aggregate type" name="aggregateType" defaultValue={filter.aggregateType} />
        <NameInput label="Aggregate id" name="aggregateId" defaultValue={filter.aggregateId} />
        <NameInput label="Event type" name="eventType" defaultValue={filter.eventType} />
        <button type="submit">Filter</button>
        <button type="button" aria-pressed={isPaused} onClick={() => setPaused(!isPaused)}>
          Pause
        </button>
      </RouteForm>
      <Failure error={error} />
      <Section id="live" title="Latest events" about="newest first, as they are committed">
        {newer > 0 && (
          <p class="newer">
            <button
              type="button"
              class="primary"
              onClick={() => {
                held.current = events
                draw(count => count + 1)
                scrollTo({ top: 0 })
              }}
            >
              Show {newer === events.length ? 'newer events' : formatCount(newer, 'newer event')}
            </button>
          </p>
        )}
        {lacksType(filter) && (
          <p>
            Enter the aggregate type too, or{' '}
            <a href={hrefOf(['find', filter.aggregateId])}>search all types for this id</a>.
          </p>
        )}
        {received?.length === 0 && (
          <p class="dim">{isWhole ? 'None yet' : 'None recently'}. New events appear here.</p>
        )}
        {shown.length > 0 && (
          <ol class="events" ref={list}>
            {shown.map(event => (
              <EventItem key={event.id} event={event} />
            ))}
          </ol>
        )}
        {received !== null && (!isWhole || shown.length === shownMax) && (
          <p class="dim">This list may be incomplete. Open an aggregate to see all of its events.</p>
        )}
      </Section>
    </main>
  )
}

/** Shows the event that the URL names. */
function OneEvent(props: { readonly event: EventLocator }): JSX.Element {
  const { aggregate, sequence } = props.event
  const [found, setFound] = useState<EventEnvelope | CallError | null>(null)
  useEffect(() => void loadEvent(props.event).then(setFound, setFound), [])
  return (
    <main class="single">
      <h1 class="unseen">Event</h1>
      <Section id="event" title={`${aggregate.type}/${aggregate.id}, event ${sequence}`}>
        {found === null && <p class="dim">Loading …</p>}
        {found instanceof Error && <Failure error={found} />}
        {found !== null && !(found instanceof Error) && (
          <ol class="events">
            <EventItem event={found} isOpen />
          </ol>
        )}
      </Section>
    </main>
  )
}

/** Streams recent events, followed by new ones. A caller whose filter changes needs a new key. */
export function useLiveEvents(filter: Filter): {
  /** Null until the stream has begun. */
  readonly events: readonly EventEnvelope[] | null
  readonly error: CallError | null
  /** False if the stream has skipped older events. */
  readonly isWhole: boolean
} {
  const [events, setEvents] = useState<readonly EventEnvelope[] | null>(null)
  const [error, setError] = useState<CallError | null>(null)
  const [isWhole, setWhole] = useState(false)
  const may = useMay()
  useEffect(() => {
    if (lacksType(filter)) return
    const stop = new AbortController()
    const { signal } = stop
    const known = new Map<string, EventEnvelope>()
    const unread: string[] = []
    let drawing: ReturnType<typeof setTimeout> | undefined
    const draw = (): void => {
      drawing = undefined
      for (const data of unread.splice(0).slice(-readMax)) {
        const event = JSON.parse(data) as EventEnvelope
        known.set(event.id, event)
      }
      const newest = [...known.values()]
        .sort((a, b) => b.time.localeCompare(a.time) || b.sequence - a.sequence)
        .slice(0, shownMax)
      known.clear()
      for (const event of newest) known.set(event.id, event)
      setEvents(newest)
    }
    const read = async (): Promise<void> => {
      const start = await findStart(filter, { signal, may })
      const search = Object.entries({ ...start, ...filter }).filter(([, value]) => value !== '')
      const stream = readStream(`v1/events?${new URLSearchParams(search)}`, signal, () => {
        setError(null)
        setWhole(Object.keys(start).length === 0)
      })
      for await (const { event, data } of stream) {
        if (event === 'error') {
          const { code, message } = (JSON.parse(data) as { readonly error: ErrorBody }).error
          throw new CallError(code, message)
        }
        // Timers rarely fire in a hidden tab.
        if (event === 'message' && unread.push(data) > 2 * readMax) unread.splice(0, readMax)
        drawing ??= setTimeout(draw, drawMs)
      }
    }
    const follow = async (): Promise<void> => {
      while (!signal.aborted) {
        const failure = await read().then(() => null, toCallError)
        setError(failure)
        if (failure?.code === 'INVALID_ARGUMENT') return
        await pause(reopenMs, signal)
      }
    }
    void follow()
    return () => {
      stop.abort()
      clearTimeout(drawing)
    }
  }, [])
  return { events, error, isWhole }
}

/** Returns the parameters that skip old events, or none if the history is short enough to read. */
async function findStart(
  { aggregateType: type, aggregateId: id, eventType }: Filter,
  { signal, may }: { readonly signal: AbortSignal; readonly may: May },
): Promise<Readonly<Record<string, string>>> {
  // The events of one aggregate have an index, so their age does not matter.
  if (id !== '') {
    if (!may('load', { type, id })) return {}
    const path = `v1/aggregates/${pathOfAggregate({ type, id })}`
    // An aggregate that is unknown, or whose code fails, may still have events.
    const { sequence = 0 } = await call<Partial<LoadedAggregate>>(path, { signal, alsoFine: [404, 500] })
    return sequence > entriesBefore ? { fromSequence: String(sequence - entriesBefore) } : {}
  }
  const heads = parseToken((await call<{ readonly token: string }>('v1/heads', { signal })).token)
  const entries = type + eventType === '' ? entriesBefore : entriesBeforeFiltered
  // All of the newest events may be in one partition.
  const back = Math.max(shownMax, Math.ceil(entries / heads.size))
  if ([...heads.values()].every(index => index <= back)) return {}
  return {
    from: packToken(new Map([...heads].map(([partition, index]) => [partition, Math.max(0, index - back)]))),
  }
}
