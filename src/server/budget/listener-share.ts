// The part of a node's memory that strangers may occupy through one listener.
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import type { Log } from '../../core/log.ts'
import type { StreamKind } from '../../core/meters/unsent-bytes.ts'
import { readDescriptorLimit } from '../../machine/descriptor-reserve.ts'
import { returnFreedMemory } from '../../machine/return-freed-memory.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { type DropReason, FairPool, type PoolLimits } from './fair-pool.ts'

export const kib = 1024
export const mib = 1024 * kib

/** A response that can be charged for bytes that several responses share. */
export interface Payer {
  charge(bytes: number): void
}

export interface ListenerShare {
  readonly name: 'web' | 'http'
  /** In bytes. */
  readonly memory: FairPool
  /** The static files that are being sent. */
  readonly files: FairPool
  /** A connection costs at least this much, so that the share is used up before the file descriptors are. */
  readonly connectionBytesMin: number
  /** The payers of each unsent message. The first one is charged. */
  readonly messages: Map<object, Set<Payer>>
  readonly unsentBytes: Map<StreamKind, number>
  readonly closedStreams: Map<StreamKind, number>
  readonly dropped: Record<'memory' | 'files', Map<DropReason, number>>
  /** Counts and logs a client that has lost its place. */
  noteDropped(bound: 'memory' | 'files', reason: DropReason, client: string): void
}

/** What the rest of a node needs, at the least. */
const ownBytes = 256 * mib
/** An open file, with the chunks that are being read and sent. */
const fileBytes = 192 * kib
/** Returning freed memory takes 10 to 40 ms. */
const returnIntervalMs = 250

/** docs/reference/limits.md states these for users. */
export function createListenerShare(name: ListenerShare['name'], log: Log): ListenerShare {
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || totalmem())
  const heapBytes = getHeapStatistics().heap_size_limit
  const ofWeb = Math.max(32 * mib, Math.min(((memoryBytes - ownBytes) * 3) / 8, heapBytes / 2, 2048 * mib))
  const max = Math.floor(name === 'web' ? ofWeb : ofWeb / 4)
  const connectionBytesMin = Math.ceil(max / (0.7 * readDescriptorLimit()))
  const filesMax = Math.min(512, Math.floor(max / 2 / fileBytes))
  const dropped = { memory: new Map(), files: new Map() }
  let returnedMs = Number.NEGATIVE_INFINITY

  /** Dropped clients leave holes that the next ones may not fit into, and that would add up to more than the share. */
  function returnMemoryIfShort(): void {
    if (systemClock.now() - returnedMs < returnIntervalMs) return
    if (process.memoryUsage.rss() > memoryBytes / 2) returnFreedMemory()
    returnedMs = systemClock.now()
  }

  const noteDropped: ListenerShare['noteDropped'] = (bound, reason, client) => {
    returnMemoryIfShort()
    increase(dropped[bound], reason, 1)
    throttledLog(log, systemClock, `${name} ${bound} ${reason}`).warn(
      { listener: name, bound, reason, client },
      `${name}: ${shortages[bound]}, so the node ${actions[reason]}. If this load is legitimate, give the node more memory and file descriptors, or add nodes`,
    )
  }
  const createPool = (bound: keyof typeof dropped, limits: PoolLimits): FairPool =>
    new FairPool(limits, systemClock, (reason, client) => noteDropped(bound, reason, client))

  return {
    name,
    memory: createPool('memory', {
      max,
      reserve: max / 8,
      floor: Math.max(512 * kib, 4 * connectionBytesMin),
      queuedMax: max / 4,
      waitMs: 5000,
    }),
    // Requests that wait for a file are counted in `memory`.
    files: createPool('files', {
      max: filesMax,
      reserve: filesMax / 2,
      floor: 4,
      queuedMax: Number.POSITIVE_INFINITY,
      waitMs: 30_000,
    }),
    connectionBytesMin,
    messages: new Map(),
    unsentBytes: new Map(),
    closedStreams: new Map(),
    dropped,
    noteDropped,
  }
}

const shortages = { memory: 'clients hold too much', files: 'too many files are being sent' }
const actions: Record<DropReason, string> = {
  stalled: 'dropped a stalled client',
  displaced: 'cut a request of the address that holds the most',
  refused: 'refused a client that was waiting',
}

export function increase<Key>(counts: Map<Key, number>, key: Key, amount: number): void {
  counts.set(key, (counts.get(key) ?? 0) + amount)
}
