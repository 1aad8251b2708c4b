// Asks a query from a schema-derived form or a JSON text box, and shows the live answer as a table. The URL holds
// the question and its parameters, so a shared link gives the current answer.
import type { JSX, TargetedSubmitEvent } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { NodeStatus } from '../api/node-api.ts'
import { hasCode, isGlynError, messageOf } from '../core/errors.ts'
import { tableOf } from '../core/text/format.ts'
import { CallError, call, pause, toCallError, usePolled } from './calls.ts'
import { type ApiDocument, readAsked, readQuestions } from './command-fields.ts'
import { DataInputs, readJson, readValues } from './data-inputs.tsx'
import { Failure, RouteForm, Section, useDoing } from './elements.tsx'
import { formatCount, formatJson, formatNumber } from './format.ts'
import { useMay } from './rights.ts'
import { hrefOf, type Route } from './routes.ts'
import { watchAnswer } from './watch.ts'

/** Poll, because saving a query file can add questions. */
const pollMs = 10_000
const retryMs = 3000
/** Rendering more rows at once would block the browser. */
const rowsAtOnce = 200

export function QuestionsView(props: {
  readonly route: Route
  /** Null if the token lacks permission. */
  readonly status: NodeStatus | null
  readonly isSilent: boolean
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
  const { json: parameters, fields } = readAsked(chosen?.fields ?? null, search)
  const [round, setRound] = useState(0)
  const doing = useDoing()
  const ask = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const form = event.currentTarget
    void doing.run(async () => {
      const values = fields === null ? { parameters: readJson(form) } : readValues(form, fields)
      const isEmpty = Object.values(values).every(text => text === '')
      const address = hrefOf(['questions', query, question], isEmpty ? { parameters: '{}' } : values)
      if (location.hash === address) setRound(round + 1)
      else location.hash = address
      return ''
    })
  }
  return (
    <main class="single">
      <h1 class="unseen">Questions</h1>
      {error !== null && document === null && <Failure error={error} />}
      {document !== null && allowed.length === 0 && (
        <p class="dim">
          No query has questions that this token may ask. Define them under "answer" in a file in
          config/queries.
        </p>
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
            <RouteForm key={`${query} ${question} ${search}`} class="command" label="Ask" onSubmit={ask}>
              <DataInputs label="Parameters" json={parameters} {...{ fields, search }} />
              <button type="submit" class="primary">
                Ask
              </button>
              {doing.said}
            </RouteForm>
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
      {chosen !== undefined && parameters !== null && (
        <Answer
          key={`${query} ${question} ${parameters} ${round}`}
          {...{ query, question, parameters }}
          status={props.status}
          isSilent={props.isSilent}
        />
      )}
    </main>
  )
}

function Answer(props: {
  readonly query: string
  readonly question: string
  readonly parameters: string
  readonly status: NodeStatus | null
  /** The page's polls notice a stuck node sooner than the watch does. */
  readonly isSilent: boolean
}): JSX.Element {
  const { query, question, parameters, status, isSilent } = props
  const [found, setFound] = useState<{ readonly answer: unknown } | null>(null)
  const [isLive, setLive] = useState(true)
  const [isConnected, setConnected] = useState(false)
  const [error, setError] = useState<CallError | null>(null)
  useEffect(() => {
    if (!isLive) return
    const stop = new AbortController()
    const { signal } = stop
    const onConnection = (isUp: boolean): void => setConnected(isUp && !signal.aborted)
    const watch = async (): Promise<void> => {
      for await (const { answer, isChanged } of watchAnswer({
        query,
        question,
        parameters,
        signal,
        onConnection,
      })) {
        if (isChanged) setFound({ answer })
        setError(null)
      }
    }
    // An answer that cannot be watched, such as a very large one, may still be asked for once.
    const askOnce = async (failure: unknown): Promise<void> => {
      const path = `v1/queries/${encodeURIComponent(query)}/${encodeURIComponent(question)}`
      try {
        setFound({ answer: await call<unknown>(path, { method: 'POST', json: parameters, signal }) })
        setError(new CallError(isGlynError(failure) ? failure.code : null, messageOf(failure)))
      } catch (error) {
        if (!signal.aborted) setError(toCallError(error))
      }
    }
    const follow = async (): Promise<void> => {
      while (!signal.aborted) {
        const failure = await watch().catch((error: unknown) => error)
        if (signal.aborted) return
        await askOnce(failure)
        if (hasCode(failure, 'INVALID_ARGUMENT', 'MESSAGE_TOO_LARGE')) return
        await pause(retryMs, signal)
      }
    }
    void follow()
    return () => stop.abort()
  }, [isLive])
  const { lag = 0, state = 'running' } = status?.queries.find(({ name }) => name === query) ?? {}
  const describeLiveness = (): string => {
    if (!isLive) return 'paused'
    if (['paused', 'retrying', 'failed', 'stopped'].includes(state))
      return `not live: its query is in the state "${state}"`
    if (error !== null) return 'not live'
    if (!isConnected || isSilent) return 'waiting for the node'
    return status === null ? 'updated while its query runs' : 'live'
  }
  const table = found === null ? null : tableOf(asRows(found.answer))
  const about = [
    ...(table === null ? [] : [formatCount(table.rows.length, 'row')]),
    ...(lag === 0 ? [] : [`${formatCount(lag, 'entry', 'entries')} behind`]),
  ]
  return (
    <Section id="answer" title="Answer" about={about.join(', ')}>
      {found === null && error === null && <p class="dim">Loading …</p>}
      {found !== null && (
        <p class="buttons">
          <button type="button" onClick={() => setLive(!isLive)}>
            {isLive ? 'Pause' : 'Resume'}
          </button>{' '}
          <span class="dim" role="status">
            This answer is {describeLiveness()}.
          </span>
        </p>
      )}
      <Failure error={error} />
      {table !== null && <Rows table={table} />}
      {found !== null && table === null && <pre tabIndex={0}>{formatJson(found.answer)}</pre>}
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
