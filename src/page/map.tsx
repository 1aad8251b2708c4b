// The flow map. Aggregate types, readers and routes are boxes that link to their views. Line width shows the last hour's
// traffic, and red marks a failure.
import type { JSX } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import type { FailureList } from '../api/readers/failures-api.ts'
import type { ReactionTotal } from '../api/readers/reaction-totals.ts'
import type { Flow, FlowBox } from '../api/status/activity.ts'
import { usePolled } from './calls.ts'
import { Failure, Missing, Section, TableHead, useRectangles } from './elements.tsx'
import { formatCount, formatNumber } from './format.ts'
import { columnsOf, type Graph, graphOf, isStuck, type MapBox, pathOf, widthOf } from './map-layout.ts'
import { useKindOf } from './reader-kinds.ts'
import { hrefOf } from './routes.ts'
import { withoutRoutineRetries } from './routine-retries.ts'

const pollMs = 5000
/** With more boxes than this, everything is drawn smaller. */
const manyBoxes = 15
/** A narrower window gets thin lines, because the columns are close together. */
const deskPx = 720
/** The Speed view has all steps of a workflow. */
const stepsMax = 12
const nothing: FailureList = { owners: [], silent: [] }

function titlesOf({ boxes }: Graph): readonly string[] {
  const hasRoutes = boxes.some(box => box.kind === 'route' && !box.isAsking)
  const processes = boxes.flatMap(box => (box.kind === 'process' ? box : []))
  const workflows = processes.filter(({ steps }) => steps !== undefined).length
  const own =
    workflows === 0 ? 'Process managers' : workflows === processes.length ? 'Workflows' : 'Processes'
  const senders = !hasRoutes ? own : processes.length > 0 ? 'Routes and processes' : 'Routes'
  return [senders, 'Aggregates', 'Readers', 'Routes that ask']
}

const stepsOf = (box: MapBox): FlowBox['steps'] => (box.kind === 'process' ? box.steps : undefined)

function hrefOfBox(box: MapBox): string {
  const { kind, name } = box
  if (kind === 'route') return hrefOf(['speed'])
  if (stepsOf(box) !== undefined) return hrefOf(['workflows', name])
  return kind === 'aggregate'
    ? hrefOf(['events'], { aggregateType: name })
    : hrefOf(['processing', kind, name])
}

export function MapView(): JSX.Element {
  const { answer, error } = usePolled<Flow>('v1/flow', pollMs)
  const failures = withoutRoutineRetries(usePolled<FailureList>('v1/failures', pollMs).answer ?? nothing)
  const graph = useMemo(() => answer && graphOf(answer), [answer])
  return (
    <main class="single">
      <h1 class="unseen">Map</h1>
      <Failure error={error} />
      {graph?.boxes.length === 0 && <p class="dim">There is nothing to show yet.</p>}
      {answer !== null && graph !== null && graph.boxes.length > 0 && (
        <>
          <ul class="legend">
            <li>
              <i class="events" /> {answer.routes?.length ? 'events and reads' : 'events'}
            </li>
            <li>
              <i class="commands" /> commands
            </li>
            <li>
              <i class="stuck" /> stalled
            </li>
            <li>line width shows the traffic of the last hour</li>
          </ul>
          <Drawing flow={graph} failures={failures} />
          <Table flow={graph} />
          <Missing silent={answer.silent} />
        </>
      )}
    </main>
  )
}

function Drawing({ flow, failures }: { readonly flow: Graph; readonly failures: FailureList }): JSX.Element {
  const { boxes, lines } = flow
  /** The box whose lines are highlighted. */
  const [chosen, setChosen] = useState<number | null>(null)
  const { grid, rectangles } = useRectangles(flow)
  const hasWorkflows = boxes.some(box => stepsOf(box) !== undefined)
  const totals =
    usePolled<readonly ReactionTotal[]>(hasWorkflows ? 'v1/processes' : null, pollMs).answer ?? []
  const columns = columnsOf(flow)
    .map((indexes, column) => ({ title: titlesOf(flow)[column], indexes }))
    .filter(column => column.indexes.length > 0)
  const isMany = boxes.length > manyBoxes
  const isThin = isMany || innerWidth < deskPx
  const drawn = lines
    .map(line => ({ ...line, isRed: isStuck(flow, line, failures) }))
    // Draw red lines last, so that they are on top.
    .toSorted((a, b) => Number(a.isRed) - Number(b.isRed))
  return (
    <div class={`map ${isMany ? 'many' : ''}`} ref={grid} style={{ '--columns': columns.length }}>
      <svg class="arrows" aria-hidden="true">
        <defs>
          {(['events', 'commands', 'stuck'] as const).map(kind => (
            <marker
              key={kind}
              id={`to-${kind}`}
              viewBox="0 0 8 8"
              refX="7"
              refY="4"
              markerWidth={isThin ? 8 : 11}
              markerHeight={isThin ? 8 : 11}
              markerUnits="userSpaceOnUse"
              orient="auto"
            >
              <path class={`end ${kind}`} d="M0 0L8 4L0 8Z" />
            </marker>
          ))}
        </defs>
        {drawn.map(({ from, to, count, isRed }) => {
          const [start, end] = [rectangles.get(String(from)), rectangles.get(String(to))]
          if (start === undefined || end === undefined) return null
          const kind = isRed ? 'stuck' : boxes[to]?.kind === 'aggregate' ? 'commands' : 'events'
          const isFaint = chosen !== null && chosen !== from && chosen !== to
          return (
            <path
              key={`${from} ${to}`}
              class={`${kind} ${isFaint ? 'faint' : ''} ${count === 0 ? 'idle' : ''}`}
              d={pathOf(start, end)}
              stroke-width={widthOf(count, isThin ? 0.5 : 1)}
              marker-end={`url(#to-${kind})`}
            />
          )
        })}
      </svg>
      {columns.map(({ title, indexes: column }) => (
        <div key={title} class="column">
          <h2>{title}</h2>
          <ul>
            {column.map(index => (
              <li key={index}>
                <Box {...{ flow, failures, totals, index }} onChoose={setChosen} />
              </li>
            ))}
          </ul>
        </div>
      ))}
    </div>
  )
}

