// Writes the cuts that make one order of all events, where partition 1 leads: see `core/event-order.ts`.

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
import { HistoryElsewhere } from '../../core/history-elsewhere.ts'
import type { Log } from '../../core/log.ts'
import type { Positions } from '../../core/position.ts'
import { ownIdPrefix } from '../../core/system-types.ts'
import type { AggregateHost } from '../../partition/aggregate-host.ts'
import type { RaftEngine } from '../../partition/raft-engine.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { LocalStore } from '../../store/store.ts'
import { seldom } from '../../time/seldom.ts'
import { backoffMs, nextTurn, within } from '../../time/waiting.ts'

/** Between two cuts, while somebody reads them … */
const awaitedPaceMs = 50
/** … and while nobody does: they stay in the log for ever, and a reader that comes later needs them no finer. */
const idlePaceMs = 1000
/** Whoever reads says so at least this often. */
const awaitedMs = 5000
const failurePace = { backoffMsMin: awaitedPaceMs, backoffMsMax: 5000 }
/** The history from before the first cut is put in order in so many pieces at most, all in one entry. */
const piecesMax = 10_000
/** Events read at once for that. */
const pageEvents = 200
/** Whoever asks how far cuts are has an answer after this time, though there may be no other cut. */
const answerMsMax = 1000

export interface AskedReach {
  readonly places: readonly Reach[]
  /** Partitions are committed through these, as who asks knows: the next cut need not wait until this node has heard it. */
  readonly committed: readonly Reach[]
}

export interface CutWriter {
  /** Somebody waits for the next cut. */
  awaited(): void
  /** Something may have been committed, or the order be asked for. */
  look(): void
  /**
   * How far cuts have come in the partitions of these places: told when they have reached one of them, and with the next cut or after a while
   * at the latest. Null: there is no order yet. Throws NOT_LEADER, and UNAVAILABLE while that is not known.
   */
  reach(asked: AskedReach): Promise<readonly Reach[] | null>
  stop(): void
}

export interface CutWriterInit {
  readonly clock: Clock
  readonly log: Log
  readonly feed: Pick<Feed, 'heads' | 'read' | 'updateHead'>
  readonly engine: Pick<RaftEngine, 'status'>
  readonly store: Pick<LocalStore, 'readAggregate'>
  /** How far a partition is, by its leader. */
  readonly headOf: (partition: number, signal: AbortSignal) => Promise<number>
  readonly host: () => Pick<AggregateHost, 'execute'>
  /** The list of cuts that counts; undefined while nobody has asked for the order. */
  readonly list: () => string | undefined
  /** Also while it is not known for sure, and which list counts. */
  readonly isOn: () => boolean
}

export function createCutWriter(init: CutWriterInit): CutWriter {
  const { clock, log, feed, engine } = init
  const stopped = new AbortController()
  /** The leadership that this was written in. Whoever leads next says everything once more. */
  let leadership: string | undefined
  let reached: Positions = new Map()
  /** Of the last cut: what is behind it in its partition was not reached. */
  let lastIndex = 0
  let count = 0
  let isWriting = false
  /** Of the last cut, or later, after one that failed. */
  let pauseFromMs = Number.NEGATIVE_INFINITY
  let failures = 0
  let awaitedUntilMs = Number.NEGATIVE_INFINITY
  let looksAtMs = Number.POSITIVE_INFINITY
  let cancel: Cancel = () => {}
  let nextCut = Promise.withResolvers<void>()

  function lookAt(atMs: number): void {
    if (atMs >= looksAtMs) return
    cancel()
    looksAtMs = atMs
    cancel = clock.after(Math.ceil(atMs - clock.now()), () => {
      looksAtMs = Number.POSITIVE_INFINITY
      look()
    })
  }

  /** Cuts themselves are no news. */
  const isAnythingNew = (heads: Positions): boolean =>
    (heads.get(cutsPartition) ?? 0) > lastIndex || newReaches(heads, reached).length > 0

  function look(): void {
    const list = init.list()
    if (list === undefined || isWriting || stopped.signal.aborted) return
    const nowMs = clock.now()
    const dueMs = pauseFromMs + (nowMs < awaitedUntilMs ? awaitedPaceMs : idlePaceMs)
    // Each commit comes by here.
    if (looksAtMs <= dueMs) return
    const by = lead(list)
    if (by === undefined || !isAnythingNew(feed.heads())) return
    if (dueMs > nowMs) lookAt(dueMs)
    else void write(list, by)
  }

  /** Undefined: another node writes the cuts. */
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

  async function reach({ places, committed }: AskedReach): Promise<readonly Reach[] | null> {
    for (const [partition, index] of committed) feed.updateHead(partition, index)
    awaited()
    const first = howFar(places)
    const isFirstEnough =
      first === null || first.some(([, index], place) => index >= (places[place]?.[1] ?? 0))
    if (isFirstEnough) return first
    await within(clock, answerMsMax, nextCut.promise)
    return howFar(places)
  }

  function howFar(places: readonly Reach[]): readonly Reach[] | null {
    const list = init.list()
    if (!init.isOn()) return null
    if (list === undefined)
      throw new GlynError('UNAVAILABLE', 'the controller has had no leader since this node has started')
    if (lead(list) === undefined)
      throw new GlynError('NOT_LEADER', `this node does not lead partition ${cutsPartition}`)
    if (!hasBegun(list)) return null
    return places.map(([partition]) => [
      partition,
      partition === cutsPartition ? lastIndex : (reached.get(partition) ?? 0),
    ])
  }

  function awaited(): void {
    awaitedUntilMs = clock.now() + awaitedMs
    look()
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
      pauseFromMs = clock.now() + backoffMs(failures, failurePace)
      const text = `order of events: no cut could be written, and queries with \`order: 'cluster'\` wait for it: ${String(error)}`
      if (failures > 3) seldom(log, clock, text).warn({ partition: cutsPartition }, text)
    } finally {
      isWriting = false
      // What failed is tried again, though nothing else may happen.
      if (!stopped.signal.aborted) lookAt(pauseFromMs + awaitedPaceMs)
    }
  }

  const hasBegun = (list: string): boolean => {
    const throughIndex = engine.status(cutsPartition)?.commitIndex ?? 0
    const range = { partition: cutsPartition, fromSequence: 1, throughIndex, limit: 1 }
    try {
      return lastIndex > 0 || init.store.readAggregate(cutsKey(list), range).length > 0
    } catch (error) {
      // There is one, and it rests in the archive.
      if (error instanceof HistoryElsewhere) return true
      throw error
    }
  }

  /** Once, before the first cut of a list. */
  async function orderHistory(): Promise<readonly Reach[]> {
    // A node that has just started has heard little, and what the first cut leaves out is never sorted.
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

  /** Of so many entries each, or a little more; of one command each where there is room for all. */
  async function* readStretches(partition: number, head: number, size: number): AsyncGenerator<Stretch> {
    const limit = size > 1 ? 1 : pageEvents
    for (let afterIndex = 0; afterIndex < head; ) {
      // With a filter, other nodes send a few entries, and not a megabyte.
      const page = await feed.read(partition, { afterIndex, limit, filter: {} }, stopped)
      // One for each entry.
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
    awaited,
    look,
    reach,
    stop() {
      stopped.abort()
      cancel()
    },
  }
}
