// The view of one aggregate: its state, events, recent refusals and placement, and a form for commands.
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { LoadedAggregate } from '../api/node-api.ts'
import type { Explanation } from '../api/status/explanation.ts'
import type { SystemStats } from '../api/status/inspection.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { CallError, call, send, usePolled } from './calls.ts'
import { type ApiDocument, type CommandFields, readCommands } from './command-fields.ts'
import { CommandForm } from './command-form.tsx'
import { Failure, Section, Time } from './elements.tsx'
import { EventItem, useLiveEvents } from './events.tsx'
import { formatCount, formatNumber } from './format.ts'
import { type May, useMay } from './rights.ts'
import { hrefOf, hrefOfAggregate, hrefOfStory } from './routes.ts'
import { StateSection } from './state.tsx'

const pollMs = 3000
const eventsShown = 20
/** The number of recent events in the overview. */
const eventsLast = 8
/** The maximum number of events loaded per request. */
const eventsAtOnce = 100

export function AggregatesView(props: {
  readonly aggregate: AggregateKey | null
  /** Shows the state after this event, or the current state if null. */
  readonly event: number | null
}): JSX.Element {
  const { aggregate, event } = props
  const { types, commands, numbers } = useTypes()
  return (
    <main class="single">
      <h1 class="unseen">Aggregates</h1>
      <form
        class="row"
        aria-label="Find an aggregate"
        // A new key resets the form to the aggregate in the URL.
        key={aggregate === null ? '' : hrefOfAggregate(aggregate)}
        onSubmit={event => {
          event.preventDefault()
          const fields = new FormData(event.currentTarget)
          const read = (name: string): string => String(fields.get(name) ?? '').trim()
          location.hash = hrefOfAggregate({ type: read('type'), id: read('id') })
        }}
      >
        <label>
          Type
          <input
            name="type"
            list="types"
            required
            defaultValue={aggregate?.type ?? (types.length === 1 ? types[0] : '')}
            autocomplete="off"
            autocapitalize="none"
            spellcheck={false}
          />
        </label>
        <datalist id="types">
          {types.map(type => (
            <option key={type} value={type} />
          ))}
        </datalist>
        <label>
          Id
          <input
            name="id"
            required
            defaultValue={aggregate?.id ?? ''}
            autocomplete="off"
            autocapitalize="none"
            spellcheck={false}
          />
        </label>
        <button type="submit" class="primary">
          Find
        </button>
      </form>
      {aggregate === null ? (
        <Types numbers={numbers} />
      ) : (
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

type Numbers = SystemStats['store']['aggregates']

/** Shows the aggregate types and the latest events. */
function Types({ numbers }: { readonly numbers: Numbers }): JSX.Element {
  const { events } = useLiveEvents({ aggregateType: '', aggregateId: '', eventType: '' })
  return (
    <>
      <Section id="numbers" title="Types" about="in the partitions on this node">
        {numbers.length === 0 ? (
          <p class="dim">There are no events yet.</p>
        ) : (
          <table aria-labelledby="numbers">
            <thead>
              <tr>
                <th scope="col">Type</th>
                <th scope="col" class="number">
                  Aggregates
                </th>
                <th scope="col" class="number">
                  Events
                </th>
              </tr>
            </thead>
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
        )}
      </Section>
      <Section id="changed" title="Recent events">
        <ol class="events">
          {events.slice(0, eventsLast).map(event => (
            <EventItem key={event.id} event={event} />
          ))}
        </ol>
      </Section>
    </>
  )
}

/** The types that have events, or commands with a schema. */
function useTypes(): {
  readonly types: readonly string[]
  readonly commands: ReadonlyMap<string, readonly CommandFields[]>
  readonly numbers: Numbers
} {
  const [known, setKnown] = useState({
    types: [] as readonly string[],
    commands: readCommands(noDocument),
    numbers: [] as Numbers,
  })
  useEffect(() => {
    const stop = new AbortController()
    const { signal } = stop
    const read = async (): Promise<void> => {
      const [stats, document] = await Promise.all([
        call<SystemStats>('v1/stats', { signal }),
        call<ApiDocument>('openapi.json', { signal }),
      ])
      const commands = readCommands(document)
      const types = new Set([...commands.keys(), ...stats.store.aggregates.map(({ type }) => type)])
      setKnown({ types: [...types].sort(), commands, numbers: stats.store.aggregates })
    }
    // Ignore errors: the user can still enter a type, and the header reports an unresponsive node.
    read().catch(() => {})
    return () => stop.abort()
  }, [])
  return known
}

const noDocument: ApiDocument = { paths: {}, components: { schemas: {} } }

interface Found {
  /** Null if the aggregate has no events. */
  readonly loaded: LoadedAggregate | null
  /** Null if the token lacks permission. */
  readonly explanation: Explanation | null
}

function Aggregate(props: {
  readonly aggregate: AggregateKey
  readonly event: number | null
  readonly commands: readonly CommandFields[]
}): JSX.Element {
  const { aggregate, event, commands } = props
  const { type, id } = aggregate
  const may = useMay()
  const { answer, error, refresh } = usePolled<Found>(hrefOfAggregate(aggregate), pollMs, signal =>
    findAggregate(aggregate, { signal, may }),
  )
  const sequence = answer?.loaded?.sequence ?? 0
  const history = useHistory(aggregate, may('events') ? sequence : 0)
  if (answer === null) return error === null ? <p class="dim">Loading …</p> : <Failure error={error} />
  const { loaded, explanation } = answer
  return (
    <>
      {error !== null && <Failure error={error} />}
      <Section
        id="found"
        title={`${type}/${id}`}
        about={loaded === null ? 'has no events' : formatCount(sequence, 'event')}
      >
        {loaded !== null && may('events') && (
          <p>
            <a href={hrefOfStory(`${type}/${id}`)}>Story</a>: causes, effects and pending timers
          </p>
        )}
        {explanation !== null && <Refusals explanation={explanation} />}
      </Section>
      <div class="columns">
        {loaded === null ? (
          <Section id="state" title="State">
            <p class="dim">The aggregate has no state until its first event.</p>
          </Section>
        ) : (
          <StateSection loaded={loaded} at={event} />
        )}
        {may('execute') && (
          <Section id="send" title="Send a command">
            <CommandForm key={commands.length} aggregate={aggregate} commands={commands} onDone={refresh} />
          </Section>
        )}
      </div>
      {loaded !== null && may('events') && (
        <Section id="history" title="Events" about="newest first">
          {history.error !== null && <Failure error={history.error} />}
          <ol class="events">
            {history.events.map(event => (
              <EventItem key={event.id} event={event} isOfAggregate />
            ))}
          </ol>
          {(history.events.at(-1)?.sequence ?? 1) > 1 && (
            <button type="button" onClick={history.showOlder}>
              Show older events
            </button>
          )}
        </Section>
      )}
      {explanation !== null && <Whereabouts explanation={explanation} />}
    </>
  )
}

async function findAggregate(
  { type, id }: AggregateKey,
  { signal, may }: { readonly signal: AbortSignal; readonly may: May },
): Promise<Found> {
  const path = `${encodeURIComponent(type)}/${encodeURIComponent(id)}`
  const explaining = may('status') ? call<Explanation>(`v1/explain/${path}`, { signal }) : null
  // Avoid an unhandled rejection if the other call fails first.
  explaining?.catch(() => {})
  const loaded = await call<LoadedAggregate>(`v1/aggregates/${path}`, { signal }).catch((error: unknown) => {
    if (error instanceof CallError && error.code === 'ENTITY_NOT_FOUND') return null
    throw error
  })
  return { loaded, explanation: await explaining }
}

/** Loads the history, newest first. It fetches only new events, and older ones on request. */
function useHistory(
  aggregate: AggregateKey,
  sequence: number,
): {
  readonly events: readonly EventEnvelope[]
  readonly error: CallError | null
  readonly showOlder: () => void
} {
  const [events, setEvents] = useState<readonly EventEnvelope[]>([])
  const [error, setError] = useState<CallError | null>(null)
  const read = (from: number, through: number): void => {
    if (through < from) return
    readEvents(aggregate, { from, limit: through - from + 1 }).then(
      found => {
        setError(null)
        // Deduplicate, because two reads may have overlapped.
        setEvents(known =>
          [...new Map([...known, ...found].map(event => [event.sequence, event])).values()].toSorted(
            (a, b) => b.sequence - a.sequence,
          ),
        )
      },
      (failure: unknown) =>
        setError(failure instanceof CallError ? failure : new CallError(null, String(failure))),
    )
  }
  const newest = events[0]?.sequence ?? Math.max(0, sequence - eventsShown)
  useEffect(() => read(Math.max(newest, sequence - eventsAtOnce) + 1, sequence), [sequence])
  const oldest = events.at(-1)?.sequence ?? 1
  return { events, error, showOlder: () => read(Math.max(1, oldest - eventsAtOnce), oldest - 1) }
}

async function readEvents(
  { type, id }: AggregateKey,
  { from, limit }: { readonly from: number; readonly limit: number },
): Promise<readonly EventEnvelope[]> {
  const path = `${encodeURIComponent(type)}/${encodeURIComponent(id)}`
  const response = await send(`v1/aggregates/${path}/events?from=${from}&limit=${limit}`)
  const lines = (await response.text()).split('\n').filter(line => line !== '')
  return lines.map(line => JSON.parse(line) as EventEnvelope)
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
            <thead>
              <tr>
                <th scope="col">Replica</th>
                <th scope="col">Role</th>
                <th scope="col" class="number">
                  Lag (entries)
                </th>
              </tr>
            </thead>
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
              <thead>
                <tr>
                  <th scope="col">Query</th>
                  <th scope="col">Node</th>
                  <th scope="col" class="number">
                    Lag (entries)
                  </th>
                </tr>
              </thead>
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
