// What is told of a query, and why it does not go on: status, problems, `explain`, `forget` and those who wait for an answer ask here.
// README.md has the states.
import { archiveWaitAdvice, isArchiveWait } from '../../core/history-elsewhere.ts'
import type { ErrorMemory, LastError } from '../../plugin/error-text.ts'
import type { PluginThread } from '../../plugin/plugin-thread.ts'
import type { QueryState, QueryStatus } from '../query.ts'
import type { ParkedCounts } from '../thread/parked-entries.ts'
import type { MessageLine } from './message-line.ts'
import type { QueryFailures } from './query-failures.ts'
import type { QueryHolds } from './query-holds.ts'
import type { QueryIdentity } from './query-identity.ts'
import type { QueryProgress } from './query-progress.ts'

/** Of one version; the query adds what it knows of both. */
export type VersionStatus = Omit<QueryStatus, 'building'>

export interface VersionAspects {
  readonly identity: QueryIdentity
  readonly progress: QueryProgress
  readonly thread: Pick<PluginThread<never>, 'phase' | 'state'>
  readonly holds: Pick<QueryHolds, 'has'>
  readonly failures: Pick<QueryFailures, 'last'>
  readonly lastError: ErrorMemory
}

export function versionStatus(
  version: VersionAspects,
  more: { readonly parked: ParkedCounts; readonly messages: Pick<MessageLine, 'counts'> },
): VersionStatus {
  const { identity, progress, thread, lastError } = version
  const messages = more.messages.counts()
  const lag = progress.lag()
  const mayRun = thread.phase !== 'failed' && thread.phase !== 'stopped'
  return {
    name: identity.name,
    ...(identity.formerly === identity.name ? {} : { formerly: identity.formerly }),
    version: identity.version,
    ...standingOf(version),
    lag,
    lagSeconds: progress.lagSeconds(),
    ratePerSecond: progress.ratePerSecond(),
    parked: more.parked.failed,
    held: more.parked.held,
    progress: !progress.hasCaughtUp && lag > 0 && mayRun ? progress.done() : null,
    positions: Object.fromEntries([...progress.positions].sort(([a], [b]) => a - b)),
    file: identity.file,
    lastError: lastError.last,
    ...(messages === null ? {} : { messages }),
  }
}

type Standing = Pick<QueryStatus, 'state' | 'reason'>

/** The first thing that is in its way. */
function standingOf({
  progress,
  thread,
  holds,
  failures,
  lastError,
}: Omit<VersionAspects, 'identity'>): Standing {
  const { state } = thread
  if (state === 'loading') return { state }
  if (state !== 'running') return { state, ...reasonOf(lastError.last) }
  if (holds.has('pause')) return { state: 'paused' }
  const failure = failures.last()
  if (failure !== null) return { state: 'retrying', ...reasonOf(failure) }
  return { state: progress.isUpToDate() ? 'running' : 'catching-up' }
}

const reasonOf = (error: LastError | null): Pick<Standing, 'reason'> =>
  error === null ? {} : { reason: error.message }

/** For whoever waits for it. */
export function describeStanding(version: Omit<VersionAspects, 'identity'>): string {
  const { state, reason } = standingOf(version)
  return reason === undefined ? state : `${state}: ${reason}`
}

const stillStates: ReadonlySet<QueryState> = new Set(['stopped', 'failed', 'retrying', 'paused'])

/** It handles nothing, at least of one partition. */
export const isStill = ({ state }: Pick<QueryStatus, 'state'>): boolean => stillStates.has(state)

/** What people are told of a query that does not go on, with what to do. Null for one that does, or soon will. */
export function standstillOf({ name, state, reason, lag, building }: QueryStatus): {
  readonly what: string
  readonly because: string | undefined
  readonly todo: string
} | null {
  if (isArchiveWait(building?.reason))
    return {
      what: `query ${name}: its new version is waiting for the archive`,
      because: building?.reason,
      todo: archiveWaitAdvice,
    }
  if (building?.reason !== undefined)
    return {
      what: `query ${name}: its new version does not get further`,
      because: building.reason,
      todo: 'the old one goes on; correct the file',
    }
  const is = (what: string, todo: string) => ({ what: `query ${name} ${what}`, because: reason, todo })
  switch (state) {
    case 'stopped':
      return is('is stopped', 'correct its file; it starts again when that changes')
    case 'failed':
      return is('does not load', 'correct its file; it is tried again by itself')
    case 'retrying':
      if (isArchiveWait(reason)) return is('is waiting for the archive', archiveWaitAdvice)
      return is('is retrying', 'correct its code or what it needs; it goes on where it was')
    case 'paused':
      return is(`is paused, ${lag} entries behind`, `glyn-node queries resume ${name}`)
    default:
      return null
  }
}
