// Asks a query from a schema-derived form or a JSON text box, and shows the live answer as a table. The URL holds
// the question and its parameters, so a shared link gives the current answer.
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { NodeStatus } from '../api/node-api.ts'
import { isGlynError, messageOf } from '../core/errors.ts'
import { tableOf } from '../core/text/format.ts'
import { CallError, call, usePolled } from './calls.ts'
import {
  type ApiDocument,
  type Fields,
  parametersOf,
  queryOfParameters,
  readQuestions,
} from './command-fields.ts'
import { checkJson, FieldInput } from './command-form.tsx'
import { Failure, Section } from './elements.tsx'
import { formatCount, formatJson, formatNumber } from './format.ts'
import { useMay } from './rights.ts'
import { hrefOf, type Route } from './routes.ts'
import { watchAnswer } from './watch.ts'

/** Poll, because saving a query file can add questions. */
const pollMs = 10_000
/** Longer than the node's timeout, whose error is more specific. */
const answerMsMax = 15_000
/** Rendering more rows at once would block the browser. */
const rowsAtOnce = 200

export function QuestionsView(props: {
  readonly route: Route
  /** Null if the token lacks permission. */
  readonly status: NodeStatus | null
}): JSX.Element {
  const {
    path: [query = '', question = ''],
    query: search,
  } = props.route
  const may = useMay()
  const { answer: document, error } = usePolled<ApiDocument>('openapi.json', pollMs)
  const known = document === null ? [] : readQuestions(document)
  const allowed = known.filter(one => may('query', { name: one.query, question: one.question }))
  const chosen = allowed.find(one => one.query === query && one.question === question)
  const byQuery = Map.groupBy(allowed, one => one.query)
  const parameters = chosen === undefined ? null : parametersOf(chosen.fields, search)
  const lag = props.status?.queries.find(({ name }) => name === query)?.lag ?? 0
  const [round, setRound] = useState(0)
  const ask = (form: FormData): void => {
    const typed = (name: string): string => form.get(name)?.toString() ?? ''
    const wanted = queryOfParameters(chosen?.fields ?? null, name => typed(`field ${name}`), typed('data'))
    const address = hrefOf(['questions', query, question], wanted)
    if (location.hash === address) setRound(round + 1)
    else location.hash = address
  }
  return (
    <main class="single">
      <h1 class="unseen">Questions</h1>
      {error !== null && document === null && <Failure error={error} />}
      {document !== null && allowed.length === 0 && (
        <p class="dim">No query has questions yet. Define them under "answer" in a file in config/queries.</p>
      )}
      {allowed.length > 0 && (
        <div class="command">
          <label>
            Question
            <select
              value={chosen === undefined ? '' : `${query} ${question}`}
              onChange={({ currentTarget: { value } }) => {
                location.hash = hrefOf(['questions', ...value.split(/ (.*)/s, 2)])
              }}
            >
              <option value="" disabled>
                Choose one
              </option>
              {[...byQuery].map(([name, questions]) => (
                <optgroup key={name} label={name}>
                  {questions.map(one => (
                    <option key={one.question} value={`${name} ${one.question}`}>
                      {name} {one.question}
                    </option>
                  ))}
                </optgroup>
              ))}
            </select>
          </label>
          {chosen !== undefined && (
            <Form key={`${query} ${question} ${search}`} fields={chosen.fields} search={search} onAsk={ask} />
          )}
        </div>
      )}
      {query === '' && (
        <ul class="list">
          {[...byQuery].map(([name, questions]) => (
            <li key={name}>
              <h2>{name}</h2>
              <span class="what buttons">
                {questions.map(one => (
                  <a key={one.question} href={hrefOf(['questions', name, one.question])}>
                    {one.question}
                  </a>
                ))}
              </span>
            </li>
          ))}
        </ul>
      )}
      {document !== null && query !== '' && chosen === undefined && (
        <p class="failure">
          The query {query} has no question {question}, or this token may not ask it.
        </p>
      )}
      {parameters !== null && (
        <Answer
          key={`${query} ${question} ${parameters} ${round}`}
          {...{ query, question, parameters, lag }}
        />
      )}
    </main>
  )
}

function Form(props: {
  readonly fields: Fields
  readonly search: URLSearchParams
  readonly onAsk: (form: FormData) => void
}): JSX.Element {
  const { fields, search, onAsk } = props
  const [error, setError] = useState<CallError | null>(null)
  return (
    <form
      class="command"
      aria-label="Ask"
      onSubmit={event => {
        event.preventDefault()
        const form = new FormData(event.currentTarget)
        try {
          if (fields === null) checkJson(form.get('data')?.toString() ?? '')
          setError(null)
          onAsk(form)
        } catch (failure) {
          if (!(failure instanceof CallError)) throw failure
          setError(failure)
        }
      }}
    >
      {fields === null ? (
        <label>
          Parameters, as JSON
          <textarea
            name="data"
            rows={3}
            spellcheck={false}
            defaultValue={parametersOf(fields, search) ?? '{}'}
          />
        </label>
      ) : (
        fields.map(field => (
          <FieldInput
            key={field.name}
            field={field}
            id={`field-${field.name}`}
            value={search.get(field.name) ?? ''}
          />
        ))
      )}
      <button type="submit" class="primary">
        Ask
      </button>
      {error !== null && <Failure error={error} />}
    </form>
  )
}

