// Applies removals: each replica scans its log for committed tombstones and marks the affected events in its store. The
// tombstone is the only source of truth. The scan position is saved occasionally, and after a crash the same removals
// are marked again.

import type { MemberCalls } from '../../cluster/member-calls.ts'
import { isDeletion, removedEventType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import { readWithFetch } from '../../store/read-with-fetch.ts'
import { removalsOf, removingTypes } from '../../store/removed-events.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { LocalStore } from '../../store/store.ts'
import { createOneAtATime, pause, repeat } from '../../time/waiting.ts'

/** A replica that missed the notification of a removal finds it within this interval. */
const scanIntervalMs = 60_000
/** Extra scans after startup, while a new or restarted node catches up on removals that it was never notified of. */
const earlyScansMs = [1000, 2000, 4000, 8000, 12_000, 16_000, 24_000, 32_000, 45_000]
/** How long a replica waits for a notified removal to be committed locally. */
const commitMsMax = 5000
const commitPollIntervalMs = 20
/** One scan step blocks the node for a few milliseconds. */
const entriesPerStep = 5000
/** The store accepts a few dozen removals per call. */
const marksAtOnce = 50
/** The maximum number of entries that are scanned again after a restart. */
const unsavedEntriesMax = 50_000

interface ScanCheckpoint {
  readonly index: number
  /** The hash of that entry. The checkpoint is invalid in any other history. */
  readonly hash: string
}

interface ScanRequest {
  readonly partition: number
  readonly index: number
  /** Only the entry at `index` is urgent. */
  readonly isSingle?: boolean
}

export interface RemovalMarks {
  /** Resolves when every responding replica has applied the removals up to this entry. The others follow soon. */
  notify(partition: number, index: number): Promise<void>
  /**
   * Like `notify`, for the removal in this one entry. It skips the scan of earlier entries, which takes seconds on a
   * busy node.
   */
  notifyEntry(partition: number, index: number): Promise<void>
  /** Applies all committed removals to the local store, and returns the index that the scan has reached. */
  scan(partition: number): Promise<number>
  /** Like `scan`, for all partitions. */
  scanAll(): Promise<void>
  /** Calls the listener after the events of a deleted aggregate have left the local store. */
  onDeleted(listener: () => void): void
  start(): void
  stop(): void
}

const settingOf = (partition: number): string => `removals/${partition}`

export interface RemovalMarksNeeds {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly log: Log
  readonly store: Pick<
    LocalStore,
    | 'settings'
    | 'write'
    | 'log'
    | 'readPartition'
    | 'readAggregate'
    | 'fetch'
    | 'removeEvents'
    | 'eventKinds'
    | 'archivable'
  >
  readonly engine: Pick<PartitionEngine, 'status' | 'group'>
  readonly dataPartitions: () => readonly number[]
  /** The peer ids of the nodes that hold or are receiving the partition's log. */
  readonly replicasOf: (partition: number) => readonly string[]
}

export function createRemovalMarks(needs: RemovalMarksNeeds): RemovalMarks {
  const { members, clock, log, store, engine } = needs
  const scanned = new Map<number, number>()
  const saved = new Map<number, number>()
  const listeners: (() => void)[] = []
  const turns = createOneAtATime()
  const stopped = new AbortController()
  let cancel = (): void => {}

  /**
   * The last index that is both committed and durable. A replica can learn of a commit before it has written the entry.
   */
  function readableIndexOf(partition: number): number {
    const { commitIndex = 0, durableIndex = 0 } = engine.status(partition) ?? {}
    return Math.min(commitIndex, durableIndex)
  }

  /**
   * Returns where to resume. A dropped or different log is scanned from the start, except for offloaded entries, which
   * were scanned earlier.
   */
  function scanPositionOf(partition: number): number {
    const known = scanned.get(partition)
    if (known !== undefined && known <= readableIndexOf(partition)) return known
    const first = store.archivable?.lastArchived(partition)?.lastIndex ?? 0
    const text = store.settings().get(settingOf(partition))
    if (text === undefined) return first
    const { index, hash } = JSON.parse(text) as ScanCheckpoint
    const isSame = index > first && index <= readableIndexOf(partition) && hashAt(partition, index) === hash
    return isSame ? index : first
  }

  const hashAt = (partition: number, index: number): string | undefined => {
    const hash = store.log(partition).hash(index)
    return hash === undefined ? undefined : Buffer.from(hash).toString('base64url')
  }

  async function saveCheckpoint(partition: number, index: number): Promise<void> {
    const hash = hashAt(partition, index)
    if (hash === undefined) return
    saved.set(partition, index)
    const checkpoint: ScanCheckpoint = { index, hash }
    const settings = { [settingOf(partition)]: JSON.stringify(checkpoint) }
    await store.write({ partitions: [], snapshots: [], settings })
  }

  /** Marks the removals in one page of the range, and returns where that page ends. */
  async function markPage(partition: number, afterIndex: number, throughIndex: number) {
    const range = { afterIndex, throughIndex, limit: marksAtOnce, filter: { eventTypes: removingTypes } }
    const page = await readWithFetch(store, () => store.readPartition(partition, range))
    const removals = await readWithFetch(store, () => page.events.flatMap(one => removalsOf(one, store)))
    for (let at = 0; at < removals.length; at += marksAtOnce)
      await store.removeEvents(partition, removals.slice(at, at + marksAtOnce))
    if (removals.length > 0) engine.group(partition)?.dropCache()
    if (page.events.some(isDeletion)) for (const listener of listeners) listener()
    return { throughIndex: page.throughIndex, hasRemovals: removals.length > 0 }
  }

  async function scanPartition(partition: number): Promise<void> {
    const afterIndex = scanPositionOf(partition)
    // The end is fixed now. On a busy node, a scan that followed the commit index might never finish.
    const endIndex = readableIndexOf(partition)
    const markNextPage = async (after: number): ReturnType<typeof markPage> => {
      const through = Math.min(endIndex, readableIndexOf(partition), after + entriesPerStep)
      const isOver = through <= after || stopped.signal.aborted
      return isOver ? { throughIndex: after, hasRemovals: false } : await markPage(partition, after, through)
    }
    let reached = afterIndex
    let hasRemoved = false
    const range = { partition, afterIndex, throughIndex: endIndex }
    for await (const page of scanPages(markNextPage, { ...range, onStall: 'stop', clock })) {
      hasRemoved ||= page.hasRemovals
      reached = page.throughIndex
      scanned.set(partition, reached)
    }
    if (hasRemoved || reached - (saved.get(partition) ?? 0) > unsavedEntriesMax)
      await saveCheckpoint(partition, reached)
  }

  async function scanAll(): Promise<void> {
    const hasAny = store.eventKinds(removedEventType).length > 0
    for (const partition of needs.dataPartitions()) {
      if (stopped.signal.aborted) return
      // No committed event is a tombstone.
      if (!hasAny) scanned.set(partition, readableIndexOf(partition))
      else await scanPartition(partition)
    }
  }

  async function handleScanRequest({ partition, index, isSingle }: ScanRequest): Promise<void> {
    for (const untilMs = clock.now() + commitMsMax; readableIndexOf(partition) < index;) {
      if (clock.now() >= untilMs || stopped.signal.aborted) return
      await pause(clock, commitPollIntervalMs, stopped.signal)
    }
    if (isSingle === true) await markPage(partition, index - 1, index)
    else await turns.run(() => scanPartition(partition))
  }

  const requestScan = members.method('removals.look', 'open-in-outage', handleScanRequest)

  async function notifyReplicas(request: ScanRequest): Promise<void> {
    const { partition, index } = request
    const requests = needs
      .replicasOf(partition)
      .map(peerId => requestScan.on(peerId, request, { timeoutMs: commitMsMax }))
    for (const result of await Promise.allSettled(requests))
      if (result.status === 'rejected')
        log.debug(
          { partition, index, error: String(result.reason) },
          'removed events: a replica could not be notified, and will remove them later',
        )
  }

  return {
    onDeleted: listener => void listeners.push(listener),
    notify: (partition, index) => notifyReplicas({ partition, index }),
    notifyEntry: (partition, index) => notifyReplicas({ partition, index, isSingle: true }),
    async scan(partition) {
      await turns.run(() => scanPartition(partition))
      return scanPositionOf(partition)
    },
    scanAll: () => turns.run(scanAll),
    start() {
      const scanInBackground = async (): Promise<void> => {
        try {
          await turns.run(scanAll)
        } catch (error) {
          if (stopped.signal.aborted) return
          const text = 'removed events: the log cannot be scanned; retrying in a minute'
          log.warn({ error: String(error), fault: faultOf(error) }, text)
        }
      }
      clock.soon(() => void scanInBackground())
      const ends = [
        ...earlyScansMs.map(ms => clock.after(ms, () => void scanInBackground())),
        repeat(clock, scanIntervalMs, scanInBackground),
      ]
      cancel = () => ends.forEach(end => void end())
    },
    stop() {
      stopped.abort()
      cancel()
    },
  }
}
