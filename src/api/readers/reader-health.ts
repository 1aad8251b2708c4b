// The thresholds and texts that the health checks of queries, handlers, process managers and consumers share.

import { archiveWaitAdvice } from '../../core/history/history-offloaded.ts'
import { counted } from '../../core/text/counted.ts'
import { formatDuration } from '../../core/text/format.ts'
import type { SlowLink } from '../../mesh/transfer-watch.ts'
import type { LastError } from '../../plugin/error-text.ts'
import type { ClusterSources, Finding } from '../status/health-check.ts'

/** A replica or query is reported if it lags by more entries than this. */
export const entriesBehindMax = 10_000

/** A reader is reported if an event has waited longer than this in any partition, however small the backlog is. */
export const secondsBehindMax = 300

export const describeReaderLag = (lagSeconds: number, lag: number): string =>
  `${formatDuration(lagSeconds * 1000)} behind in at least one partition, ${counted(lag, 'entry', 'entries')} in total`

/** A reader keeps its last error after it has recovered. One that still waits has failed more recently than this. */
const recentErrorMs = 60_000

/** Adds the reader that a finding is about. By default, a finding with an underlying error is about failures. */
export const about =
  (kind: string, name: string, hasFailures?: boolean) =>
  (finding: Finding): Finding => ({
    subject: { kind, name, hasFailures: hasFailures ?? finding.because !== undefined },
    ...finding,
  })

/** The finding for a handler, process manager or consumer that waits for offloaded events. Null if it does not. */
export function archiveWaitOf(
  reader: {
    readonly state: string
    readonly lag: number
    readonly lastError: Omit<LastError, 'stack'> | null
  },
  name: string,
  { running, nowMs }: Pick<ClusterSources, 'running' | 'nowMs'>,
): Omit<Finding, 'id'> | null {
  const { state, lag, lastError } = reader
  if (lag === 0 || lastError?.fault !== 'archive') return null
  const isFetchFailing = running.some(({ archive }) => (archive?.left?.problem ?? null) !== null)
  const isRecent = nowMs - Date.parse(lastError.time) < recentErrorMs
  if (state !== 'retrying' && !(state === 'running' && isFetchFailing && isRecent)) return null
  return {
    what: `${name} is waiting for the archive`,
    because: lastError.message,
    fault: 'archive',
    todo: archiveWaitAdvice,
  }
}

/** Part of each note about a read model that is being built. */
export const buildAdvice = '`glyn-node queries --watch` shows the progress'

/** A link between this node and a member on which data queues up. */
export interface SlowMemberLink extends SlowLink {
  readonly peerId: string
  /** The names of the nodes that send and receive the data. */
  readonly from: string
  readonly to: string
}

export function describeSlowLink({ from, to, bytesPerSecond }: SlowMemberLink): string {
  return `the link from node ${from} to node ${to} is slow: data queues up at ${Number((bytesPerSecond / 125_000).toPrecision(2))} Mbit/s`
}

export const slowLinkAdvice =
  'transfers continue at that speed; if the delay lasts, the link needs more bandwidth, or it drops large packets (docs/runbooks/node-and-disk-faults.md#network-faults)'
