// Brings the archive and the key copy up to date before a node stops, or logs what they lack.
//
// A restore point needs a quorum in every partition, and a stopping node cannot know whether the others are about to stop, too. So every
// member asks the writer for a final copy and stays until it is made, and the writer stays until it has answered them.

import type { ClusterLookup } from '../../../cluster/cluster-lookup.ts'
import { waitUntil } from '../../../cluster/joining/enter-cluster.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { cutsAggregate } from '../../../core/history/event-order.ts'
import type { Positions } from '../../../core/history/position.ts'
import { parseToken } from '../../../core/history/token.ts'
import type { Log } from '../../../core/log.ts'
import { controllerPartition } from '../../../core/partitions/partition-of.ts'
import type { Feed } from '../../../pubsub/feed.ts'
import type { Entry } from '../../../raft/entry.ts'
import type { LogReader } from '../../../raft/raft.ts'
import { checkpointType } from '../../../readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { decodeRecord } from '../../../store/record-codec.ts'
import { pause, repeat, withHardDeadline, within } from '../../../time/waiting.ts'
import type { KeyCopier } from '../keys/key-copier.ts'
import { positionsOf } from './archive-tail.ts'
import type { Archiver } from './archiver.ts'
import { defineWriterCall, type WriterCallsInit, withinCall } from './writer-calls.ts'

/** The part of the time that is kept for finding out what is missing. */
const reportMsMin = 500
/** The time for the writer's responses to leave before it disconnects. */
const lingerMs = 100
const quorumPollIntervalMs = 100
/** The message names this many partitions. The fields of the log line have all of them. */
const namedPartitionsMax = 8

/**
 * Returns within `timeoutMs`, with an error if the copies may lack something, and the cluster does not keep running to complete them.
 * It never rejects. A fatal error may close the node and its store at any point of it.
 */
export type FinalCopy = (timeoutMs: number) => Promise<GlynError | null>

export interface FinalCopyNeeds extends WriterCallsInit {
  readonly log: Log
  readonly feed: Pick<Feed, 'heads'>
  readonly store: { log(partition: number): LogReader }
  readonly lookup: Pick<ClusterLookup, 'missingOf' | 'hasQuorumWithout'>
  readonly membership: { isStopping(peerId: string): boolean }
  readonly dataPartitions: () => readonly number[]
  readonly isLocal: (partition: number) => boolean
}

const bookkeepingTypes = [checkpointType, cutsAggregate.type]

/** Stopping nodes still append empty entries, checkpoints and ordering barriers. A restore does not need those. */
export const isBookkeeping = (entry: Entry | undefined): boolean =>
  entry?.kind === 'noop' ||
  entry?.kind === 'config' ||
  (entry?.kind === 'command' && bookkeepingTypes.includes(decodeRecord(entry.payload).aggregate.type))

