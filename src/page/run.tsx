// The page of one run of a workflow: its outcome, what comes next, and its timeline. The view updates live.
import type { JSX } from 'preact'
import type { RunStatus } from '../api/readers/processes-api.ts'
import type { RunTimeline } from '../api/status/run-timeline.ts'
import { parseEventId } from '../core/events/record.ts'
import { reportedAttempts } from '../readers/process/workflow/turns.ts'
import { usePolled } from './calls.ts'
import { AggregateLink, Failure, Section, Time } from './elements.tsx'
import { formatElapsed } from './format.ts'
import { useMay } from './rights.ts'
import { hrefOf, hrefOfEvent, hrefOfRun, hrefOfStory } from './routes.ts'
import { useRunActions } from './run-actions.tsx'
import { Status } from './runs.tsx'
import { Result, Timeline } from './timeline.tsx'
import { toneOfWait, Waits } from './waits.tsx'

const pollMs = 1000

/** Returns the status that the list shows. */
function statusOf({ status, waits }: RunTimeline): RunStatus {
  const isFailing = waits.some(({ state, attempts }) => state === 'failing' && attempts >= reportedAttempts)
  return status === 'running' && isFailing ? 'failing' : status
}

export function RunView(props: {
  readonly workflow: string
  readonly id: string
  /** Selects earlier calls. It is empty for the newest. */
  readonly before: string
}): JSX.Element {
  const { workflow, id, before } = props
  const query = before === '' ? '' : `?${new URLSearchParams({ before })}`
  const path = `v1/processes/${encodeURIComponent(workflow)}/instances/${encodeURIComponent(id)}/timeline`
  const { answer: run, answeredAtMs, error, refresh } = usePolled<RunTimeline>(path + query, pollMs)
  const actions = useRunActions(workflow, refresh)
  const canRetry = run?.waits.some(({ state }) => toneOfWait[state] === 'bad') === true
  return (
    <main class="single run">
      <div>
        <div class="worker">
          <h1>
            <a href={hrefOf(['workflows', workflow])}>{workflow}</a> / {id}{' '}
            {run !== null && <Status status={statusOf(run)} />}
          </h1>
          {run?.endedAt === null && actions.buttonsOf(id, canRetry)}
        </div>
        {run !== null && <Summary run={run} nowMs={answeredAtMs} />}
        {run === null && error === null && <p class="dim">Loading …</p>}
        {actions.said}
        <Failure error={error} />
      </div>
      {run !== null && (
        <>
          {run.waits.length > 0 && (
            <Section id="next" title="What comes next">
              <Waits waits={run.waits} />
            </Section>
          )}
          {run.endedAt !== null && <Outcome run={run} />}
          <Section id="timeline" title="Timeline" about="long intervals are drawn shorter">
            <p class="buttons">
              {run.earlier !== null && (
                <a href={hrefOfRun(workflow, id, { before: String(run.earlier) })}>Earlier steps</a>
              )}
              {before !== '' && <a href={hrefOfRun(workflow, id)}>Newest steps</a>}
            </p>
            <Timeline run={run} nowMs={answeredAtMs} />
          </Section>
        </>
      )}
    </main>
  )
}

function Summary({ run, nowMs }: { readonly run: RunTimeline; readonly nowMs: number }): JSX.Element {
  const { id, aggregateType, startedAt, endedAt, startEvent, notes } = run
  const may = useMay()
  const source = startEvent === null ? undefined : parseEventId(startEvent)?.aggregate
  const elapsed = formatElapsed((endedAt === null ? nowMs : Date.parse(endedAt)) - Date.parse(startedAt))
  return (
    <>
      <p class="dim">
        Started at <Time time={startedAt} />
        {startEvent !== null && source !== undefined && may('events', source) && (
          <>
            {' '}
            by <a href={hrefOfEvent(startEvent)}>an event</a> of <AggregateLink aggregate={source} />
          </>
        )}
        , {endedAt === null ? `${elapsed} ago` : `and took ${elapsed}`}.{' '}
        {may('events') && <a href={hrefOfStory(`${aggregateType}/${id}`)}>Story</a>}
      </p>
      {notes.map(note => (
        <p key={note} class="wait">
          {note}
        </p>
      ))}
    </>
  )
}

function Outcome({ run: { status, result, reason } }: { readonly run: RunTimeline }): JSX.Element {
  const [tone, words] =
    status === 'finished'
      ? ['good', 'The run has finished.']
      : status === 'failed'
        ? ['bad', 'The run has failed.']
        : ['dim', 'An operator has ended the run.']
  return (
    <Section id="outcome" title="Outcome">
      <div class="card" data-tone={tone}>
        <p>{words}</p>
        {result !== null && <Result {...result} />}
        {reason !== null && <p class={`reason ${tone}`}>{reason}</p>}
      </div>
    </Section>
  )
}
