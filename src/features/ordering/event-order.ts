// Provides the global order of events. See `event-order.ts` in the core. The first reader that asks for the order
// enables it permanently. Until then it costs nothing.
import { levelForCuts } from '../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../cluster/controller-log.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { cutsAggregate, cutsPartition, toCut } from '../../core/event-order.ts'
import { hash32 } from '../../core/hash.ts'
import { encodeJson } from '../../core/json.ts'
import type { Positions } from '../../core/position.ts'
import type { StoredEvent } from '../../core/record.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import type { Router } from '../../registry/router.ts'
import type { EventPage } from '../../store/event-page.ts'
import { findPassed } from '../../store/event-turns.ts'
import { pause } from '../../time/waiting.ts'
import { type CutWaits, createCutWaits } from './cut-waits.ts'
import { type CutWriterInit, createCutWriter } from './cut-writer.ts'

const awaitedMethod = 'order.awaited'
/** How often the leader of partition 1 is notified that cuts are being read. */
const notifyIntervalMs = 1000
const timeoutMs = 5000
const pollIntervalMs = 10
/** How long a local replica gets to learn through Raft that the entries of a cut are committed. */
const commitGraceMs = 250
/** The page size for cuts. */
const cutsMax = 200

export interface EventOrder extends CutWaits {
  /**
   * Returns the stored cuts after this index of partition 1, and how far that partition was scanned. After an empty
   * page, more cuts follow promptly, because the writer now knows of a reader. Throws INVALID_ARGUMENT while a member's
   * release does not support cuts.
   */
  readCuts(afterIndex: number, options: { readonly signal: AbortSignal }): Promise<EventPage>
  /**
   * Returns the suffix of this order's tokens (see `orderOf`), which changes after a restore or a recovery. Throws like
   * `readCuts`.
   */
  name(): Promise<string>
  /** Locates a resuming reader among the cuts. See `findPassed` in `event-turns.ts`. */
  findPassed(positions: Positions, options: { readonly signal: AbortSignal }): Promise<number>
}

