// Writes confirmed entries and snapshots to the cache, one transaction at a time, and then notifies the listeners.
import { invariant } from '../core/assert.ts'
import type { Entry } from '../raft/entry.ts'
import { entryBytes } from '../raft/entry-bytes.ts'
import type { HardState } from '../raft/raft.ts'
import { retryWhenOverloaded } from '../replication/raft-writes.ts'
import { emptyHardState } from '../store/check-write.ts'
import { hardStateAfter } from '../store/sent-blocks.ts'
import type { LocalStore, PartitionWrite, Snapshot } from '../store/store.ts'
import type { EngineContext } from './engine-context.ts'
import { endOf } from './log-end.ts'
import type { LogGroup } from './log-group.ts'

/** A larger write is not kept in memory for its readers. */
const recentBytesMax = 256 * 1024

export interface CacheWriter {
  /** Accepts confirmed entries that follow `group.accepted`. */
  append(group: LogGroup, entries: readonly Entry[]): void
  addSnapshot(snapshot: Snapshot): void
  /** Starts a write of everything accepted, unless one is in flight. */
  flush(): void
  isIdle(): boolean
  /** The age of the write in flight, or 0 if there is none. */
  waitedMs(): number
}

/** Returns a function that turns a partition's next confirmed entries into a write. They are committed, all of them. */
export function createCacheWrites(
  store: Pick<LocalStore, 'recover'>,
): (partition: number, entries: readonly Entry[]) => PartitionWrite {
  const hardStates = new Map<number, HardState>(store.recover().map(one => [one.partition, one.hardState]))
  return (partition, entries) => {
    const last = entries.at(-1)
    invariant(last !== undefined, 'a write to the cache has no entries')
    const hardState = hardStateAfter(hardStates.get(partition) ?? emptyHardState, last)
    hardStates.set(partition, hardState)
    return { partition, hardState, truncateFrom: null, entries }
  }
}

export function createCacheWriter(
  context: EngineContext,
  init: { readonly store: LocalStore; readonly onFailed: (error: unknown) => void },
): CacheWriter {
  const { store } = init
  const writeOf = createCacheWrites(store)
  let waiting = new Map<LogGroup, readonly Entry[]>()
  let snapshots: Snapshot[] = []
  let state: 'idle' | 'writing' | 'failed' = 'idle'
  let startedAt = 0

  function flush(): void {
    if (state !== 'idle' || waiting.size + snapshots.length === 0) return
    const written = waiting
    const partitions = [...written].map(([{ partition }, entries]) => writeOf(partition, entries))
    const batch = { partitions, snapshots, settings: {} }
    waiting = new Map()
    snapshots = []
    state = 'writing'
    startedAt = context.clock.now()
    context.settle(
      retryWhenOverloaded({ store, clock: context.clock }, batch),
      () => {
        state = 'idle'
        flush()
        for (const [group, entries] of written) publish(group, entries)
      },
      error => {
        state = 'failed'
        init.onFailed(error)
      },
    )
  }

  function publish(group: LogGroup, entries: readonly Entry[]): void {
    const from = group.cached.index + 1
    const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0)
    group.cached = endOf(entries.at(-1) ?? group.cached)
    group.recent = bytes <= recentBytesMax ? entries : []
    // A leadership starts only when the cache is complete, so a leader has proposed all of these entries itself.
    if (group.isLeading) group.pendingBytes -= bytes
    group.listener.committed({ from, to: group.cached.index })
    if (group.phase === 'opening') group.serve()
    if (group.phase !== 'serving') context.schedule(group)
  }

  return {
    append(group, entries) {
      const [first] = entries
      const last = entries.at(-1)
      if (first === undefined || last === undefined) return
      invariant(
        first.index === group.accepted.index + 1 && last.index <= group.confirmed.index,
        () =>
          `partition ${group.partition}: entries ${first.index} to ${last.index} cannot enter a cache that ends at ` +
          `${group.accepted.index}, with ${group.confirmed.index} confirmed`,
      )
      group.accepted = endOf(last)
      waiting.set(group, waiting.get(group)?.concat(entries) ?? entries)
    },
    addSnapshot(snapshot) {
      if (state !== 'failed') snapshots.push(snapshot)
    },
    flush,
    isIdle: () => state !== 'writing',
    waitedMs: () => (state === 'writing' ? context.clock.now() - startedAt : 0),
  }
}
