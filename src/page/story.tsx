// Draws a story with one lane per process and aggregate, and time running downwards. Solid arrows link a command to its
// result, and dotted ones an event to the process that received it. The view updates live.
import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import {
  askedAgain,
  describeCall,
  type Story,
  type StoryBox,
  type StoryLane,
  summarizeStory,
} from '../api/status/story-api.ts'
import { formatDuration } from '../core/text/format.ts'
import { usePolled } from './calls.ts'
import { Failure, Section, useRectangles } from './elements.tsx'
import { formatJson, formatTime, shorten } from './format.ts'
import { useHrefOfReader } from './reader-kinds.ts'
import { useMay } from './rights.ts'
import { hrefOf, hrefOfAggregate, hrefOfEvent, hrefOfRun } from './routes.ts'
import { arrowsOf, rowsOf } from './story-layout.ts'
import { Waits } from './waits.tsx'

const pollMs = 2000
const dataMax = 90
const callClasses = { waits: 'wait', done: 'sent', failed: 'bad', timedOut: 'dim', abandoned: 'dim' } as const

export function StoryView({ of }: { readonly of: string }): JSX.Element {
  const path = `v1/story/${encodeURIComponent(of)}`
  const { answer: searched, error } = usePolled<Story>(path, pollMs)
  // The search can take seconds, and the linked steps need none.
  const linked = usePolled<Story>(searched === null ? `${path}?linkedOnly=true` : null, pollMs)
  const answer = searched ?? linked.answer
  const may = useMay()
  const end = useRef<HTMLDivElement>(null)
  if (answer === null)
    return (
      <main class="single">
        <h1>{of}</h1>
        {error === null ? <p class="dim">Loading …</p> : <Failure error={error} />}
      </main>
    )
  const { about, boxes, notes, waits = [] } = answer
  const runs = answer.lanes.filter(({ isWorkflow }) => isWorkflow && may('status'))
  const first = boxes[0]
  const last = boxes.at(-1)
  const tookMs =
    first === undefined || last === undefined ? 0 : Date.parse(last.time) - Date.parse(first.time)
  return (
    <main class="single">
      <div>
        <h1>{about.id}</h1>
        <p class="dim">
          {first !== undefined &&
            `Started at ${formatTime(first.time)}, and spans ${formatDuration(tookMs)}. `}
          <a href={hrefOf(['find', about.id])}>Search for this id</a>
        </p>
      </div>
      <ul class="words" aria-label="Summary">
        {summarizeStory({ ...answer, waits: [] }, formatTime).map(words => (
          <li key={words}>{words}</li>
        ))}
        {runs.map(({ name, aggregate: { id } }) => (
          <li key={hrefOfRun(name, id)}>
            <a href={hrefOfRun(name, id)}>
              The timeline of the run {name}/{id}
            </a>
          </li>
        ))}
        {waits.length > 0 && (
          <li>
            <button type="button" onClick={() => end.current?.focus()}>
              Show what it is waiting for
            </button>
          </li>
        )}
        {searched === null && error === null && (
          <li class="wait">Searching for the commands of handlers and other clients …</li>
        )}
        {notes.map(note => (
          <li key={note} class="wait">
            {note}
          </li>
        ))}
      </ul>
      <Failure error={error} />
      <Drawing story={answer} />
      {waits.length > 0 && (
        <div ref={end} tabIndex={-1}>
          <Section id="waits" title="What it is waiting for">
            <Waits waits={waits} isLinked />
          </Section>
        </div>
      )}
    </main>
  )
}

/** Lays out the boxes in a grid, and draws the arrows over it once the boxes are measured. */
function Drawing({ story }: { readonly story: Story }): JSX.Element {
  const { lanes, boxes } = story
  const rows = rowsOf(boxes)
  const { grid, rectangles } = useRectangles(story)
  const arrows = arrowsOf(boxes, rectangles)
  const startMs = Date.parse(boxes[0]?.time ?? '')
  return (
    <section class="story" tabIndex={0} aria-label="Causal trace">
      <div class="grid" ref={grid} style={{ '--lanes': lanes.length }}>
        {lanes.map((lane, index) => (
          <LaneTitle key={lane.name + lane.aggregate.id} lane={lane} index={index} />
        ))}
        {boxes.map((box, index) => {
          const row = rows[index] ?? 0
          const isFirst = rows.indexOf(row) === index
          const lane = lanes[box.lane]
          return (
            <>
              {isFirst && (
                <time
                  key={`${box.id} time`}
                  dateTime={box.time}
                  title={formatTime(box.time)}
                  style={{ gridRow: row + 2 }}
                >
                  +{sinceStart(Date.parse(box.time) - startMs)}
                </time>
              )}
              <Box key={box.id} box={box} lane={lane} row={row} />
            </>
          )
        })}
        <svg class="arrows" aria-hidden="true">
          <defs>
            {(['led', 'told'] as const).map(kind => (
              <marker
                key={kind}
                id={kind}
                viewBox="0 0 8 8"
                refX="7"
                refY="4"
                markerWidth="12"
                markerHeight="12"
                markerUnits="userSpaceOnUse"
                orient="auto"
              >
                <path class={`end ${kind}`} d="M0 0L8 4L0 8Z" />
              </marker>
            ))}
          </defs>
          {arrows.map(({ kind, path }) => (
            <path key={kind + path} class={kind} d={path} marker-end={`url(#${kind})`} />
          ))}
        </svg>
      </div>
    </section>
  )
}

