// The view of one aggregate: its state, events, recent refusals and placement, and a form for commands.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { LoadedAggregate } from '../api/node-api.ts'
import type { Explanation } from '../api/status/explanation.ts'
import type { SystemStats } from '../api/status/inspection.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import { type Removed, removedEventType } from '../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { CallError, call, pathOfAggregate, readEvents, usePolled } from './calls.ts'
import { type ApiDocument, type CommandFields, readCommands } from './command-fields.ts'
import { CommandForm } from './command-form.tsx'
import {
  AggregateLink,
  Failure,
  NameInput,
  onSubmitted,
  RouteForm,
  Section,
  TableHead,
  Time,
} from './elements.tsx'
import { EventItem, useLiveEvents } from './events.tsx'
import { formatCount, formatNumber } from './format.ts'
import { type May, useMay } from './rights.ts'
import { hrefOf, hrefOfAggregate, hrefOfStory } from './routes.ts'
import { StateSection } from './state.tsx'

const pollMs = 3000
const typesPollMs = 15_000
const eventsShown = 20
/** The number of recent events in the overview. */
const eventsLast = 8
/** The number of events by which the list grows, on request or as new ones arrive. */
const eventsAtOnce = 100

export function AggregatesView(props: {
  readonly aggregate: AggregateKey | null
  /** Shows the state after this event, or the current state if null. */
  readonly event: number | null
}): JSX.Element {
  const { aggregate, event } = props
  const may = useMay()
  const document = usePolled<ApiDocument>('openapi.json', typesPollMs)
  const stats = usePolled<SystemStats>(may('status') && aggregate === null ? 'v1/stats' : null, typesPollMs)
  const commands = document.answer && readCommands(document.answer)
  const numbers = stats.answer?.store.aggregates ?? []
  const types = [...new Set([...(commands?.keys() ?? []), ...numbers.map(({ type }) => type)])]
    .filter(type => may('load', { type }) || may('execute', { type }))
    .sort()
  return (
    <main class="single">
      <h1 class="unseen">Aggregates</h1>
      <RouteForm
        class="row"
        label="Find an aggregate"
        // A new key resets the form to the aggregate in the URL.
        key={aggregate === null ? '' : hrefOfAggregate(aggregate)}
        onSubmit={onSubmitted(read =>
          location.assign(hrefOfAggregate({ type: read('type').trim(), id: read('id') })),
        )}
      >
        <NameInput
          label="Type"
          name="type"
          list="types"
          required
          defaultValue={aggregate?.type ?? (types.length === 1 ? types.join() : '')}
        />
        <datalist id="types">
          {types.map(type => (
            <option key={type} value={type} />
          ))}
        </datalist>
        <NameInput label="Id" name="id" required defaultValue={aggregate?.id ?? ''} />
        <button type="submit" class="primary">
          Find
        </button>
      </RouteForm>
      <Failure error={document.error ?? stats.error} />
      {numbers.length > 0 && <Types numbers={numbers} />}
      {aggregate === null && may('events') && <RecentEvents />}
      {aggregate !== null && commands !== null && (
        <Aggregate
          key={hrefOfAggregate(aggregate)}
          aggregate={aggregate}
          event={event}
          commands={commands.get(aggregate.type) ?? []}
        />
      )}
    </main>
  )
}

