// Runs on the leader of partition 1 and writes the cuts (ordering barriers) that define the global order. See
// `event-order.ts` in the core.

import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import { GlynError } from '../../core/errors.ts'
import { cutsKey, cutsPartition, newReaches, type Reach } from '../../core/event-order.ts'
import { HistoryOffloaded } from '../../core/history-offloaded.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { within } from '../../time/waiting.ts'
import { CutPacer } from './cut-pacer.ts'
import { type OrderHistoryNeeds, orderHistory } from './order-history.ts'

/** `reach` answers within this time, even without a new cut. */
const answerMsMax = 1000

export interface ReachRequest {
  /** The first awaited index of each partition. */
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

export interface CutWriterInit extends OrderHistoryNeeds {
  readonly log: Log
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly store: Pick<LocalStore, 'readAggregate'>
  readonly host: () => Pick<AggregateHost, 'execute'>
  /** The id of the current list of cuts, or undefined until the order is enabled. */
  readonly list: () => string | undefined
  /** Whether the order is enabled, or may be while its list is still unknown. */
  readonly isOn: () => boolean
}

/** What the cuts of one leadership cover. A new leader starts empty, and writes the reach of every partition again. */
interface Coverage {
  /** The list and the Raft term, or undefined before this node first leads. */
  readonly leadership: string | undefined
  readonly reached: Positions
  /** The index of the last cut. Later entries of its partition are not covered yet. */
  readonly lastIndex: number
}

export function createCutWriter(init: CutWriterInit): CutWriter {
  const { clock, log, feed, engine } = init
  const stopped = new AbortController()
  const pacer = new CutPacer(clock, poll)
  let covered: Coverage = { leadership: undefined, reached: new Map(), lastIndex: 0 }
  /** Makes the command ids of cuts unique. */
  let attempts = 0
  let isWriting = false
  let nextCut = Promise.withResolvers<void>()

  /** A cut does not count as a new entry. */
  const isAnythingNew = (heads: Positions): boolean =>
    (heads.get(cutsPartition) ?? 0) > covered.lastIndex || newReaches(heads, covered.reached).length > 0

  function poll(): void {
    const list = init.list()
    if (list === undefined || isWriting || stopped.signal.aborted) return
    const nowMs = clock.now()
    const dueMs = pacer.dueMs(nowMs)
    // This runs on every commit, so return early.
    if (pacer.isPollScheduledBy(dueMs)) return
    const leadership = lead(list)
    if (leadership === undefined || !isAnythingNew(feed.heads())) return
    if (dueMs > nowMs) pacer.schedulePoll(dueMs)
    else void write(list, leadership)
  }

  /** Returns the id of this leadership, or undefined if another node writes the cuts. */
  function lead(list: string): string | undefined {
    const status = engine.status(cutsPartition)
    if (status?.role !== 'leader' || !status.canServe) return undefined
    const leadership = `${list}/${status.term}`
    if (covered.leadership !== leadership) covered = { leadership, reached: new Map(), lastIndex: 0 }
    return leadership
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
      throw new GlynError('UNAVAILABLE', 'the controller has had no leader since this node started')
    if (lead(list) === undefined)
      throw new GlynError('NOT_LEADER', `this node does not lead partition ${cutsPartition}`)
    if (!hasBegun(list)) return null
    return positions.map(([partition]) => [
      partition,
      partition === cutsPartition ? covered.lastIndex : (covered.reached.get(partition) ?? 0),
    ])
  }

  function markAwaited(): void {
    pacer.markAwaited()
    poll()
  }

  async function write(list: string, leadership: string): Promise<void> {
    isWriting = true
    pacer.writeStarted()
    try {
      const reaches = hasBegun(list)
        ? newReaches(feed.heads(), covered.reached)
        : await orderHistory(init, stopped.signal)
      attempts += 1
      const outcome = await init.host().execute(cutsPartition, {
        aggregate: cutsKey(list),
        command: { type: 'Cut', data: { reaches } },
        commandId: `${ownIdPrefix}cut/${leadership}.${attempts}`,
        metadata: {},
      })
      if (outcome.type === 'accepted') {
        const reached = new Map([...covered.reached, ...reaches])
        covered = { ...covered, reached, lastIndex: outcome.position.index }
        nextCut.resolve()
        nextCut = Promise.withResolvers()
      }
      pacer.writeSucceeded()
    } catch (error) {
      if (stopped.signal.aborted) return
      const failures = pacer.writeFailed()
      const text = `global order: no ordering barrier could be written, so queries with \`order: 'cluster'\` are waiting: ${String(error)}`
      if (failures > 3) throttledLog(log, clock, text).warn({ partition: cutsPartition }, text)
    } finally {
      isWriting = false
      // Retry a failed cut even if nothing else is committed.
      if (!stopped.signal.aborted) pacer.scheduleNextPoll()
    }
  }

  /** Whether the first cut of the list is committed. */
  const hasBegun = (list: string): boolean => {
    const throughIndex = engine.status(cutsPartition)?.commitIndex ?? 0
    const range = { partition: cutsPartition, fromSequence: 1, throughIndex, limit: 1 }
    try {
      return covered.lastIndex > 0 || init.store.readAggregate(cutsKey(list), range).length > 0
    } catch (error) {
      // A first cut exists, but it was offloaded to the archive.
      if (error instanceof HistoryOffloaded) return true
      throw error
    }
  }

  return {
    markAwaited,
    poll,
    reach,
    stop() {
      stopped.abort()
      pacer.stop()
    },
  }
}
