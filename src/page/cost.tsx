// Shows what a reader costs: its recent busy share as a bar, its rate of events, and its total busy time.
import type { JSX } from 'preact'
import type { QueryStatus } from '../api/readers/queries-api.ts'
import { formatDuration } from '../core/text/format.ts'
import { formatMs, formatRate } from './format.ts'

export type ReportedCost = Pick<QueryStatus, 'busyMs' | 'busyShare' | 'eventsPerSecond'>

export function Cost(props: ReportedCost & { readonly name: string }): JSX.Element | null {
  const { name, busyMs = 0, busyShare = 0, eventsPerSecond = 0 } = props
  if (busyMs === 0 && eventsPerSecond === 0) return null
  return (
    <p class="dim">
      <progress max={1} value={busyShare} aria-label={`Busy share of ${name} in the last ten seconds`} />{' '}
      {(busyShare * 100).toFixed(1)}% busy, {formatRate(eventsPerSecond)} events per second,{' '}
      {busyMs < 60_000 ? formatMs(busyMs) : formatDuration(busyMs)} of work since the start
    </p>
  )
}