function Types({ numbers }: { readonly numbers: SystemStats['store']['aggregates'] }): JSX.Element {
  return (
    <Section id="numbers" title="Types" about="in the partitions on this node">
      <table aria-labelledby="numbers">
        <TableHead texts={['Type']} numbers={['Aggregates', 'Events']} />
        <tbody>
          {numbers.map(({ type, aggregates, events }) => (
            <tr key={type}>
              <th scope="row">
                <a href={hrefOf(['events'], { aggregateType: type })}>{type}</a>
              </th>
              <td class="number">{formatNumber(aggregates)}</td>
              <td class="number">{formatNumber(events)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Section>
  )
}

function RecentEvents(): JSX.Element {
  const { events, error, isWhole } = useLiveEvents({ aggregateType: '', aggregateId: '', eventType: '' })
  return (
    <Section id="changed" title="Recent events">
      <Failure error={error} />
      {events?.length === 0 && <p class="dim">{isWhole ? 'None yet' : 'None recently'}.</p>}
      <ol class="events">
        {events?.slice(0, eventsLast).map(event => (
          <EventItem key={event.id} event={event} />
        ))}
      </ol>
    </Section>
  )
}

interface Found {
  /** Null if the aggregate has no events or is quarantined, or the token lacks permission. */
  readonly loaded: LoadedAggregate | null
  /** The refusal to load a quarantined aggregate. */
  readonly quarantine: CallError | null
  /** Null if the token lacks permission. */
  readonly explanation: Explanation | null
  /** The newest events, or those around the cause of a quarantine. They have no gap, and the newest is first. */
  readonly events: readonly EventEnvelope[]
}

function Aggregate(props: {
  readonly aggregate: AggregateKey
  readonly event: number | null
  readonly commands: readonly CommandFields[]
}): JSX.Element {
  const { aggregate, event, commands } = props
  const { type, id } = aggregate
  const may = useMay()
  const [wanted, setWanted] = useState(eventsShown)
  const { answer, error, refresh } = usePolled(
    hrefOfAggregate(aggregate),
    pollMs,
    (signal): Promise<Found> =>
      findAggregate(aggregate, { signal, may, wanted, known: answer?.events ?? [] }),
  )
  const showMore = (): void => {
    setWanted((answer?.events.length ?? 0) + eventsAtOnce)
    refresh()
  }
  if (answer === null) return error === null ? <p class="dim">Loading …</p> : <Failure error={error} />
  const { loaded, quarantine, events } = answer
  if (quarantine !== null)
    return <Quarantined {...{ aggregate, error, wanted, showMore }} found={{ ...answer, quarantine }} />
  // An old explanation could name a dead node as the leader.
  const explanation = error === null ? answer.explanation : null
  const oldest = events.at(-1)
  const removal = events[0]?.type === removedEventType ? (events[0].data as Removed) : null
  const allowed = commands.filter(({ name }) => may('execute', { type, id, command: name }))
  const maySend = commands.length === 0 ? may('execute', aggregate) : allowed.length > 0
  const count = loaded === null ? 'has no events' : formatCount(loaded.sequence, 'event')
  return (
    <>
      <Failure error={error} />
      <Section id="found" title={`${type}/${id}`} about={may('load', aggregate) ? count : undefined}>
        {events.length > 0 && (
          <p>
            <a href={hrefOfStory(`${type}/${id}`)}>Story</a>: causes, effects, and what it is waiting for
          </p>
        )}
        {loaded === null && ![id, ''].includes(id.trim()) && (
          <p>
            This id begins or ends with a space. Did you mean{' '}
            <AggregateLink aggregate={{ type, id: id.trim() }} />?
          </p>
        )}
        {explanation !== null && <Refusals explanation={explanation} />}
      </Section>
      {removal !== null && removal.reason !== 'carried' ? (
        <p class="failure">
          This aggregate {removal.reason === 'ended' ? 'has ended' : 'was deleted'}, and accepts no commands.
        </p>
      ) : (
        <div class="columns">
          {loaded === null ? (
            <Section id="state" title="State">
              <p class="dim">
                {may('load', aggregate)
                  ? 'The aggregate has no state until its first event.'
                  : 'This token may not load it.'}
              </p>
            </Section>
          ) : (
            <StateSection loaded={loaded} at={event} />
          )}
          {maySend && (
            <Section id="send" title="Send a command">
              <CommandForm aggregate={aggregate} commands={allowed} onDone={refresh} />
            </Section>
          )}
        </div>
      )}
      {oldest !== undefined && (
        <Section id="history" title="Events" about="newest first">
          <ol class="events">
            {events.map(event => (
              <EventItem key={event.id} event={event} isOfAggregate />
            ))}
          </ol>
          {oldest.sequence > 1 && oldest.type !== removedEventType && (
            <button type="button" onClick={showMore}>
              Show older events
            </button>
          )}
        </Section>
      )}
      {explanation !== null && <Whereabouts explanation={explanation} />}
    </>
  )
}

/** A quarantined aggregate has no state, and accepts no commands. */
function Quarantined(props: {
  readonly aggregate: AggregateKey
  readonly found: Found & { readonly quarantine: CallError }
  readonly error: CallError | null
  readonly wanted: number
  readonly showMore: () => void
}): JSX.Element {
  const { aggregate, found, error, wanted } = props
  const { quarantine, events, explanation } = found
  const cause = causeOf(quarantine)
  const oldest = events.at(-1)
  const hasOlder = oldest !== undefined && oldest.sequence > 1 && oldest.type !== removedEventType
  const mayHaveNewer = (events[0]?.sequence ?? 0) >= cause + wanted
  return (
    <>
      <Failure error={error} />
      <Section id="found" title={`${aggregate.type}/${aggregate.id}`} about="quarantined">
        <Failure error={quarantine} />
      </Section>
      {events.length > 0 && (
        <Section id="history" title="Events" about={`around event ${cause}, newest first`}>
          <ol class="events">
            {events.map(event => (
              <EventItem key={event.id} event={event} isOfAggregate isFailing={event.sequence === cause} />
            ))}
          </ol>
          {(hasOlder || mayHaveNewer) && (
            <button type="button" onClick={props.showMore}>
              Show more events
            </button>
          )}
        </Section>
      )}
      {explanation !== null && error === null && <Whereabouts explanation={explanation} />}
    </>
  )
}

/** Returns the sequence of the event that has quarantined the aggregate. */
const causeOf = (quarantine: CallError): number =>
  (quarantine.details as { readonly sequence: number }).sequence

interface History {
  /** The number of events that the user has asked for. */
  readonly wanted: number
  readonly known: Found['events']
}

async function findAggregate(
  aggregate: AggregateKey,
  { signal, may, ...history }: History & { readonly signal: AbortSignal; readonly may: May },
): Promise<Found> {
  const path = pathOfAggregate(aggregate)
  const toResult = (error: unknown): CallError | null => {
    if (error instanceof CallError && error.code === 'AGGREGATE_QUARANTINED') return error
    if (error instanceof CallError && error.code === 'ENTITY_NOT_FOUND') return null
    throw error
  }
  const [loaded, explanation] = await Promise.all([
    may('load', aggregate)
      ? call<LoadedAggregate>(`v1/aggregates/${path}`, { signal }).catch(toResult)
      : null,
    may('status') ? call<Explanation>(`v1/explain/${path}`, { signal }) : null,
  ])
  const mayRead = may('events', aggregate)
  if (loaded instanceof CallError) {
    const events = mayRead ? await readAround(aggregate, causeOf(loaded), history.wanted) : []
    return { loaded: null, quarantine: loaded, explanation, events }
  }
  const events = loaded !== null && mayRead ? await readHistory(loaded, history) : []
  return { loaded, quarantine: null, explanation, events }
}

/** Reads one event, and up to `count` on each side of it. */
async function readAround(
  aggregate: AggregateKey,
  sequence: number,
  count: number,
): Promise<Found['events']> {
  const from = Math.max(1, sequence - count)
  return (await readEvents(aggregate, from, sequence + count - from + 1)).toReversed()
}

/** Reads the whole list in one request, so that it has no gap. A known event stays while it is among the newest. */
async function readHistory(
  { aggregate, sequence }: LoadedAggregate,
  { wanted, known }: History,
): Promise<Found['events']> {
  const count = Math.max(wanted, sequence - (known.at(-1)?.sequence ?? sequence) + 1)
  const limit = Math.min(count, wanted + eventsAtOnce, sequence)
  if (known[0]?.sequence === sequence && known.length >= limit) return known
  return (await readEvents(aggregate, sequence - limit + 1, limit)).toReversed()
}

function Refusals({
  explanation: { refusals, quarantined, leader },
}: {
  readonly explanation: Explanation
}): JSX.Element {
  if (quarantined !== null)
    return (
      <p class="failure">
        This aggregate is quarantined, and accepts no commands. Event {quarantined.sequence},{' '}
        {quarantined.eventType}: {quarantined.reason}
      </p>
    )
  if (refusals.length === 0)
    return (
      <p class="dim">
        No command was refused recently{leader === null ? '' : `, according to ${leader.name}`}.
      </p>
    )
  return (
    <>
      <h3 id="refused">Refused commands</h3>
      <ol class="list" aria-labelledby="refused">
        {refusals.map(({ commandId, time, command, code, message }) => (
          <li key={commandId + time}>
            <strong>
              {command}: {message}
            </strong>
            <span class="dim">
              <Time time={time} />, {code}
            </span>
          </li>
        ))}
      </ol>
    </>
  )
}

function Whereabouts({ explanation }: { readonly explanation: Explanation }): JSX.Element {
  const { partition, partitions, leader, replicas, queries, pending, problems, why } = explanation
  return (
    <Section
      id="whereabouts"
      title="Placement"
      about={`partition ${partition} of ${partitions}, ${leader === null ? 'without a leader' : `led by ${leader.name}`}`}
    >
      {problems.map(problem => (
        <p class="failure" key={problem}>
          {problem}
        </p>
      ))}
      <details>
        <summary>Replicas, queries and reasons</summary>
        <div class="opened">
          <table>
            <caption class="unseen">Replicas</caption>
            <TableHead texts={['Replica', 'Role']} numbers={['Lag (entries)']} />
            <tbody>
              {replicas.map(({ peerId, name, isLeader, seat, isReachable, behind }) => (
                <tr key={peerId}>
                  <th scope="row">{name}</th>
                  <td class={isReachable ? '' : 'bad'}>
                    {isLeader ? 'leader' : seat}
                    {!isReachable && ', cannot be reached'}
                  </td>
                  <td class="number">{behind === null ? '?' : formatNumber(behind)}</td>
                </tr>
              ))}
            </tbody>
          </table>
          {queries.length > 0 && (
            <table>
              <caption class="unseen">Queries</caption>
              <TableHead texts={['Query', 'Node']} numbers={['Lag (entries)']} />
              <tbody>
                {queries.map(({ peerId, node, name, state, behind }) => (
                  <tr key={`${peerId} ${name}`}>
                    <th scope="row">{name}</th>
                    <td>
                      {node}
                      {state !== 'running' && `, ${state}`}
                    </td>
                    <td class="number">{formatNumber(behind)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          )}
          <p>
            {pending.commands === 0
              ? 'This partition has no pending commands.'
              : `This partition has ${formatCount(pending.commands, 'pending command')}.`}
          </p>
          {why.map(sentence => (
            <p class="dim" key={sentence}>
              {sentence}
            </p>
          ))}
        </div>
      </details>
    </Section>
  )
}
