// An expandable event, and the live event list with its filters.
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { readServerSentEvents } from '../client/server-sent-events.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { type EventLocator, parseEventId } from '../core/events/record.ts'
import { packToken, parseToken } from '../core/history/token.ts'
import { CallError, call, send } from './calls.ts'
import { AggregateLink, Failure, Section, Time } from './elements.tsx'
import { loadEvent } from './failures.tsx'
import { formatCount, formatJson, shorten } from './format.ts'
import { readChunks } from './read-chunks.ts'
import { useMay } from './rights.ts'
import { hrefOf, hrefOfAggregate, hrefOfEvent, hrefOfStory, type Route } from './routes.ts'

/** With `isOfAggregate`, the event is listed under its aggregate, so the aggregate's name is omitted. */
export function EventItem(props: {
  readonly event: EventEnvelope
  readonly isOfAggregate?: boolean
  readonly isOpen?: boolean
}): JSX.Element {
  const { event } = props
  const may = useMay()
  const { aggregate, sequence, data, metadata, position } = event
  const about = Object.entries(metadata)
  return (
    <li>
      <details class="event" open={props.isOpen}>
        <summary>
          <Time time={event.time} />
          <span class="event-type">{event.type}</span>
          <span>
            {props.isOfAggregate !== true && `${aggregate.type}/${aggregate.id} `}
            <span class="dim">#{sequence}</span>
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
                  {may('load') && (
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
  const { events, error } = useLiveEvents(filter)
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
  const field = (name: keyof Filter, label: string): JSX.Element => (
    <label>
      {label}
      <input
        name={name}
        defaultValue={filter[name]}
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
      />
    </label>
  )
  return (
    <main class="single">
      <h1 class="unseen">Events</h1>
      <form
        class="row"
        aria-label="Event filter"
        onSubmit={event => {
          event.preventDefault()
          const fields = new FormData(event.currentTarget)
          const read = (name: keyof Filter): string => String(fields.get(name) ?? '').trim()
          location.hash = hrefOf(['events'], {
            aggregateType: read('aggregateType'),
            aggregateId: read('aggregateId'),
            eventType: read('eventType'),
          })
        }}
      >
        {field('aggregateType', 'Aggregate type')}
        {field('aggregateId', 'Aggregate id')}
        {field('eventType', 'Event type')}
        <button type="submit">Filter</button>
        <button type="button" aria-pressed={isPaused} onClick={() => setPaused(!isPaused)}>
          Pause
        </button>
      </form>
      {error !== null && <Failure error={error} />}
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
        {shown.length === 0 ? (
          <p class="dim">None yet. New events appear here.</p>
        ) : (
          <ol class="events" ref={list}>
            {shown.map(event => (
              <EventItem key={event.id} event={event} />
            ))}
          </ol>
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

/** Streams recent events, followed by new ones. */
export function useLiveEvents({ aggregateType, aggregateId, eventType }: Filter): {
  readonly events: readonly EventEnvelope[]
  readonly error: CallError | null
} {
  const [events, setEvents] = useState<readonly EventEnvelope[]>([])
  const [error, setError] = useState<CallError | null>(null)
  useEffect(() => {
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
    const wanted = { aggregateType, aggregateId, eventType }
    const filter = Object.entries(wanted).filter(([, value]) => value !== '')
    const follow = async (): Promise<void> => {
      while (!signal.aborted) {
        try {
          const from = await findStart(filter.length > 0 ? entriesBeforeFiltered : entriesBefore, signal)
          const response = await send(`v1/events?${new URLSearchParams([['from', from], ...filter])}`, {
            signal,
          })
          setError(null)
          for await (const { event, data } of readServerSentEvents(readChunks(response))) {
            if (event !== 'message') continue
            // Timers rarely fire in a hidden tab.
            if (unread.push(data) > 2 * readMax) unread.splice(0, readMax)
            drawing ??= setTimeout(draw, drawMs)
          }
        } catch (failure) {
          if (signal.aborted) return
          setError(
            failure instanceof CallError ? failure : new CallError(null, 'the event stream was interrupted'),
          )
          if (failure instanceof CallError && failure.code === 'INVALID_ARGUMENT') return
        }
        await new Promise(resolve => setTimeout(resolve, reopenMs))
      }
    }
    setEvents([])
    void follow()
    return () => {
      stop.abort()
      clearTimeout(drawing)
    }
  }, [aggregateType, aggregateId, eventType])
  return { events, error }
}

/** Returns a position token about `entries` before the heads of the partitions. */
async function findStart(entries: number, signal: AbortSignal): Promise<string> {
  const { token } = await call<{ readonly token: string }>('v1/heads', { signal })
  const heads = parseToken(token)
  const back = Math.ceil(entries / Math.max(1, heads.size))
  return packToken(new Map([...heads].map(([id, index]) => [id, Math.max(0, index - back)])))
}
