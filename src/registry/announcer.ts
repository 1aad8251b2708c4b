// Writes the placement of the partitions led here to the DHT. It writes after an election, when members connect, and
// before the records expire, because the DHT does not republish or replicate values automatically.
import type { Cancel, Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import type { Mesh } from '../mesh/mesh.ts'
import { withDeadline } from '../time/waiting.ts'
import { type PlacementRecord, placementKey, sealPlacementRecord } from './placement-record.ts'

/** The debounce delay. Elections come in bursts and are followed by leadership transfers. */
const settleMs = 700
/**
 * Records expire after two days. Refreshes are rare because each write costs both sides a few milliseconds, and there
 * may be thousands.
 */
const refreshMs = 6 * 60 * 60_000
/** The delay before retrying a record that no peer stored. */
const retryMs = 5000
const putTimeoutMs = 5000

export interface AnnouncerInit {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly log: Log
  readonly scope: string
  /** Returns the record of a partition, or undefined if this node does not lead it. */
  readonly recordOf: (partition: number) => PlacementRecord | undefined
  readonly partitions: () => readonly number[]
  /** The connected members, which store records. Clients store none. */
  readonly holders: () => readonly string[]
}

export interface Announcer {
  /** Call this when the partition has a new leader here, or new replicas. */
  announce(partition: number): void
  /** Call this when something has changed that all records contain. */
  announceAll(): void
  /** Call this when the set of connected members may have changed. */
  holdersChanged(): void
  start(): void
  stop(): void
}

export function createAnnouncer(init: AnnouncerInit): Announcer {
  const { clock, mesh, log } = init
  const waiting = new Set<number>()
  let knownHolders: readonly string[] = []
  let cancelRun: Cancel | undefined
  let cancelRefresh: Cancel = () => {}
  /**
   * Peers refuse a record that is older than their own, so the issue time must increase even if the clock is set back.
   */
  let lastIssuedAtMs = 0
  let isRunning = false
  const stopped = new AbortController()

  function schedule(delayMs: number): void {
    if (stopped.signal.aborted || isRunning) return
    cancelRun ??= clock.after(delayMs, () => {
      cancelRun = undefined
      void run()
    })
  }

  /** Writes one record at a time, so that the DHT never becomes a hot path. */
  async function run(): Promise<void> {
    isRunning = true
    const failed: number[] = []
    for (const partition of waiting) {
      if (stopped.signal.aborted) break
      waiting.delete(partition)
      if (!(await put(partition))) failed.push(partition)
    }
    isRunning = false
    for (const partition of failed) waiting.add(partition)
    if (waiting.size > 0) schedule(failed.length > 0 ? retryMs : settleMs)
  }

  /** Returns false if the write must be retried. */
  async function put(partition: number): Promise<boolean> {
    const record = init.recordOf(partition)
    if (record === undefined) return true
    const issuedAtMs = Math.max(record.issuedAtMs, lastIssuedAtMs + 1)
    lastIssuedAtMs = issuedAtMs
    try {
      const value = await sealPlacementRecord({ ...record, issuedAtMs }, mesh)
      const key = placementKey(init.scope, partition)
      const write = (signal: AbortSignal): ReturnType<Mesh['putRecord']> =>
        mesh.putRecord(key, value, { signal })
      const { acknowledged } = await withDeadline(clock, putTimeoutMs, write, stopped.signal)
      // A node without peers needs no acknowledgement. Its own copy answers lookups.
      return acknowledged > 0 || mesh.connectedPeers().length === 0
    } catch (error) {
      if (!stopped.signal.aborted)
        log.debug({ partition, error: String(error) }, 'registry: a record could not be written; retrying')
      return false
    }
  }

  function announceAll(): void {
    for (const partition of init.partitions())
      if (init.recordOf(partition) !== undefined) waiting.add(partition)
    if (waiting.size > 0) schedule(settleMs)
  }

  function holdersChanged(): void {
    const holders = init.holders()
    const isNew = holders.some(peerId => !knownHolders.includes(peerId))
    knownHolders = holders
    if (isNew) announceAll()
  }

  function scheduleRefresh(): void {
    cancelRefresh = clock.after(refreshMs, () => {
      announceAll()
      scheduleRefresh()
    })
  }

  return {
    announce(partition) {
      waiting.add(partition)
      schedule(settleMs)
    },
    announceAll,
    holdersChanged,
    start() {
      mesh.onPeerChange(holdersChanged)
      scheduleRefresh()
    },
    stop() {
      stopped.abort()
      cancelRun?.()
      cancelRefresh()
      waiting.clear()
    },
  }
}