function LaneTitle({ lane, index }: { readonly lane: StoryLane; readonly index: number }): JSX.Element {
  const { kind, name, aggregate } = lane
  const hrefOfReader = useHrefOfReader()
  return (
    <div class="lane" style={{ gridColumn: index + 2 }}>
      <h2>
        {kind === 'aggregate' ? (
          <a href={hrefOfAggregate(aggregate)}>{name}</a>
        ) : (
          <a href={hrefOfReader('process', name)}>{name}</a>
        )}
      </h2>
      <p class="dim">
        {kind === 'aggregate' ? 'events' : `${lane.isWorkflow ? 'run' : 'decisions for'} ${aggregate.id}`}
      </p>
    </div>
  )
}

function Box(props: {
  readonly box: StoryBox
  readonly lane: StoryLane | undefined
  readonly row: number
}): JSX.Element {
  const { box, lane, row } = props
  const { id, kind, title, data, reason, commands, timers, calls = [], isEnd, endReason, isTimer } = box
  const json = JSON.stringify(data) ?? ''
  const classes = ['box', kind, ...(isTimer ? ['timer'] : []), ...(reason === null ? [] : ['failed'])]
  const hasFailed = box.calls !== undefined && reason !== null
  const quiet =
    kind === 'step' && commands.length + timers.length + calls.length === 0 && !isEnd && reason === null
  return (
    <article
      class={classes.join(' ')}
      data-box={id}
      aria-label={`${lane?.name ?? ''}: ${title}`}
      style={{ gridColumn: box.lane + 2, gridRow: row + 2 }}
    >
      <p class="of">{lane?.name}</p>
      {kind === 'event' && (
        <details>
          <summary>
            <strong>{title}</strong>
            <code>{shorten(json, dataMax)}</code>
          </summary>
          <pre tabIndex={0}>{formatJson(data)}</pre>
          <a href={hrefOfEvent(id)}>The event with its metadata</a>
        </details>
      )}
      {kind === 'refusal' && (
        <p class="bad">
          <strong>{title} was refused</strong> {reason}
        </p>
      )}
      {kind === 'step' && (
        <>
          {isTimer && <strong class="wait">{title} fired</strong>}
          {commands.map(({ aggregate, command, state, reason: why }) => (
            <p
              key={`${command} ${aggregate.id}`}
              class={state === 'refused' ? 'bad' : state === 'waits' ? 'wait' : 'sent'}
            >
              <strong>
                {command} → {aggregate.type}/{aggregate.id}
              </strong>
              {state === 'refused' && ` was refused: ${why ?? ''}`}
              {state === 'waits' && ' is pending'}
            </p>
          ))}
          {timers.map(({ name, due, state, commands: later }) => (
            <p key={name} class={state === 'waits' ? 'wait' : 'dim'}>
              {name.startsWith('#') ? 'timer' : `timer ${name}`}{' '}
              {
                {
                  waits: `at ${formatTime(due)}`,
                  fired: 'set, and fired later',
                  cancelled: 'set, and cancelled later',
                }[state]
              }
              {state === 'waits' && `: ${later.map(({ command }) => command).join(', ') || askedAgain}`}
            </p>
          ))}
          {calls.map(call => (
            <p key={call.name} class={callClasses[call.state]}>
              {describeCall(call, box, formatTime)}
            </p>
          ))}
          {reason !== null && <p class="bad">{reason}</p>}
          {isEnd && endReason === undefined && !hasFailed && <strong class="good">finished</strong>}
          {endReason !== undefined && <strong class="wait">{`${title}: ${endReason}`}</strong>}
          {quiet && <p class="dim">{isTimer ? '' : lane?.isWorkflow ? `received ${title}` : 'no action'}</p>}
        </>
      )}
    </article>
  )
}

/** `0.7 s`, `3 min 1 s`. */
const sinceStart = (ms: number): string => (ms < 60_000 ? `${(ms / 1000).toFixed(1)} s` : formatDuration(ms))
