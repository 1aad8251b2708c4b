// Lists and counts the runs of a workflow, by status and by the step that they are at. The filter is part of the URL.
import type { JSX } from 'preact'
import { useContext } from 'preact/hooks'
import { describeState } from '../api/readers/describe-calls.ts'
import {
  type InstanceCounts,
  type InstanceList,
  isIndexingRuns,
  type RunStatus,
} from '../api/readers/processes-api.ts'
import type { ReactionTotal } from '../api/readers/reaction-totals.ts'
import { call, usePolled } from './calls.ts'
import { Failure, Section, TableHead } from './elements.tsx'
import { formatNumber, formatSince } from './format.ts'
import { Reactions } from './reader-kinds.ts'
import { useMay } from './rights.ts'
import { hrefOf, hrefOfRun, type Route } from './routes.ts'
import { useRunActions } from './run-actions.tsx'
import type { Tone } from './waits.tsx'

const pollMs = 3000
const pageSize = 50
/** The node bounds the work of one request, so a page may need several. */
const requestsMax = 10
/** After this time, the page says that the runs are being counted. */
const countWaitMs = 1000

const tones: Readonly<Record<RunStatus, Tone>> = {
  running: 'busy',
  failing: 'bad',
  stopped: 'bad',
  finished: 'good',
  failed: 'bad',
  ended: 'dim',
  pending: 'dim',
}

export const Status = ({ status }: { readonly status: RunStatus }): JSX.Element => (
  <span class="status" data-tone={tones[status]}>
    {status}
  </span>
)

/** An empty value selects all. */
type Filter = Readonly<Record<'status' | 'step', string>>

const pathOf = (workflow: string): string => `v1/processes/${encodeURIComponent(workflow)}/instances`

export function RunsView({ route: { path, query } }: { readonly route: Route }): JSX.Element {
  const workflows = useContext(Reactions).filter(({ workflow }) => workflow !== undefined)
  const name = path[0] ?? workflows[0]?.name
  if (name === undefined || !workflows.some(one => one.name === name))
    return (
      <main class="single">
        <h1>{name === undefined ? 'There are no workflows.' : `There is no workflow ${name}.`}</h1>
      </main>
    )
  const filter = { status: query.get('status') ?? '', step: query.get('step') ?? '' }
  return (
    <main class="single runs">
      <h1 class="unseen">Workflows</h1>
      <nav class="chips" aria-label="Workflows">
        {workflows.map(one => (
          <a
            key={one.name}
            href={hrefOf(['workflows', one.name])}
            aria-current={one.name === name || undefined}
          >
            {one.name}
          </a>
        ))}
      </nav>
      <Runs key={name} workflow={name} filter={filter} after={query.get('after') ?? ''} />
    </main>
  )
}

async function askPage(workflow: string, filter: Filter, after: string, signal: AbortSignal) {
  const instances: InstanceList['instances'][number][] = []
  let next: string | null = after
  for (let count = 0; count < requestsMax && next !== null && instances.length < pageSize; count += 1) {
    const limit = String(pageSize - instances.length)
    const values = Object.entries<string>({ runStatus: filter.status, step: filter.step, after: next, limit })
    const query = new URLSearchParams(values.filter(([, value]) => value !== ''))
    const page = await call<InstanceList>(`${pathOf(workflow)}?${query}`, { signal })
    instances.push(...page.instances)
    next = page.next
  }
  return { instances, next }
}

async function askCounts(path: string, signal: AbortSignal): Promise<InstanceCounts> {
  try {
    return await call(`${path}?timeoutMs=${countWaitMs}`, { signal })
  } catch (error) {
    if (isIndexingRuns(error)) throw error
    // An election can take longer.
    return await call(path, { signal })
  }
}

