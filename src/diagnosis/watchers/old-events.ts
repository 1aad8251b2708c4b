// Checks that the archive is undamaged, and that events which were offloaded to it can be read.
import { archiveWaitAdvice, isArchiveWait } from '../../core/history-offloaded.ts'
import type { Finding } from '../health-check.ts'
import type { StatusSources } from '../status-sources.ts'

/** Offloaded events must be intact in the archive, and reachable. */
export function checkOffloadedEvents({ running }: StatusSources): Finding[] {
  return running.flatMap(({ peerId, name, archive }): Finding[] => {
    if (archive === undefined || archive === null) return []
    const { location, damage = null, left } = archive
    const offloadLocation = left?.location ?? location
    const damaged: Finding[] =
      damage === null
        ? []
        : [
            {
              id: `${peerId}/damage`,
              what: `node ${name} has found the archive ${location} damaged`,
              because: damage,
              todo: 'the writer repairs it if a node still has those events. Otherwise put the object back from a copy of the archive, and run glyn-node archive repair. Until then, glyn-node restore recovers everything except the damaged range, and no event is offloaded to a damaged object',
            },
          ]
    const unreadable: Finding[] =
      left === undefined || left.problem === null
        ? []
        : [
            {
              id: `${peerId}/away`,
              what: `old events that node ${name} has offloaded to the archive ${offloadLocation} cannot be read`,
              because: left.problem,
              todo:
                offloadLocation === location
                  ? 'fix the archive. Readers that need these events wait, and everything else continues'
                  : `start the node with --archive ${offloadLocation}, or replace the contents of ${location} with a copy of that archive`,
            },
          ]
    const blocked: Finding[] =
      left === undefined || left.heldUpBy === null
        ? []
        : [
            {
              id: `${peerId}/held`,
              what: `old events stay on node ${name}: ${left.heldUpBy}`,
              todo: null,
              tone: 'note',
            },
          ]
    return [...damaged, ...unreadable, ...blocked]
  })
}

/** A reader keeps its last error after it has recovered. One that still waits has failed more recently than this. */
const recentErrorMs = 60_000

/** The finding for a handler, process manager or consumer that waits for offloaded events. Null if it does not. */
export function archiveWaitOf(
  reader: {
    readonly state: string
    readonly lag: number
    readonly lastError: { readonly message: string; readonly time: string } | null
  },
  name: string,
  { running, nowMs }: Pick<StatusSources, 'running' | 'nowMs'>,
): Omit<Finding, 'id'> | null {
  const { state, lag, lastError } = reader
  if (lag === 0 || lastError === null || !isArchiveWait(lastError.message)) return null
  const isFetchFailing = running.some(({ archive }) => (archive?.left?.problem ?? null) !== null)
  const isRecent = nowMs - Date.parse(lastError.time) < recentErrorMs
  if (state !== 'retrying' && !(state === 'running' && isFetchFailing && isRecent)) return null
  return { what: `${name} is waiting for the archive`, because: lastError.message, todo: archiveWaitAdvice }
}