function Box(props: {
  readonly flow: Graph
  readonly failures: FailureList
  readonly totals: readonly ReactionTotal[]
  readonly index: number
  readonly onChoose: (index: number | null) => void
}): JSX.Element | null {
  const { flow, failures, totals, index, onChoose } = props
  const kindOf = useKindOf()
  const box = flow.boxes[index]
  if (box === undefined) return null
  const { kind, name } = box
  const failed =
    kind === 'route'
      ? box.failed
      : (failures.owners.find(owner => owner.kind === kind && owner.name === name)?.total ?? 0)
  const steps = stepsOf(box)
  const { stopped, failing } = totals.find(one => one.kind === kind && one.name === name)?.workflow ?? {}
  const stuck = (stopped?.count ?? 0) + (failing?.count ?? 0)
  const choose = (): void => onChoose(index)
  const leave = (): void => onChoose(null)
  return (
    <a
      class={`box ${kind} ${failed + stuck > 0 ? 'failed' : ''}`}
      data-box={index}
      href={hrefOfBox(box)}
      onMouseEnter={choose}
      onFocus={choose}
      onMouseLeave={leave}
      onBlur={leave}
    >
      <strong>
        {name.split(/(?<=_)/).map(part => (
          <>
            {part}
            <wbr />
          </>
        ))}
      </strong>
      {kind === 'route' && (
        <span class="dim">
          {box.methods.filter((method, at) => method !== 'HEAD' || at === 0).join(', ')} {box.path}
        </span>
      )}
      {failed > 0 ? (
        <span class="bad">{formatCount(failed, 'failure')}</span>
      ) : (
        !['aggregate', 'process', 'route'].includes(kindOf(kind, name)) && (
          <span class="dim">{kindOf(kind, name)}</span>
        )
      )}
      {stuck > 0 && <span class="bad">{formatCount(stuck, 'stuck run')}</span>}
      {steps?.slice(0, stepsMax).map(step => (
        <span key={step.name} class="attempts">
          {step.name}{' '}
          <span class={step.failed > 0 ? 'bad' : 'dim'}>
            {step.failed > 0 && `${formatNumber(step.failed)} failed of `}
            {formatNumber(step.count)}
          </span>
        </span>
      ))}
      {steps !== undefined && steps.length > stepsMax && (
        <span class="dim">and {steps.length - stepsMax} more</span>
      )}
    </a>
  )
}

/** The same data as a table, for exact numbers and screen readers. */
function Table({ flow: { boxes, lines } }: { readonly flow: Graph }): JSX.Element {
  const kindOf = useKindOf()
  const nameOf = (index: number): string => {
    const box = boxes[index]
    return box === undefined
      ? ''
      : box.kind === 'aggregate'
        ? box.name
        : `${kindOf(box.kind, box.name)} ${box.name}`
  }
  return (
    <details>
      <summary>Show as a table</summary>
      <Section id="flow" title="In the last hour">
        <table aria-labelledby="flow">
          <TableHead texts={['From', 'To']} numbers={['Events, commands or reads']} />
          <tbody>
            {lines
              .toSorted((a, b) => b.count - a.count)
              .map(({ from, to, count }) => (
                <tr key={`${from} ${to}`}>
                  <th scope="row">{nameOf(from)}</th>
                  <td>{nameOf(to)}</td>
                  <td class="number">{formatNumber(count)}</td>
                </tr>
              ))}
          </tbody>
        </table>
      </Section>
    </details>
  )
}