function Runs(props: {
  readonly workflow: string
  readonly filter: Filter
  readonly after: string
}): JSX.Element {
  const { workflow, filter, after } = props
  const countPath = `${pathOf(workflow)}/count`
  const counts = usePolled(countPath, pollMs, signal => askCounts(countPath, signal))
  const isCounting = isIndexingRuns(counts.error)
  const page = usePolled(JSON.stringify(props), pollMs, signal => askPage(workflow, filter, after, signal))
  // Only the leaders of the partitions know of a pause.
  const total = usePolled<readonly ReactionTotal[]>('v1/processes', pollMs).answer?.find(
    ({ name }) => name === workflow,
  )
  const actions = useRunActions(workflow, () => {
    counts.refresh()
    page.refresh()
  })
  const may = useMay()
  const { instances = [], next = null } = page.answer ?? {}
  const about = <a href={hrefOf(['processing', 'process', workflow])}>Pause, lag and parked events</a>
  return (
    <Section id="runs" title={`Runs of ${workflow}`} about={about}>
      {total !== undefined && describeState(total) !== 'running' && (
        <p class="wait">The state of the workflow: {describeState(total)}.</p>
      )}
      <Filters {...{ workflow, filter }} counts={isCounting ? undefined : counts.answer?.runs} />
      {isCounting && (
        <p class="wait">
          Counting the runs … Until that is done, a filtered list may continue on the next page.
        </p>
      )}
      <Failure error={page.error ?? (isCounting ? null : counts.error)} />
      {actions.said}
      {page.answer?.instances.length === 0 && (
        <p class="dim">There are no such runs{next && ' on this page'}.</p>
      )}
      {instances.length > 0 && (
        <table aria-labelledby="runs">
          <TableHead
            texts={['Run', 'Status', 'At', 'Last change']}
            numbers={may('operate') ? ['Actions'] : []}
          />
          <tbody>
            {instances.map(({ id, status, runStatus = status, steps = [], isParked, lastStepAt }) => (
              <tr key={id}>
                <th scope="row">
                  <a href={hrefOfRun(workflow, id)}>{id}</a>
                </th>
                <td>
                  <Status status={runStatus} /> {isParked && <span class="bad">parked event</span>}
                </td>
                <td>{steps.join(', ')}</td>
                <td class="dim">{formatSince(lastStepAt)} ago</td>
                {may('operate') && (
                  <td>
                    {status === 'running' && actions.buttonsOf(id, isParked || tones[runStatus] === 'bad')}
                  </td>
                )}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <p class="buttons">
        {after !== '' && <a href={hrefOf(['workflows', workflow], filter)}>First page</a>}
        {next !== null && <a href={hrefOf(['workflows', workflow], { ...filter, after: next })}>Next page</a>}
      </p>
    </Section>
  )
}

/** The counts cover all runs, so each link replaces the whole filter. */
function Filters(props: {
  readonly workflow: string
  readonly filter: Filter
  /** The list does not wait for the counts. */
  readonly counts: InstanceCounts['runs']
}): JSX.Element {
  const { workflow, filter, counts } = props
  const { statuses, steps = [], hasMoreSteps = false } = counts ?? {}
  const linkTo = ({ status = '', step = '' }: Partial<Filter>) => ({
    href: hrefOf(['workflows', workflow], { status, step }),
    'aria-current': (filter.status === status && filter.step === step) || undefined,
  })
  const tile = (status: string, count: number | undefined, tone: Tone): JSX.Element => (
    <a key={status} {...linkTo({ status })} data-tone={count ? tone : 'dim'}>
      <b>{count === undefined ? '…' : formatNumber(count)}</b> {status || 'all'}
    </a>
  )
  // The last run may have left the step that is selected.
  const isListed = filter.step === '' || steps.some(({ step }) => step === filter.step)
  return (
    <>
      <nav class="tiles" aria-label="Status">
        {tile('', statuses && Object.values(statuses).reduce((sum, count) => sum + count), 'dim')}
        {Object.entries(tones).map(([status, tone]) => tile(status, statuses?.[status as RunStatus], tone))}
      </nav>
      {(steps.length > 0 || !isListed) && (
        <nav class="chips" aria-label="Step">
          <span class="dim">Runs that are at</span>
          {steps.map(({ step, runs, failing }) => (
            <a key={step} {...linkTo({ step })}>
              {step} <b>{formatNumber(runs)}</b>
              {failing > 0 && <span class="bad"> ({formatNumber(failing)} failing)</span>}
            </a>
          ))}
          {!isListed && <a {...linkTo(filter)}>{filter.step}</a>}
          {hasMoreSteps && <span class="dim">and at rarer steps</span>}
        </nav>
      )}
    </>
  )
}
