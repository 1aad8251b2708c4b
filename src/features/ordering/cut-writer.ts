// Runs on the leader of partition 1 and writes the cuts (ordering barriers) that define the global order. See
// `event-order.ts` in the core.

import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import {
  cutsKey,
  cutsPartition,
  newReaches,
  orderByTime,
  type Reach,
  type Stretch,
} from '../../core/event-order.ts'
import { HistoryOffloaded } from '../../core/history-offloaded.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { RaftEngine } from '../../replication/raft-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { backoffMs, nextTurn, within } from '../../time/waiting.ts'

/** The interval between cuts while a reader waits for them. */
const awaitedPaceMs = 50
/** The interval otherwise. Cuts stay in the log permanently, and later readers need no finer order. */
const idlePaceMs = 1000
/** An active reader announces itself at least this often. */
const awaitedMs = 5000
const failureBackoff = { backoffMsMin: awaitedPaceMs, backoffMsMax: 5000 }
/** The history before the first cut is ordered in at most this many pieces, all in one entry. */
const piecesMax = 10_000
/** The page size for reading that history. */
const pageEvents = 200
/** `reach` answers within this time, even without a new cut. */
const answerMsMax = 1000

export interface ReachRequest {
  readonly places: readonly Reach[]
  /** The commit indexes that the caller knows, so that the next cut need not wait for this node to learn them. */
  readonly committed: readonly Reach[]
}

export interface CutWriter {
  /** Signals that a reader waits for the next cut. */
  markAwaited(): void
  /** Writes or schedules a cut if one is due. Call it after a commit, or when the order is enabled. */
  poll(): void
  /**
   * Returns how far cuts reach in the requested partitions. It answers immediately if they cover one of the positions,
   * and otherwise after the next cut or a timeout. Returns null if no order exists yet. Throws NOT_LEADER, or
   * UNAVAILABLE while it is unknown whether an order exists.
   */
  reach(asked: ReachRequest): Promise<readonly Reach[] | null>
  stop(): void
}

export interface CutWriterInit {
  readonly clock: Clock
  readonly log: Log
  readonly feed: Pick<Feed, 'heads' | 'read' | 'updateHead'>
  readonly engine: Pick<RaftEngine, 'status'>
  readonly store: Pick<LocalStore, 'readAggregate'>
  /** Asks the leader for the head of a partition. */
  readonly headOf: (partition: number, signal: AbortSignal) => Promise<number>
  readonly host: () => Pick<AggregateHost, 'execute'>
  /** The id of the current list of cuts, or undefined until the order is enabled. */
  readonly list: () => string | undefined
  /** Whether the order is enabled, or may be while its list is still unknown. */
  readonly isOn: () => boolean
}

