// Shows an aggregate's current state, or its state after the event in the URL with the changes that the event made.
import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { LoadedAggregate } from '../api/node-api.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { type CallError, call, pathOfAggregate, toCallError } from './calls.ts'
import { type Change, changesBetween } from './changes.ts'
import { Failure, Section, Time } from './elements.tsx'
import { loadEvent } from './failures.tsx'
import { formatCount, formatJson, formatNumber, shorten } from './format.ts'
import { useMay } from './rights.ts'
import { hrefOfAggregate, hrefOfEvent } from './routes.ts'

/** Debounces the slider, so that only its final position is loaded. */
const debounceMs = 150
/** Further changes are shown on request. */
const changesShown = 12
const valueMax = 120

interface Past {
  readonly sequence: number
  /** Null if the token lacks permission. */
  readonly event: EventEnvelope | null
  /** Null for the first event. */
  readonly before: unknown
  readonly after: unknown
}

export function StateSection(props: {
  /** The current state. */
  readonly loaded: LoadedAggregate
  /** The event that the address names. */
  readonly at: number | null
}): JSX.Element {
  const { loaded, at } = props
  const { aggregate, sequence } = loaded
  /** Where the slider is while it moves. */
  const [moved, setMoved] = useState<number | null>(null)
  const past = usePast(aggregate, at)
  const section = useRef<HTMLDivElement>(null)
  useEffect(() => {
    if (moved === null) return
    const timer = setTimeout(() => {
      // Slider steps do not add entries to the browser history.
      history.replaceState(null, '', hrefOfAggregate(aggregate, moved))
      dispatchEvent(new Event('hashchange'))
      setMoved(null)
    }, debounceMs)
    return () => clearTimeout(timer)
  }, [moved])
  useEffect(() => {
    if (at !== null) section.current?.scrollIntoView({ block: 'nearest' })
  }, [at])
  const chosen = Math.min(moved ?? at ?? sequence, sequence)
  const step = (by: number, label: string): JSX.Element => (
    <button
      type="button"
      aria-disabled={chosen + by < 1 || chosen + by > sequence}
      aria-label={label}
      onClick={() => setMoved(chosen + by)}
    >
      {by < 0 ? '‹' : '›'}
    </button>
  )
  const shown = at === null ? null : past.found
  return (
    <div ref={section}>
      <Section
        id="state"
        title="State"
        about={
          shown === null
            ? `now, after event ${formatNumber(sequence)}`
            : `as it was after event ${shown.sequence}`
        }
      >
        {sequence > 1 && (
          <div class="slider">
            {step(-1, 'Previous event')}
            <input
              type="range"
              aria-label="After event"
              aria-valuetext={`event ${chosen} of ${sequence}`}
              min={1}
              max={sequence}
              value={chosen}
              onInput={event => setMoved(event.currentTarget.valueAsNumber)}
            />
            {step(1, 'Next event')}
            <span>
              {formatNumber(chosen)} of {formatNumber(sequence)}
            </span>
            {at !== null && <a href={hrefOfAggregate(aggregate)}>Now</a>}
          </div>
        )}
        {at !== null && past.error !== null && <Failure error={past.error} />}
        {shown !== null && <WhatChanged past={shown} />}
        <pre tabIndex={0}>{formatJson(shown === null ? loaded.state : shown.after)}</pre>
      </Section>
    </div>
  )
}

function WhatChanged({ past }: { readonly past: Past }): JSX.Element {
  const { event, sequence, before, after } = past
  const [isWhole, setWhole] = useState(false)
  const changes = changesBetween(before ?? {}, after)
  const shown = isWhole ? changes : changes.slice(0, changesShown)
  return (
    <div class="changed">
      <p role="status">
        {event === null ? (
          `Event ${sequence}`
        ) : (
          <>
            <a href={hrefOfEvent(event.id)}>{event.type}</a>, <Time time={event.time} />,
          </>
        )}{' '}
        {changes.length === 0
          ? 'changed nothing.'
          : sequence === 1
            ? 'set the initial state:'
            : `changed ${formatCount(changes.length, 'value')}:`}
      </p>
      {changes.length > 0 && (
        <table aria-label="What the event changed">
          <tbody>
            {shown.map(change => (
              <ChangeRow key={change.path} change={change} isFirst={sequence === 1} />
            ))}
          </tbody>
        </table>
      )}
      {shown.length < changes.length && (
        <button type="button" onClick={() => setWhole(true)}>
          Show all {formatNumber(changes.length)}
        </button>
      )}
    </div>
  )
}

function ChangeRow(props: { readonly change: Change; readonly isFirst: boolean }): JSX.Element {
  const { path, before, after } = props.change
  const value = (of: unknown): string => shorten(JSON.stringify(of) ?? '', valueMax)
  return (
    <tr>
      <th scope="row">{path === '' ? 'whole state' : path}</th>
      <td>
        {before !== undefined && <del>{value(before)}</del>}{' '}
        {after === undefined ? <span class="dim">removed</span> : <ins>{value(after)}</ins>}
      </td>
    </tr>
  )
}

/** Loads the states before and after the event `at`. */
function usePast(
  aggregate: AggregateKey,
  at: number | null,
): { readonly found: Past | null; readonly error: CallError | null } {
  const may = useMay()
  const [found, setFound] = useState<Past | null>(null)
  const [error, setError] = useState<CallError | null>(null)
  useEffect(() => {
    if (at === null) return
    const stop = new AbortController()
    const { signal } = stop
    const path = `v1/aggregates/${pathOfAggregate(aggregate)}`
    const stateAt = async (sequence: number): Promise<unknown> => {
      // Reuse the known states, so that one slider step loads only one more.
      if (found?.sequence === sequence) return found.after
      if (found?.sequence === sequence + 1) return found.before
      return sequence === 0 ? null : (await call<LoadedAggregate>(`${path}?at=${sequence}`, { signal })).state
    }
    const read = async (): Promise<Past> => {
      const event = may('events', aggregate) ? loadEvent({ aggregate, sequence: at }) : null
      const [before, after] = await Promise.all([stateAt(at - 1), stateAt(at), event])
      return { sequence: at, event: await event, before, after }
    }
    read().then(
      past => {
        if (signal.aborted) return
        setError(null)
        setFound(past)
      },
      (failure: unknown) => {
        if (signal.aborted) return
        setFound(null)
        setError(toCallError(failure))
      },
    )
    return () => stop.abort()
  }, [at])
  return { found, error }
}