export function createEventOrder(
  init: Omit<CutWriterInit, 'list' | 'isOn'> & {
    readonly self: string
    readonly rpc: Rpc
    readonly clock: Clock
    readonly router: Pick<Router, 'route'>
    readonly feed: { onAdvance(listener: () => void): () => void }
    readonly table: Pick<LeaderTable, 'leaderOf'>
    readonly controller: Pick<ControllerLog, 'state' | 'isAhead' | 'onChange' | 'submit' | 'requireLevel'>
    /** Throws unless the peer is a member. */
    readonly checkMember: (peerId: string) => void
  },
): EventOrder {
  const { self, rpc, clock, log, feed, table, controller } = init
  const listOf = (): string | undefined => controller.state().settings?.cuts
  /** Until the controller has a leader, a restarted node cannot know whether its last entries are committed. */
  let mayBeOn = true
  function isOn(): boolean {
    if (listOf() !== undefined) return true
    mayBeOn &&= controller.isAhead('begin-cuts')
    return mayBeOn
  }
  const writer = createCutWriter({ ...init, list: listOf, isOn })
  const waits = createCutWaits({ ...init, writer, isOn })
  let stopListening: (() => void) | undefined
  let beginning: Promise<string> | undefined
  let notifiedAtMs = Number.NEGATIVE_INFINITY
  /** The reach of the most recently read cuts. */
  const named = new Map<number, number>()
  let cancelLearning: Cancel | undefined

  controller.onChange(() => {
    if (listOf() === undefined) return
    stopListening ??= feed.onAdvance(writer.poll)
    writer.poll()
  })
  rpc.serve(awaitedMethod, async from => {
    init.checkMember(from)
    writer.markAwaited()
    return encodeJson(null)
  })

  async function begin(): Promise<string> {
    await controller.requireLevel(levelForCuts, "`order: 'cluster'`")
    await controller.submit({ type: 'begin-cuts', list: `${clock.wallTime()}` }, { timeoutMs })
    // The list that was committed first wins.
    for (const untilMs = clock.now() + timeoutMs; clock.now() < untilMs; await pause(clock, pollIntervalMs)) {
      const list = listOf()
      if (list !== undefined) return list
    }
    throw new GlynError(
      'UNAVAILABLE',
      'the order of events was turned on, and this node has not heard of it yet',
    )
  }

  const whenBegun = (): Promise<string> => {
    beginning ??= begin().finally(() => {
      beginning = undefined
    })
    return beginning
  }

  /** This is only a hint. Without it, cuts are written once a second. */
  function tellWriter(): void {
    if (clock.now() < notifiedAtMs + notifyIntervalMs) return
    const { leader } = table.leaderOf(cutsPartition)
    if (leader === null) return
    notifiedAtMs = clock.now()
    if (leader === self) writer.markAwaited()
    else
      rpc
        .request(leader, awaitedMethod, new Uint8Array(), { timeoutMs })
        .catch((error: unknown) => log.debug({ leader, error: String(error) }, 'order of events: not told'))
  }

  /**
   * Advances heads to the reach of the cuts. A replica that lost its leader may miss the last commit, and ordered
   * readers would wait for it instead of asking another replica.
   */
  function learnHeads(cuts: readonly StoredEvent[]): void {
    for (const cut of cuts)
      for (const [partition, index] of toCut(cut).reaches)
        named.set(partition, Math.max(index, named.get(partition) ?? 0))
    if (named.size === 0 || cancelLearning !== undefined) return
    const due = [...named]
    named.clear()
    cancelLearning = clock.after(commitGraceMs, () => {
      cancelLearning = undefined
      const heads = feed.heads()
      for (const [partition, index] of due)
        if (index > (heads.get(partition) ?? 0)) feed.updateHead(partition, index)
      learnHeads([])
    })
  }

  async function readCuts(
    afterIndex: number,
    { signal, limit = cutsMax }: { readonly signal: AbortSignal; readonly limit?: number },
  ): Promise<EventPage> {
    const list = listOf() ?? (await whenBegun())
    tellWriter()
    const filter = { aggregateTypes: [cutsAggregate.type], aggregateId: list }
    for (let throughIndex = afterIndex; ; ) {
      const range = { afterIndex: throughIndex, limit, filter, withOwn: true }
      const page = await feed.read(cutsPartition, range, { signal })
      // A remote replica may send more than was requested.
      const events = page.events.filter(
        ({ aggregateType, aggregateId }) => aggregateType === cutsAggregate.type && aggregateId === list,
      )
      learnHeads(events)
      if (events.length > 0 || page.throughIndex <= throughIndex)
        return { events, throughIndex: page.throughIndex }
      throughIndex = page.throughIndex
    }
  }

  return {
    ...waits,
    readCuts,
    async name() {
      const list = listOf() ?? (await whenBegun())
      return `@${hash32(`${controller.state().settings?.clusterId} ${list}`).toString(36)}`
    },
    async findPassed(positions, options) {
      const list = listOf() ?? (await whenBegun())
      const own = positions.get(cutsPartition) ?? 0
      if (own === 0) return 0
      const [next] = (await readCuts(own - 1, { ...options, limit: 1 })).events
      const readCut = async (number: number): Promise<StoredEvent | undefined> => {
        const filter = { aggregateTypes: [cutsAggregate.type], aggregateId: list, fromSequence: number }
        const range = { afterIndex: 0, limit: 1, filter, withOwn: true }
        const { events } = await feed.read(cutsPartition, range, options)
        return events.find(row => row.aggregateId === list && row.sequence === number)
      }
      return await findPassed(positions, readCut, next?.sequence)
    },
    stop() {
      stopListening?.()
      cancelLearning?.()
      waits.stop()
      writer.stop()
    },
  }
}