export function createFinalCopy(
  init: FinalCopyNeeds,
  { archiver, keyCopier }: { readonly archiver: Archiver; readonly keyCopier: KeyCopier | undefined },
): FinalCopy {
  const { clock, log, feed, controller, lookup, closed } = init
  const { self } = init.members
  const requests = { pending: 0, answeredAtMs: Number.NEGATIVE_INFINITY }

  const hasQuorumsWithout = (isLeaving: (peerId: string) => boolean): boolean =>
    [controllerPartition, ...init.dataPartitions()].every(id => lookup.hasQuorumWithout(id, isLeaving))

  function describeWait(): string {
    const keys = keyCopier?.state().problem ?? null
    return (
      archiver.state().problem ?? (keys === null ? 'the copy did not finish in time' : `key copy: ${keys}`)
    )
  }

  const askWriter = defineWriterCall(init, 'archive.final-copy', async (from: string, options) => {
    // The keys are copied even if the events cannot be.
    const work = (signal: AbortSignal): Promise<void> =>
      archiver.flush(signal).finally(() => keyCopier?.sync())
    requests.pending += 1
    try {
      await withinCall(clock, options, work, describeWait)
      return null
    } finally {
      requests.pending -= 1
      if (from !== self) requests.answeredAtMs = clock.now()
    }
  })

  /** Returns why the copy was not confirmed, or null. */
  async function copy(timeoutMs: number): Promise<string | null> {
    const deadline = clock.now() + timeoutMs
    const noQuorum = new AbortController()
    const stopPolling = repeat(clock, quorumPollIntervalMs, () => {
      if (!closed.aborted && lookup.missingOf(controllerPartition)?.hasMajority === false)
        noQuorum.abort(new GlynError('UNAVAILABLE', 'too few members are running to make a restore point'))
    })
    const work = async (signal: AbortSignal): Promise<void> => {
      // A writer that has just handed over the controller knows where the archive ends. Its successor has to list the archive first.
      const hasHandedOver = archiver.canSync() && !controller.isLeader()
      const isFlushed =
        hasHandedOver &&
        (await archiver.flush(signal).then(
          () => true,
          () => false,
        ))
      if (isFlushed && keyCopier === undefined) return
      await askWriter(self, { timeoutMs: Math.max(1, deadline - clock.now()), signal })
    }
    try {
      const late = (): Error => new GlynError('TIMEOUT', describeWait())
      await withHardDeadline(clock, timeoutMs, work, { late, outer: noQuorum.signal })
      return null
    } catch (error) {
      return messageOf(error)
    } finally {
      stopPolling()
    }
  }

  /** What this node last wrote is a lower bound, for when the location does not answer. */
  async function archivedPositions(timeoutMs: number): Promise<Positions | null> {
    const ends = await within(
      clock,
      timeoutMs,
      archiver.readEnds().catch(() => null),
    )
    if (ends != null) return positionsOf(ends)
    const { token, copying } = archiver.state()
    return token === undefined || copying !== null ? null : parseToken(token)
  }

  function lastEntryWithContent(partition: number, head: number, archivedIndex: number): number {
    if (closed.aborted) return head
    const entries = init.store.log(partition)
    let index = head
    while (index > archivedIndex && isBookkeeping(entries.entries(index, index, 1)[0])) index -= 1
    return index
  }

  async function reportMissing(reason: string, timeoutMs: number): Promise<GlynError | null> {
    const { location } = archiver.state()
    const archived = await archivedPositions(timeoutMs)
    // The members that hold the other partitions report those.
    const missing = [...feed.heads()]
      .filter(([partition]) => closed.aborted || init.isLocal(partition))
      .map(([partition, head]) => {
        const archivedIndex = archived?.get(partition) ?? 0
        return {
          partition,
          first: archivedIndex + 1,
          last: archived === null ? head : lastEntryWithContent(partition, head, archivedIndex),
        }
      })
      .filter(({ partition, first, last }) => partition !== controllerPartition && first <= last)
    const advice =
      'Keep the data directories until "glyn-node archive sync" has succeeded on the running cluster'
    if (missing.length === 0) {
      const text = `archive: no final copy was confirmed: ${reason}. The archive has every event that this node holds`
      const ofKeys = `${text}, but the key copy may lack the newest keys. ${advice}`
      if (keyCopier === undefined) log.info({ location }, text)
      else log.warn({ location }, ofKeys)
      // Without every quorum, no copy can be confirmed. The member whose stop took a quorum away has reported a failure.
      const isFailure = keyCopier !== undefined && (closed.aborted || hasQuorumsWithout(() => false))
      return isFailure ? new GlynError('UNAVAILABLE', ofKeys) : null
    }
    const ranges = missing
      .slice(0, namedPartitionsMax)
      .map(
        ({ partition, first, last }) =>
          `${archived === null ? 'up' : first} to ${last} of partition ${partition}`,
      )
    if (missing.length > ranges.length)
      ranges.push(`those of ${missing.length - ranges.length} more partitions`)
    const lacks =
      archived === null
        ? 'It is not known whether the archive has the entries'
        : 'The archive lacks the entries'
    const text = `archive: the final copy failed: ${reason}. ${lacks} ${ranges.join(', ')}. ${advice}`
    log.warn(archived === null ? { location } : { location, missing }, text)
    return new GlynError('UNAVAILABLE', text)
  }

  return async timeoutMs => {
    const deadline = clock.now() + timeoutMs
    const leftMs = (): number => Math.max(0, deadline - clock.now())
    const reason = await copy(Math.max(0, timeoutMs - reportMsMin))
    if (reason !== null) {
      const failure = await reportMissing(reason, leftMs())
      const isLeaving = (peerId: string): boolean => peerId === self || init.membership.isStopping(peerId)
      return !closed.aborted && hasQuorumsWithout(isLeaving) ? null : failure
    }
    log.info({ location: archiver.state().location }, 'archive: the final copy is complete')
    await waitUntil(() => requests.pending === 0, { clock, timeoutMs: leftMs() })
    if (clock.now() - requests.answeredAtMs < lingerMs) await pause(clock, Math.min(lingerMs, leftMs()))
    return null
  }
}