export function createCutWriter(init: CutWriterInit): CutWriter {
  const { clock, log, feed, engine } = init
  const stopped = new AbortController()
  /** The leadership that the following state belongs to. A new leader writes the reach of every partition again. */
  let leadership: string | undefined
  let reached: Positions = new Map()
  /** The index of the last cut. Later entries of its partition are not covered yet. */
  let lastIndex = 0
  let count = 0
  let isWriting = false
  /** The time of the last cut. After a failure, it is moved forward to back off. */
  let pauseFromMs = Number.NEGATIVE_INFINITY
  let failures = 0
  let awaitedUntilMs = Number.NEGATIVE_INFINITY
  let nextPollAtMs = Number.POSITIVE_INFINITY
  let cancel: Cancel = () => {}
  let nextCut = Promise.withResolvers<void>()

  function schedulePoll(atMs: number): void {
    if (atMs >= nextPollAtMs) return
    cancel()
    nextPollAtMs = atMs
    cancel = clock.after(Math.ceil(atMs - clock.now()), () => {
      nextPollAtMs = Number.POSITIVE_INFINITY
      poll()
    })
  }

  /** A cut does not count as a new entry. */
  const isAnythingNew = (heads: Positions): boolean =>
    (heads.get(cutsPartition) ?? 0) > lastIndex || newReaches(heads, reached).length > 0

  function poll(): void {
    const list = init.list()
    if (list === undefined || isWriting || stopped.signal.aborted) return
    const nowMs = clock.now()
    const dueMs = pauseFromMs + (nowMs < awaitedUntilMs ? awaitedPaceMs : idlePaceMs)
    // This runs on every commit, so return early.
    if (nextPollAtMs <= dueMs) return
    const by = lead(list)
    if (by === undefined || !isAnythingNew(feed.heads())) return
    if (dueMs > nowMs) schedulePoll(dueMs)
    else void write(list, by)
  }

  /** Returns the id of this leadership, or undefined if another node writes the cuts. */
  function lead(list: string): string | undefined {
    const status = engine.status(cutsPartition)
    if (status?.role !== 'leader' || !status.canServe) return undefined
    const now = `${list}/${status.term}`
    if (leadership !== now) {
      leadership = now
      reached = new Map()
      lastIndex = 0
    }
    return now
  }

  async function reach({ places: positions, committed }: ReachRequest): Promise<readonly Reach[] | null> {
    for (const [partition, index] of committed) feed.updateHead(partition, index)
    markAwaited()
    const first = reachOf(positions)
    const isFirstEnough = first === null || first.some(([, index], at) => index >= (positions[at]?.[1] ?? 0))
    if (isFirstEnough) return first
    await within(clock, answerMsMax, nextCut.promise)
    return reachOf(positions)
  }

  function reachOf(positions: readonly Reach[]): readonly Reach[] | null {
    const list = init.list()
    if (!init.isOn()) return null
    if (list === undefined)
      throw new GlynError('UNAVAILABLE', 'the controller has had no leader since this node has started')
    if (lead(list) === undefined)
      throw new GlynError('NOT_LEADER', `this node does not lead partition ${cutsPartition}`)
    if (!hasBegun(list)) return null
    return positions.map(([partition]) => [
      partition,
      partition === cutsPartition ? lastIndex : (reached.get(partition) ?? 0),
    ])
  }

  function markAwaited(): void {
    awaitedUntilMs = clock.now() + awaitedMs
    poll()
  }

  async function write(list: string, by: string): Promise<void> {
    isWriting = true
    pauseFromMs = clock.now()
    try {
      const reaches = hasBegun(list) ? newReaches(feed.heads(), reached) : await orderHistory()
      count += 1
      const outcome = await init.host().execute(cutsPartition, {
        aggregate: cutsKey(list),
        command: { type: 'Cut', data: { reaches } },
        commandId: `${ownIdPrefix}cut/${by}.${count}`,
        metadata: {},
      })
      if (outcome.type === 'accepted') {
        reached = new Map([...reached, ...reaches])
        lastIndex = outcome.position.index
        nextCut.resolve()
        nextCut = Promise.withResolvers()
      }
      failures = 0
    } catch (error) {
      if (stopped.signal.aborted) return
      failures += 1
      pauseFromMs = clock.now() + backoffMs(failures, failureBackoff)
      const text = `order of events: no cut could be written, and queries with \`order: 'cluster'\` wait for it: ${String(error)}`
      if (failures > 3) throttledLog(log, clock, text).warn({ partition: cutsPartition }, text)
    } finally {
      isWriting = false
      // Retry a failed cut even if nothing else is committed.
      if (!stopped.signal.aborted) schedulePoll(pauseFromMs + awaitedPaceMs)
    }
  }

  const hasBegun = (list: string): boolean => {
    const throughIndex = engine.status(cutsPartition)?.commitIndex ?? 0
    const range = { partition: cutsPartition, fromSequence: 1, throughIndex, limit: 1 }
    try {
      return lastIndex > 0 || init.store.readAggregate(cutsKey(list), range).length > 0
    } catch (error) {
      // A first cut exists, but it was offloaded to the archive.
      if (error instanceof HistoryOffloaded) return true
      throw error
    }
  }

  /** Orders the existing history once, for the first cut of a list. */
  async function orderHistory(): Promise<readonly Reach[]> {
    // A node that has just started may have stale heads, and entries that the first cut misses are never sorted by
    // time.
    const asked = [...feed.heads().keys()].map(async partition =>
      feed.updateHead(partition, await init.headOf(partition, stopped.signal)),
    )
    await Promise.all(asked)
    const heads = feed.heads()
    const entries = [...heads.values()].reduce((sum, index) => sum + index, 0)
    const size = Math.ceil(entries / piecesMax)
    const stretches: Stretch[] = []
    for (const [partition, head] of heads)
      for await (const stretch of readStretches(partition, head, size)) stretches.push(stretch)
    return orderByTime(stretches, clock.wallTime())
  }

  /** Yields stretches of `size` entries or slightly more. If `size` is 1, each command gets its own stretch. */
  async function* readStretches(partition: number, head: number, size: number): AsyncGenerator<Stretch> {
    const limit = size > 1 ? 1 : pageEvents
    for (let afterIndex = 0; afterIndex < head; ) {
      // With a filter, other nodes send a few entries instead of a megabyte.
      const page = await feed.read(partition, { afterIndex, limit, filter: {} }, stopped)
      // Keep one event per entry.
      const events = page.events.filter(({ index }, at, all) => index <= head && index !== all[at - 1]?.index)
      const throughIndex = Math.min(head, Math.max(page.throughIndex, afterIndex + size))
      for (const { index, timeMs } of size > 1 ? [] : events) yield { partition, throughIndex: index, timeMs }
      if (size > 1 || events.at(-1)?.index !== throughIndex)
        yield { partition, throughIndex, timeMs: events.at(-1)?.timeMs ?? null }
      afterIndex = throughIndex
      await nextTurn(clock)
    }
  }

  return {
    markAwaited,
    poll,
    reach,
    stop() {
      stopped.abort()
      cancel()
    },
  }
}