function Answer(props: {
  readonly query: string
  readonly question: string
  readonly parameters: string
  /** Entries that the query has not seen yet. */
  readonly lag: number
}): JSX.Element {
  const { query, question, parameters, lag } = props
  const [found, setFound] = useState<{ readonly answer: unknown } | CallError | null>(null)
  const [isLive, setLive] = useState(true)
  const [isConnected, setConnected] = useState(false)
  const [error, setError] = useState<CallError | null>(null)
  useEffect(() => {
    if (!isLive) return
    const stop = new AbortController()
    const { signal } = stop
    const follow = async (): Promise<void> => {
      const onConnection = (isUp: boolean): void => setConnected(isUp && !signal.aborted)
      const watched = { query, question, parameters: JSON.parse(parameters), signal, onConnection }
      for await (const { answer, isChanged } of watchAnswer(watched)) if (isChanged) setFound({ answer })
    }
    // An answer that cannot be watched, such as a very large one, may still be asked for once.
    const askOnce = async (failure: unknown): Promise<void> => {
      const path = `v1/queries/${encodeURIComponent(query)}/${encodeURIComponent(question)}`
      const options = { method: 'POST', json: parameters, signal, timeoutMs: answerMsMax } as const
      setFound({ answer: await call<unknown>(path, options) })
      setError(new CallError(isGlynError(failure) ? failure.code : null, messageOf(failure)))
    }
    setError(null)
    follow()
      .catch(askOnce)
      .catch((failure: unknown) => {
        if (signal.aborted) return
        setFound(failure instanceof CallError ? failure : new CallError(null, String(failure)))
      })
    return () => stop.abort()
  }, [isLive])
  const state = !isLive
    ? 'paused'
    : error !== null
      ? 'not live'
      : isConnected
        ? 'live'
        : 'waiting for the node'
  const table = found === null || found instanceof Error ? null : tableOf(asRows(found.answer))
  const about = [
    ...(table === null ? [] : [formatCount(table.rows.length, 'row')]),
    ...(lag === 0 ? [] : [`${formatCount(lag, 'entry', 'entries')} behind`]),
  ]
  return (
    <Section id="answer" title="Answer" about={about.join(', ')}>
      {found === null && <p class="dim">Loading …</p>}
      {found !== null && !(found instanceof Error) && (
        <p class="buttons">
          <button type="button" onClick={() => setLive(!isLive)}>
            {isLive ? 'Pause' : 'Resume'}
          </button>{' '}
          <span class="dim" role="status">
            This answer is {state}.
          </span>
        </p>
      )}
      {error !== null && <Failure error={error} />}
      {found instanceof Error && <Failure error={found} />}
      {table !== null && <Rows table={table} />}
      {found !== null && !(found instanceof Error) && table === null && (
        <pre tabIndex={0}>{formatJson(found.answer)}</pre>
      )}
    </Section>
  )
}

function Rows({ table }: { readonly table: NonNullable<ReturnType<typeof tableOf>> }): JSX.Element {
  const { columns, rows } = table
  const [shown, setShown] = useState(rowsAtOnce)
  return (
    <>
      <section class="scroll" tabIndex={0} aria-label="Rows of the answer">
        <table aria-labelledby="answer">
          <thead>
            <tr>
              {columns.map(column => (
                <th key={column} scope="col" class={isNumeric(rows[0]?.[column]) ? 'number' : ''}>
                  {column}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(0, shown).map((row, index) => (
              <tr key={index}>
                {columns.map(column => (
                  <td key={column} class={isNumeric(row[column]) ? 'number' : ''}>
                    {cellOf(row[column])}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </section>
      {shown < rows.length && (
        <button type="button" onClick={() => setShown(shown + 5 * rowsAtOnce)}>
          Show more of the {formatNumber(rows.length)}
        </button>
      )}
    </>
  )
}

/** One flat object is one row. */
const asRows = (answer: unknown): unknown => {
  if (typeof answer !== 'object' || answer === null || Array.isArray(answer)) return answer
  const values = Object.values(answer)
  const isFlat = values.length > 0 && values.every(value => typeof value !== 'object' || value === null)
  return isFlat ? [answer] : answer
}

const isNumeric = (value: unknown): boolean => typeof value === 'number'

const cellOf = (value: unknown): string =>
  value === undefined || value === null ? '' : typeof value === 'string' ? value : JSON.stringify(value)
