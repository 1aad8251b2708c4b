// Draws the calls of a run twice: as bars on a time axis, and as cards from top to bottom, with parallel ones side by side.
import type { JSX } from 'preact'
import type { RunCall, RunResult, RunTimeline } from '../api/status/run-timeline.ts'
import type { StoryWait } from '../api/status/story-waits.ts'
import { formatCount, formatElapsed, formatFullTime, formatJson, formatTime, shorten } from './format.ts'
import { axisOf, type Stage, stagesOf } from './run-layout.ts'
import { type Tone, toneOfWait } from './waits.tsx'

/** A longer result can be expanded. */
const resultMax = 70
/** With more parallel calls than this, the bars are too thin for names. */
const namedLanesMax = 6

const kinds = { step: 'step', send: 'command', wait: 'wait for', sleep: 'sleep' } as const
const endedTones = { done: 'good', failed: 'bad', timedOut: 'dim', abandoned: 'dim' } as const

/** A call, with the live state of an unfinished one. */
interface ShownCall extends RunCall {
  readonly tone: Tone
  readonly words: string
  readonly tookMs: number
}

function show(call: RunCall, waits: readonly StoryWait[], nowMs: number): ShownCall {
  const { name, kind, state, startedAt, endedAt } = call
  const tookMs = (endedAt === null ? nowMs : Date.parse(endedAt)) - Date.parse(startedAt)
  if (state !== 'waits')
    return { ...call, tookMs, tone: endedTones[state], words: state === 'timedOut' ? 'timed out' : state }
  const live = waits.find(wait => wait.name === name && wait.kind === kind)
  if (live === undefined || live.state === 'unknown')
    return { ...call, tookMs, tone: 'wait', words: 'unfinished' }
  const { attempts, reason, due } = live
  return { ...call, attempts, reason, due, tookMs, tone: toneOfWait[live.state], words: live.state }
}

export function Timeline({ run, nowMs }: { readonly run: RunTimeline; readonly nowMs: number }): JSX.Element {
  if (run.calls.length === 0) return <p class="dim">There are no steps.</p>
  const stages = stagesOf(run.calls.map(call => show(call, run.waits, nowMs)))
  return (
    <>
      <Bars stages={stages} nowMs={nowMs} />
      <ol class="stages">
        {stages.map(lanes => {
          const { name = '', startedAt = run.startedAt } = lanes[0]?.[0] ?? {}
          return (
            <li key={name}>
              <time dateTime={startedAt} title={formatFullTime(startedAt)}>
                +{formatElapsed(Date.parse(startedAt) - Date.parse(run.startedAt))}
              </time>
              {lanes.length > 1 && <p class="unseen">In parallel:</p>}
              <div class="lanes">
                {lanes.map(lane => (
                  <div key={lane[0]?.name}>
                    {lane.map(call => (
                      <Card key={call.name} {...call} />
                    ))}
                  </div>
                ))}
              </div>
            </li>
          )
        })}
      </ol>
    </>
  )
}

/** Screen readers skip the bars, because the cards say the same. */
function Bars(props: { readonly stages: readonly Stage<ShownCall>[]; readonly nowMs: number }): JSX.Element {
  const { stages, nowMs } = props
  const bars = stages.flatMap(lanes => lanes.flatMap((calls, lane) => calls.map(call => ({ call, lane }))))
  const spanOf = axisOf(stages.flat(2), nowMs)
  const lanes = Math.max(...stages.map(({ length }) => length))
  return (
    <div class="bars" aria-hidden="true" style={{ '--lanes': Math.min(lanes, namedLanesMax) }}>
      {bars.map(({ call, lane }) => {
        const { left, width } = spanOf(call)
        return (
          <span
            key={call.name}
            class={call.endedAt === null ? 'open' : ''}
            data-tone={call.tone}
            title={`${call.name}: ${call.words}, ${formatElapsed(call.tookMs)}`}
            style={{ '--left': left, '--width': width, '--top': lane / lanes, '--height': 1 / lanes }}
          >
            {lanes <= namedLanesMax && <b>{call.name}</b>}
          </span>
        )
      })}
    </div>
  )
}

function describeAttempts({ kind, state, attempts }: RunCall): string | null {
  if (state === 'done' && (kind === 'step' || attempts > 0)) return formatCount(attempts + 1, 'attempt')
  return attempts === 0 ? null : formatCount(attempts, 'failed attempt')
}

function Card(call: ShownCall): JSX.Element {
  const { name, kind, state, due, result, reason, tone, words, tookMs } = call
  const next = kind === 'wait' || kind === 'sleep' ? 'until' : 'next attempt at'
  const facts = [
    formatElapsed(tookMs),
    describeAttempts(call),
    state === 'waits' && due !== null ? `${next} ${formatTime(due)}` : null,
  ]
  return (
    <article class="card" data-tone={tone} aria-label={name}>
      <h3>
        <small>{kinds[kind]}</small> {name}
      </h3>
      <p class="facts">
        <strong>{words}</strong>
        {facts.map(
          fact =>
            fact !== null && (
              <>
                {' '}
                <span>· {fact}</span>
              </>
            ),
        )}
      </p>
      {result !== null && <Result {...result} />}
      {reason !== null && <p class="bad reason">{reason}</p>}
    </article>
  )
}

export function Result({ json, state }: RunResult): JSX.Element {
  if (json === null)
    return (
      <p class="dim value">{state === 'erased' ? 'The result is erased.' : 'You may not read the result.'}</p>
    )
  if (json.length <= resultMax) return <code class="value">{json}</code>
  return (
    <details class="value">
      <summary>
        <code>{shorten(json, resultMax)}</code>
      </summary>
      <pre tabIndex={0}>
        {state === 'cut' ? `${json} … (the rest is omitted)` : formatJson(JSON.parse(json))}
      </pre>
    </details>
  )
}
