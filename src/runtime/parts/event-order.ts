// One order of all events for those who ask for it: see `core/event-order.ts`. The first one turns it on, for good; nobody else pays for it.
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
/** The leader of partition 1 is told again that cuts are read. */
const tellMs = 1000
const timeoutMs = 5000
const lookMs = 10
/** So long a replica here has to hear by itself that what a cut names is committed. */
const hearMs = 250
/** Read at once. */
const cutsMax = 200

export interface EventOrder extends CutWaits {
  /**
   * The cuts after this index of partition 1, as they are stored, and how far that partition was looked through. None: there will be more, and
   * soon, because somebody reads them. Throws INVALID_ARGUMENT while a member runs a release that knows no cuts.
   */
  readCuts(afterIndex: number, options: { readonly signal: AbortSignal }): Promise<EventPage>
  /** What places of this order have behind them, see `orderOf`: another one after a restore or a recovery. Throws as `readCuts`. */
  name(): Promise<string>
  /** For a reader that comes with places: see `findPassed` of `store/event-turns.ts`. */
  findPassed(places: Positions, options: { readonly signal: AbortSignal }): Promise<number>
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
    /** Throws unless it is one. */
    readonly checkMember: (peerId: string) => void
  },
): EventOrder {
  const { self, rpc, clock, log, feed, table, controller } = init
  const listOf = (): string | undefined => controller.state().settings?.cuts
  /** Until the controller has a leader again, a node that has started does not know that its last entries are committed. */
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
  let toldAtMs = Number.NEGATIVE_INFINITY
  /** How far the cuts reach that were read last. */
  const named = new Map<number, number>()
  let cancelLearning: Cancel | undefined

  controller.onChange(() => {
    if (listOf() === undefined) return
    stopListening ??= feed.onAdvance(writer.look)
    writer.look()
  })
  rpc.serve(awaitedMethod, async from => {
    init.checkMember(from)
    writer.awaited()
    return encodeJson(null)
  })

  async function begin(): Promise<string> {
    await controller.requireLevel(levelForCuts, "`order: 'cluster'`")
    await controller.submit({ type: 'begin-cuts', list: `${clock.wallTime()}` }, { timeoutMs })
    // What counts is the first that was written down.
    for (const untilMs = clock.now() + timeoutMs; clock.now() < untilMs; await pause(clock, lookMs)) {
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

  /** A hint: without it, cuts come once a second. */
  function tellWriter(): void {
    if (clock.now() < toldAtMs + tellMs) return
    const { leader } = table.leaderOf(cutsPartition)
    if (leader === null) return
    toldAtMs = clock.now()
    if (leader === self) writer.awaited()
    else
      rpc
        .request(leader, awaitedMethod, new Uint8Array(), { timeoutMs })
        .catch((error: unknown) => log.debug({ leader, error: String(error) }, 'order of events: not told'))
  }

  /** A replica that has lost its leader may not hear of the last commit. Readers of the order would wait for it, and not ask another one. */
  function learnHeads(cuts: readonly StoredEvent[]): void {
    for (const cut of cuts)
      for (const [partition, index] of toCut(cut).reaches)
        named.set(partition, Math.max(index, named.get(partition) ?? 0))
    if (named.size === 0 || cancelLearning !== undefined) return
    const due = [...named]
    named.clear()
    cancelLearning = clock.after(hearMs, () => {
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
      // A replica elsewhere may send more than was asked for.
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
    async findPassed(places, options) {
      const list = listOf() ?? (await whenBegun())
      const own = places.get(cutsPartition) ?? 0
      if (own === 0) return 0
      const [next] = (await readCuts(own - 1, { ...options, limit: 1 })).events
      const readCut = async (number: number): Promise<StoredEvent | undefined> => {
        const filter = { aggregateTypes: [cutsAggregate.type], aggregateId: list, fromSequence: number }
        const range = { afterIndex: 0, limit: 1, filter, withOwn: true }
        const { events } = await feed.read(cutsPartition, range, options)
        return events.find(row => row.aggregateId === list && row.sequence === number)
      }
      return await findPassed(places, readCut, next?.sequence)
    },
    stop() {
      stopListening?.()
      cancelLearning?.()
      waits.stop()
      writer.stop()
    },
  }
}
