// Shows the cluster-wide latency of commands, questions, handlers, workflows, steps and routes in the last hour.
import type { JSX } from 'preact'
import { useContext } from 'preact/hooks'
import type { Speed, SpeedItem } from '../api/status/activity.ts'
import { ClientFailures } from './activity.tsx'
import { usePolled } from './calls.ts'
import { Curve, Failure, Missing, Section, TableHead } from './elements.tsx'
import { formatMs, formatNumber, formatRate } from './format.ts'
import { Reactions } from './reader-kinds.ts'

const pollMs = 5000

/** The node does not tell longer times apart. */
const quantileMsMax = 10_000

const formatQuantile = (ms: number): string =>
  ms < quantileMsMax ? formatMs(ms) : `≥ ${quantileMsMax / 1000} s`

const kinds = [
  ['command', 'Commands', 'from arrival at the leader to commit, for all senders'],
  ['query', 'Questions to queries', 'time to answer'],
  ['handler', 'Handlers and activities', 'time per event'],
  ['workflow', 'Workflows', 'from the start event to the end of a run'],
  ['step', 'Steps of workflows', 'time per attempt'],
] as const

export function SpeedView(): JSX.Element {
  const { answer, error } = usePolled<Speed>('v1/speed', pollMs)
  const hasWorkflows = useContext(Reactions).some(({ workflow }) => workflow !== undefined)
  const shownKinds = kinds.filter(([kind]) => hasWorkflows || (kind !== 'workflow' && kind !== 'step'))
  return (
    <main class="single">
      <h1 class="unseen">Speed</h1>
      <Failure error={error} />
      <p class="dim">Latency in the whole cluster over the last hour, sorted by total time.</p>
      {answer !== null &&
        shownKinds.map(([kind, title, about]) => (
          <Section key={kind} id={`${kind}-speed`} title={title} about={about}>
            <Table
              id={`${kind}-speed`}
              isOfRuns={kind === 'workflow'}
              items={answer.items.filter(item => item.kind === kind)}
            />
            {kind === 'command' && <ClientFailures />}
          </Section>
        ))}
      {answer?.routes !== undefined && answer.routes.length > 0 && (
        <Section id="route-speed" title="Routes" about="until the response is complete">
          <Table id="route-speed" items={answer.routes} />
        </Section>
      )}
      <Missing silent={answer?.silent} />
    </main>
  )
}

function Table({
  id,
  items,
  isOfRuns = false,
}: {
  readonly id: string
  readonly items: readonly Omit<SpeedItem, 'kind'>[]
  readonly isOfRuns?: boolean
}): JSX.Element {
  if (items.length === 0) return <p class="dim">None in the last hour.</p>
  return (
    <table aria-labelledby={id} class="speed">
      <TableHead
        texts={['Name', 'Per minute']}
        numbers={['p50', 'p99', ...(isOfRuns ? ['Failed', 'Outcome unknown'] : ['Rejected', 'Failed'])]}
      />
      <tbody>
        {items.map(({ name, perMinute, count, rejected, failed, p50Ms, p99Ms }) => (
          <tr key={name}>
            <th scope="row">{name}</th>
            <td>
              {formatRate(count / perMinute.length)} <Curve values={perMinute} />
            </td>
            <td class="number">{formatQuantile(p50Ms)}</td>
            <td class="number">{formatQuantile(p99Ms)}</td>
            <td class="number">{formatNumber(rejected)}</td>
            <td class={`number ${failed > 0 ? 'bad' : ''}`}>{formatNumber(failed)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
