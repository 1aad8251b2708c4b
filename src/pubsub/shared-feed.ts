// The feed of a node on a shared store. Every node reads the store directly, and gossip only triggers an earlier poll.

import { isForReaders } from '../core/aggregate/system-types.ts'
import type { Cancel, Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import type { EntryRef, StoredEvent } from '../core/events/record.ts'
import type { Log } from '../core/log.ts'
import {
  createSharedLog,
  type LogRange,
  type ReadEntry,
  type SharedLog,
  type Truncation,
} from '../store/shared-log.ts'
import { oncePerTurn, pause } from '../time/waiting.ts'
import type { Feed } from './feed.ts'

/**
 * The interval for polling the store's heads. Nothing depends on gossip, and other programs also write to the store.
 */
const pollIntervalMs = 1000
/** Hints within this time are combined into one poll. */
const hintMs = 5
/** The delay before a retry if the store does not return the entries that its head promised. */
const emptyPageMs = 100
/** The number of cached pages. Several queries often read the same page in succession. */
const pagesMax = 32

export interface SharedFeedInit {
  readonly store: Parameters<typeof createSharedLog>[0]['store']
  readonly clock: Clock
  readonly log: Log
  /** Every data partition. */
  readonly partitions: () => readonly number[]
  /** Called when a partition has advanced. */
  readonly onHead: (partition: number, index: number) => void
  /** The newest entries that the node had read in its previous run. */
  readonly newestRead: ReadonlyMap<number, ReadEntry>
  /** Stores the newest read entries. It is called at most once per second, and on stop. */
  readonly saveNewestRead: (newest: ReadonlyMap<number, ReadEntry>) => void
}

export interface SharedFeed extends Feed {
  readonly log: SharedLog
  onTruncated(listener: (truncation: Truncation) => void): () => void
  headOf(partition: number): number
  /** Records that this node has appended up to this index. */
  appended(partition: number, index: number): void
  /** Polls the store, and resolves with the heads as of some moment after the call. */
  refresh(): Promise<ReadonlyMap<number, number>>
}

interface Page {
  readonly events: readonly StoredEvent[]
  readonly throughIndex: number
  readonly last: EntryRef
}

export function createSharedFeed(init: SharedFeedInit): SharedFeed {
  const { clock } = init
  const listeners = new Set<() => void>()
  const notifyListeners = oncePerTurn(clock, () => {
    for (const listener of [...listeners]) listener()
  })
  const notifyAdvance = (): void => {
    if (listeners.size > 0) notifyListeners()
  }
  const lossListeners = new Set<(truncation: Truncation) => void>()
  /** The cached pages by range, each with the partition's head at the time of the read. */
  const pages = new Map<string, { readonly head: number; readonly page: Promise<Page> }>()
  let cancelPoll: Cancel = () => {}
  let hint: Cancel | undefined
  let saved = ''

  const log = createSharedLog({
    ...init,
    onHead(partition, index) {
      init.onHead(partition, index)
      notifyAdvance()
    },
    onTruncated(truncation) {
      pages.clear()
      for (const listener of [...lossListeners]) listener(truncation)
      notifyAdvance()
    },
  })

  function save(): void {
    const newest = log.newestRead()
    const text = JSON.stringify([...newest])
    if (text !== saved) init.saveNewestRead(newest)
    saved = text
  }

  function schedulePoll(): void {
    cancelPoll = clock.after(pollIntervalMs, () => {
      log.poll()
      save()
      schedulePoll()
    })
  }

  async function readPage(partition: number, range: LogRange): Promise<Page> {
    try {
      const { rows, last } = await log.read(partition, range)
      return { events: rows.filter(isForReaders), throughIndex: last.index, last }
    } catch (error) {
      if (hasCode(error, 'UNAVAILABLE')) await pause(clock, emptyPageMs)
      throw error
    }
  }

  function sharedPage(partition: number, range: LogRange): Promise<Page> {
    const { afterIndex, limit, last, filter } = range
    const name = JSON.stringify([partition, afterIndex, limit, last?.hash, filter])
    const head = log.headOf(partition)
    const known = pages.get(name)
    if (known?.head === head) return known.page
    const page = readPage(partition, range)
    pages.delete(name)
    pages.set(name, { head, page })
    page.catch(() => {
      if (pages.get(name)?.page === page) pages.delete(name)
    })
    for (const oldest of pages.keys()) {
      if (pages.size <= pagesMax) break
      pages.delete(oldest)
    }
    return page
  }

  return {
    log,
    heads: () => new Map(init.partitions().map(partition => [partition, log.headOf(partition)])),
    updateHead: log.learn,
    headOf: log.headOf,
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    onTruncated(listener) {
      lossListeners.add(listener)
      return () => lossListeners.delete(listener)
    },
    readableThrough: log.headOf,
    async read(partition, range, { signal }) {
      if (range.afterIndex >= log.headOf(partition)) return { events: [], throughIndex: range.afterIndex }
      signal.throwIfAborted()
      return await sharedPage(partition, range)
    },
    committed() {},
    appended: log.learn,
    receive({ heads }) {
      if (hint !== undefined || !heads.some(({ partition, index }) => index > log.headOf(partition))) return
      hint = clock.after(hintMs, () => {
        hint = undefined
        log.poll()
      })
    },
    refresh: log.refresh,
    start() {
      log.poll()
      schedulePoll()
    },
    stop() {
      save()
      cancelPoll()
      hint?.()
      listeners.clear()
      lossListeners.clear()
    },
  }
}
