// Shows the failures of all readers on all nodes: the error, the event, what it blocks, and buttons to retry, park or
// drop it.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Failure, FailureOutcome, FailureSelection, FailuresOf } from '../api/readers/failures-api.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { type EventLocator, parseEventId } from '../core/events/record.ts'
import { CallError, call, readEvents } from './calls.ts'
import { AggregateLink, confirm, Time, Failure as Trouble, useDoing } from './elements.tsx'
import { formatCount, formatJson } from './format.ts'
import { useKindOf } from './reader-kinds.ts'
import { useMay } from './rights.ts'
import { hrefOf, hrefOfStory } from './routes.ts'
import { isRoutineFailure } from './routine-retries.ts'
import { describeBlocked } from './words.ts'

/** Thousands of entries may have to be handled. */
const handleMsMax = 60_000
/** Further failures are shown on request. */
const shownMax = 3

type Action = 'retry' | 'park' | 'drop'

/** Held and retrying entries need no action, because they proceed automatically. */
const canBeChosen = ({ state }: Failure): boolean =>
  state === 'failing' || state === 'failed' || state === 'refused'

export function OwnerFailures(props: {
  readonly owner: FailuresOf
  /** Shows all failures at once. */
  readonly isAlone: boolean
  readonly onDone: () => void
}): JSX.Element {
  const { owner, isAlone, onDone } = props
  const { kind, name, total, failures } = owner
  const [isWhole, setWhole] = useState(isAlone)
  const doing = useDoing()
  const may = useMay()
  const kindOf = useKindOf()
  const id = `${kindOf(kind, name)} ${name}`
  const shown = isWhole ? failures : failures.slice(0, shownMax)
  const handle = (action: Action, one: Failure | null): void => {
    const chosen: FailureSelection = one === null ? { kind, name, all: true } : { kind, name, of: one.entry }
    void doing.run(async () => {
      if (action === 'drop') {
        const all = kind === 'process' ? 'parked events and refused commands' : 'parked events'
        const single = one?.state === 'refused' ? 'refused command' : 'event'
        const what = one === null ? `The ${all} of ${id}` : `${one.what} of ${one.aggregate.id}`
        const isSure = await confirm({
          title: one === null ? `Drop all ${all}?` : `Drop this ${single}?`,
          text: `${what} will never be handled on any node. This cannot be undone.`,
          action: 'Drop',
        })
        if (!isSure) return ''
      }
      try {
        const outcome = await call<FailureOutcome>(`v1/failures/${action}`, {
          method: 'POST',
          json: JSON.stringify(chosen),
          timeoutMs: handleMsMax,
        })
        return describeOutcome(action, outcome)
      } finally {
        onDone()
      }
    })
  }
  const button = (action: Action, one: Failure | null, label: string): JSX.Element => (
    <button
      type="button"
      aria-disabled={doing.isBusy}
      aria-label={`${label}: ${one === null ? id : `${one.what} of ${one.aggregate.type}/${one.aggregate.id}`}`}
      onClick={() => handle(action, one)}
    >
      {label}
    </button>
  )
  return (
    <section class="failures" aria-label={id}>
      <h3>
        <a href={hrefOf(['processing', kind, name])}>{id}</a>{' '}
        <span class="dim">
          {formatCount(total, 'failure')}
          {shown.length < total && `, of which ${shown.length} are shown`}
        </span>
      </h3>
      {doing.said}
      <ol class="list">
        {shown.map(one => (
          <li key={`${one.state === 'failing'} ${one.entry}`}>
            <div class="what">
              <strong>{one.what}</strong> <AggregateLink aggregate={one.aggregate} />
              <span class="dim">
                {' '}
                <Time time={one.time} />
                {one.nodes.length > 0 && `, on ${one.nodes.join(', ')}`}
                {one.state === 'failing' && `, tried ${formatCount(one.attempts ?? 1, 'time')}`}
              </span>
              <p class={canBeChosen(one) && !isRoutineFailure(one) ? 'bad' : 'dim'}>
                {one.state === 'held' ? 'waits behind an earlier entry of its aggregate' : one.message}
              </p>
              {describeBlocked(one) !== null && <p>{describeBlocked(one)}</p>}
              <EventOfFailure failure={one} />
            </div>
            {canBeChosen(one) && may('operate') && (
              <span class="buttons">
                {button('retry', one, 'Retry now')}
                {one.state === 'failing' ? button('park', one, 'Park') : button('drop', one, 'Drop')}
              </span>
            )}
          </li>
        ))}
      </ol>
      <span class="buttons">
        {!isWhole && failures.length > shownMax && (
          <button type="button" onClick={() => setWhole(true)}>
            Show more
          </button>
        )}
        {failures.length > 1 && may('operate') && (
          <>
            {button('retry', null, 'Retry all')}
            {failures.some(({ state }) => state !== 'failing') && button('drop', null, 'Drop all')}
          </>
        )}
      </span>
    </section>
  )
}

/** Describes the outcome of an action. Throws CallError if an entry failed again. */
function describeOutcome(action: Action, { failed, silent }: FailureOutcome): string {
  const [again] = failed
  if (again !== undefined)
    throw new CallError(null, `The retry failed: ${again.message ?? 'no reason was given'}`)
  const missing = silent.length === 0 ? '' : ` ${silent.join(', ')} did not respond.`
  const done = {
    // Most readers retry in the background, so the result is not known yet.
    retry: 'Retry requested. An entry stays in this list until it succeeds.',
    park: 'The event is parked. Events of other aggregates continue.',
    drop: 'Dropped.',
  }
  return `${done[action]}${missing}`
}

/** Loads the event's data when it is expanded. */
function EventOfFailure({ failure }: { readonly failure: Failure }): JSX.Element {
  const { event, stack, aggregate } = failure
  const [found, setFound] = useState<EventEnvelope | CallError | null>(null)
  const may = useMay()
  const load = (isOpen: boolean): void => {
    const parsed = event === null ? null : parseEventId(event)
    if (!isOpen || found !== null || parsed === null || !may('events', aggregate)) return
    loadEvent(parsed).then(setFound, setFound)
  }
  return (
    <details onToggle={({ currentTarget: { open } }) => load(open)}>
      <summary>{event === null ? 'Details' : 'The event'}</summary>
      <div class="opened">
        {found instanceof Error && <Trouble error={found} />}
        {found !== null && !(found instanceof Error) && <pre tabIndex={0}>{formatJson(found.data)}</pre>}
        <p>
          <a href={hrefOfStory(event ?? `${aggregate.type}/${aggregate.id}`)}>Story</a>
        </p>
        {stack !== null && <pre tabIndex={0}>{stack}</pre>}
      </div>
    </details>
  )
}

/** Throws CallError. */
export async function loadEvent({ aggregate, sequence }: EventLocator): Promise<EventEnvelope> {
  const [event] = await readEvents(aggregate, sequence, 1)
  // If the event was removed, the node returns the first one that remains.
  if (event?.sequence === sequence) return event
  throw new CallError('ENTITY_NOT_FOUND', `${aggregate.type}/${aggregate.id} has no event ${sequence}`)
}
