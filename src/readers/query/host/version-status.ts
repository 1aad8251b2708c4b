// Derives the status of a query and the reason why it is stalled. Status, problems, `explain`, `forget` and the errors
// of waiting requests all use this file. README.md lists the states.

import { archiveWaitAdvice } from '../../../core/history/history-offloaded.ts'
import { counted } from '../../../core/text/counted.ts'
import { remedyOr } from '../../../machine/machine-faults.ts'
import type { ErrorMemory, LastError } from '../../../plugin/error-text.ts'
import type { PluginThread } from '../../../plugin/plugin-thread.ts'
import type { QueryState, QueryStatus } from '../query.ts'
import type { ParkedCounts } from '../thread/read-model/parked-entries.ts'
import type { MessageQueue } from './message-queue.ts'
import type { QueryCompletion } from './query-completion.ts'
import type { QueryFailures } from './query-failures.ts'
import type { QueryHolds } from './query-holds.ts'
import type { QueryIdentity } from './query-identity.ts'
import type { QueryProgress } from './query-progress.ts'

/** The status of one version. The lifecycle adds `building`. */
export type VersionStatus = Omit<QueryStatus, 'building'>

export interface VersionAspects {
  readonly identity: QueryIdentity
  readonly progress: QueryProgress
  readonly completion: Pick<QueryCompletion, 'isBuilding' | 'describe'>
  readonly thread: Pick<PluginThread<never, never>, 'phase' | 'state'>
  readonly holds: Pick<QueryHolds, 'has'>
  readonly failures: Pick<QueryFailures, 'last'>
  readonly lastError: ErrorMemory
}

export function versionStatus(
  version: VersionAspects,
  more: { readonly parked: ParkedCounts; readonly messages: Pick<MessageQueue, 'counts'> },
): VersionStatus {
  const { identity, progress, thread, lastError } = version
  const messages = more.messages.counts()
  const lag = progress.lag()
  const incomplete = identity.isServing ? version.completion.describe() : null
  const mayRun = thread.phase !== 'failed' && thread.phase !== 'stopped'
  return {
    name: identity.name,
    ...(identity.formerly === identity.name ? {} : { formerly: identity.formerly }),
    version: identity.version,
    ...stateOf(version),
    ...(identity.declaration?.form === 'function' && { isFunction: true }),
    lag,
    lagSeconds: progress.lagSeconds(),
    ratePerSecond: progress.ratePerSecond(),
    parked: more.parked.failed,
    held: more.parked.held,
    progress: !progress.hasCaughtUp && lag > 0 && mayRun ? progress.done() : null,
    ...(incomplete === null ? {} : { incomplete }),
    positions: Object.fromEntries([...progress.committedPositions()].sort(([a], [b]) => a - b)),
    file: identity.file,
    lastError: lastError.last,
    ...(messages === null ? {} : { messages }),
  }
}

type StateAndReason = Pick<QueryStatus, 'state' | 'reason' | 'fault'>

/** Returns the state, which is determined by the first condition that blocks the query. */
function stateOf({
  progress,
  completion,
  thread,
  holds,
  failures,
  lastError,
}: Omit<VersionAspects, 'identity'>): StateAndReason {
  const { state } = thread
  if (state === 'loading') return { state }
  if (state !== 'running') return { state, ...reasonOf(lastError.last) }
  if (holds.has('pause')) return { state: 'paused' }
  const failure = failures.last()
  if (failure !== null) return { state: 'retrying', ...reasonOf(failure) }
  return { state: progress.isUpToDate() && !completion.isBuilding ? 'running' : 'catching-up' }
}

const reasonOf = (error: LastError | null): Omit<StateAndReason, 'state'> =>
  error === null ? {} : { reason: error.message, ...(error.fault && { fault: error.fault }) }

/** Describes the state and its reason, for the errors of waiting requests. */
export function describeQueryState(version: Omit<VersionAspects, 'identity'>): string {
  const { state, reason } = stateOf(version)
  return reason === undefined ? state : `${state}: ${reason}`
}

const stalledStates: ReadonlySet<QueryState> = new Set(['stopped', 'failed', 'retrying', 'paused'])

/** Whether the query is not processing events, in at least one partition. */
export const isQueryStalled = ({ state }: Pick<QueryStatus, 'state'>): boolean => stalledStates.has(state)

const sourceAdvice =
  'its code is not the cause, and it continues when the events can be read. If another member does not answer, see docs/runbooks/node-and-disk-faults.md#network-faults'

const orderAdvice =
  "if a row needs one from another aggregate, that event must be committed first, and the query must not have `order: 'partition'`; otherwise "

/** Describes a stalled query and what to do about it. Returns null if the query is running or soon will be. */
export function describeQueryStall({
  name,
  state,
  reason,
  fault,
  lag,
  building,
  violatesConstraint,
}: QueryStatus): {
  readonly what: string
  readonly because: string | undefined
  readonly fault?: QueryStatus['fault']
  readonly todo: string
} | null {
  if (building?.fault === 'archive')
    return {
      what: `query ${name}: its new version is waiting for the archive`,
      because: building.reason,
      fault: building.fault,
      todo: archiveWaitAdvice,
    }
  if (building?.fault === 'source')
    return {
      what: `query ${name}: its new version receives no events`,
      because: building.reason,
      fault: building.fault,
      todo: sourceAdvice,
    }
  if (building?.hasTooManyParked === true)
    return {
      what: `query ${name}: its new version cannot take over`,
      because: building.reason,
      todo: `the old one keeps answering; correct the file, or see \`glyn-node queries parked ${name}\` and retry or drop the entries`,
    }
  if (building?.reason !== undefined)
    return {
      what: `query ${name}: its new version is stalled`,
      because: building.reason,
      fault: building.fault,
      todo: `the old one keeps answering; ${building.violatesConstraint ? orderAdvice : ''}${remedyOr(building.fault, 'correct the file')}`,
    }
  const is = (what: string, todo: string) => ({ what: `query ${name} ${what}`, because: reason, fault, todo })
  switch (state) {
    case 'stopped':
      return is(
        'is stopped',
        `${remedyOr(fault, 'correct its file')}; the query restarts when the file changes`,
      )
    case 'failed':
      return is('does not load', `${remedyOr(fault, 'correct its file')}; loading is retried automatically`)
    case 'retrying':
      if (fault === 'archive') return is('is waiting for the archive', archiveWaitAdvice)
      if (fault === 'source') return is('receives no events', sourceAdvice)
      return is(
        'is retrying',
        `${violatesConstraint ? orderAdvice : ''}${remedyOr(fault, 'correct its code, or fix what it depends on')}; it then continues from its checkpoint`,
      )
    case 'paused':
      return is(
        `is paused, with a lag of ${counted(lag, 'entry', 'entries')}`,
        reason === undefined
          ? `glyn-node queries resume ${name}`
          : 'if the old nodes are stopped and this is no rehearsal, run glyn-node resume',
      )
    default:
      return null
  }
}
