// Orders the lanes of a process manager across partitions. Before a row runs, its leader asks all leaders for the last
// unfinished row of the same lane with a lower stamp, and waits for that row, which has waited for all rows before it. The
// lowest row never waits, so there is no deadlock. Nothing is stored. A finished row stays finished, so the answer of a
// deposed leader can only cause a needless wait.
import { answersOf, type MemberCalls } from '../../../cluster/member-calls.ts'
import type { Clock } from '../../../core/clock.ts'
import { giveWayMs, unavailableWaitMs } from '../../../core/history/causal-order.ts'
import type { Log } from '../../../core/log.ts'
import type { ClosedHeads } from '../../../pubsub/closed-heads.ts'
import type { Feed } from '../../../pubsub/feed.ts'
import type { StampClock } from '../../../time/stamp-clock.ts'
import { pause, within } from '../../../time/waiting.ts'
import { type Answers, createEarlierRows, type EarlierRows, type Question } from './earlier-rows.ts'
import { beyond, type Earlier, lastOf, type OpenRows, type Place } from './open-rows.ts'
import { OrderNotices, type OrderStatus, type OrderWait, stalledAfterMs } from './order-notices.ts'

/** A leader holds a call for this long while the row is unfinished. */
const holdMs = 800
const timeoutMs = 2000
const retryMs = 5

/** The lane of one instance. `process` is the original name, and `aggregateTypes` are those of its filter. */
export interface OrderedLaneId {
  readonly process: string
  readonly aggregateTypes: readonly string[] | undefined
  readonly lane: string
}

/** The wait of one input. A null result means that its turn has come, unless the signal has aborted. */
export interface Search {
  readonly first: Promise<Earlier | null>
  /** Waits briefly for this row, and returns the row that the input must still wait for. Never rejects. */
  next(earlier: Earlier): Promise<Earlier | null>
}

export interface LaneOrder {
  /** Whether the order is on, and all events of the process lie in one partition. They need no search then. */
  isLocal(id: Omit<OrderedLaneId, 'lane'>): boolean
  /** Returns undefined if the event need not wait. */
  ofEvent(id: OrderedLaneId, place: Place, signal: AbortSignal): Search | undefined
  /** The same for a rejection from this partition, which has an index if it is stored. `first` may reject. */
  ofRejection(
    id: OrderedLaneId,
    position: { readonly partition: number; readonly index?: number },
    signal: AbortSignal,
  ): Search | undefined
  status(process: string): OrderStatus
  stop(): void
}

/** A cursor in a partition that this node leads. It has no `rows` if it does not order them. */
export interface LocalRows {
  readonly readIndex: number
  readonly rows: OpenRows | undefined
}

interface EarlierRequest {
  readonly process: string
  readonly questions: readonly (readonly [lane: string, place: Place])[]
  /** Set after a long wait. */
  readonly needsCauses: boolean
}

interface EarlierAnswer {
  readonly read: readonly (readonly [partition: number, index: number, key: number])[]
  readonly earlier: readonly (Earlier | null)[]
  /** The questions whose lanes have continued without their partitions on the answering node. */
  readonly overtaken: readonly number[]
  /** A node that notices an outage late does not begin the wait again. */
  readonly outages: readonly (readonly [partition: number, durationMs: number])[]
  readonly causes: readonly (readonly [partition: number, wait: OrderWait])[]
}

export function createLaneOrder(init: {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly log: Log
  readonly closedHeads: ClosedHeads
  readonly feed: Pick<Feed, 'updateHead'>
  readonly stamps: Pick<StampClock, 'reading'>
  readonly isOn: () => boolean
  readonly dataPartitions: () => readonly number[]
  readonly leaderOf: (partition: number) => string | null
  /** Returns the partition of these types if they are all in one named group. */
  readonly onlyPartitionOf: (aggregateTypes: readonly string[] | undefined) => number | undefined
  /** A linearizable read of the commit index. Throws NOT_LEADER. */
  readonly confirmedHead: (partition: number) => Promise<number>
  /** Has all partitions that this node leads. One without the file has read nothing, because it may yet start from the beginning. */
  readonly local: (process: string) => ReadonlyMap<number, LocalRows>
  readonly causeOf: (process: string, partition: number, instance?: string) => OrderWait
}): LaneOrder {
  const { members, clock, closedHeads } = init
  const processes = new Map<string, { readonly rows: EarlierRows; readonly notices: OrderNotices }>()
  let leftOutSinceMs = new Map<number, number>()
  /** Never the only partition: nothing runs without it, and it stays left out for a moment after its return. */
  const isGivenUp = (partition: number): boolean =>
    init.dataPartitions().length > 1 &&
    clock.now() - (leftOutSinceMs.get(partition) ?? clock.now()) >= giveWayMs - unavailableWaitMs

  /** The events of one partition are in order already. */
  function onlyPartitionOf({ aggregateTypes }: Pick<OrderedLaneId, 'aggregateTypes'>): number | undefined {
    const partitions = init.dataPartitions()
    return partitions.length === 1 ? partitions[0] : init.onlyPartitionOf(aggregateTypes)
  }

  closedHeads.onAdvance(() => {
    leftOutSinceMs = new Map(closedHeads.leftOut().map(one => [one, leftOutSinceMs.get(one) ?? clock.now()]))
    for (const { rows } of processes.values()) rows.review()
  })

  const askHead = members.method('reactions.head', 'open-in-outage', init.confirmedHead)

  const askEarlier = members.method<EarlierRequest, EarlierAnswer>(
    'reactions.earlier',
    'open-in-outage',
    request => {
      const { process, questions } = request
      const cursors = [...init.local(process)]
      const notices = processes.get(process)?.notices
      return {
        read: cursors.map(([partition, { readIndex, rows }]) => [
          partition,
          readIndex,
          rows?.readKey ?? -beyond,
        ]),
        earlier: questions.map(([lane, place]) =>
          cursors.reduce<Earlier | null>(
            (last, [, { rows }]) => lastOf(last, rows?.lastBefore(lane, place)),
            null,
          ),
        ),
        overtaken: questions.flatMap(([lane, place], at) => (notices?.hasOvertaken(lane, place) ? at : [])),
        outages: [...leftOutSinceMs].map(([partition, sinceMs]) => [partition, clock.now() - sinceMs]),
        causes: request.needsCauses ? cursors.map(([one]) => [one, init.causeOf(process, one)]) : [],
      }
    },
  )

  /** Returns true once the lane has finished its rows up to the place, and otherwise the cause of the wait, if it is known. */
  const askFinished = members.method(
    'reactions.finished',
    'open-in-outage',
    async ([process, lane, place]: readonly [string, string, Place]) => {
      const [, partition, index] = place
      const cursor = init.local(process).get(partition)
      if (cursor === undefined) return null
      const finished = cursor.readIndex >= index && (cursor.rows?.whenFinished(lane, place) ?? true)
      const isFinished = finished instanceof Promise ? await within(clock, holdMs, finished) : finished
      // What keeps the cursor from reading that far concerns the whole partition.
      return (
        isFinished === true || init.causeOf(process, partition, cursor.readIndex < index ? undefined : lane)
      )
    },
  )

  function processOf(process: string) {
    const known = processes.get(process)
    if (known !== undefined) return known
    const notices = new OrderNotices(process, init)
    let causes: ReadonlyMap<number, OrderWait> = new Map()
    let unanswered: readonly number[] = []

    async function ask(batch: readonly Question[]): Promise<Answers> {
      // Unlike a call to a node, this follows redirects and waits for an election.
      const finding = unanswered.filter(partition => !closedHeads.leftOut().includes(partition))
      if (finding.length > 0)
        await Promise.allSettled(finding.map(one => askHead.onLeader(one, one, { timeoutMs: holdMs })))
      const partitions = init.dataPartitions().filter(partition => !isGivenUp(partition))
      const peerIds = [...new Set(partitions.flatMap(partition => init.leaderOf(partition) ?? []))]
      const questions = batch.map(({ lane, place }) => [lane, place] as const)
      const needsCauses = batch.some(({ sinceMs }) => clock.now() - sinceMs > stalledAfterMs - timeoutMs)
      const answers = answersOf(
        await askEarlier.onAll({ process, questions, needsCauses }, { peerIds, timeoutMs }),
      )
      const reading = new Map(
        answers.flatMap(({ read }) => read.map(([one, index, key]) => [one, { index, key }])),
      )
      unanswered = partitions.filter(partition => !reading.has(partition))
      causes = new Map(answers.flatMap(one => one.causes))
      for (const [partition, durationMs] of answers.flatMap(one => one.outages))
        if (clock.now() - durationMs < (leftOutSinceMs.get(partition) ?? -beyond))
          leftOutSinceMs.set(partition, clock.now() - durationMs)
      for (const at of answers.flatMap(one => one.overtaken)) notices.late(batch[at]?.lane ?? '')
      const earlier = batch.map((_, at) =>
        answers.reduce<Earlier | null>((last, one) => lastOf(last, one.earlier[at]), null),
      )
      return { reading, earlier }
    }

    const rows = createEarlierRows({
      ...{ clock, closedHeads, isOn: init.isOn, isGivenUp, ask },
      onBlocked: ({ sinceMs }, partition) =>
        notices.waits(
          sinceMs,
          partition,
          closedHeads.leftOut().includes(partition) ? undefined : causes.get(partition),
        ),
      onGaveWay: ({ lane, place }, partitions) => notices.gaveWay(lane, place, partitions),
    })
    processes.set(process, { rows, notices })
    return { rows, notices }
  }

  /** `find` is asked again after each vain wait, because the row may have moved, or its partition may be given up. */
  function search(
    { process, lane }: OrderedLaneId,
    signal: AbortSignal,
    find: (sinceMs: number, isUnanswered: boolean) => Promise<Earlier | null>,
  ): Search {
    const sinceMs = clock.now()
    return {
      first: find(sinceMs, false),
      async next({ place }) {
        const [, partition] = place
        const [leader, askedMs] = [init.leaderOf(partition), clock.now()]
        const peerIds = leader === null ? [] : [leader]
        const [answer] = answersOf(await askFinished.onAll([process, lane, place], { peerIds, timeoutMs }))
        if (answer === true || signal.aborted) return null
        processOf(process).notices.waits(sinceMs, partition, answer ?? undefined, lane)
        const intervalMs = Math.min(holdMs, retryMs + (askedMs - sinceMs) / 4)
        await pause(clock, Math.max(0, askedMs + intervalMs - clock.now()), signal)
        return await find(sinceMs, !answer)
      },
    }
  }

  const findBefore = ({ process, lane }: OrderedLaneId, question: Omit<Question, 'lane'>) =>
    processOf(process).rows.find({ lane, ...question })

  return {
    isLocal: id => init.isOn() && onlyPartitionOf(id) !== undefined,
    ofEvent(id, place, signal) {
      if (!init.isOn() || onlyPartitionOf(id) !== undefined) return undefined
      return search(id, signal, sinceMs => findBefore(id, { place, signal, sinceMs }))
    },
    ofRejection(id, position, signal) {
      if (!init.isOn()) return undefined
      const only = onlyPartitionOf(id)
      const partition = only ?? position.partition
      let index = partition === position.partition ? position.index : undefined
      let place: Place | undefined
      return search(id, signal, async (sinceMs, isUnanswered) => {
        if (only !== undefined && isGivenUp(only)) return null
        index ??= await askHead.onLeader(partition, partition, { timeoutMs, signal }).catch(error => {
          if (signal.aborted) return 0
          // A round notices the outage, from which the time until giving way is counted.
          closedHeads.request()
          throw error
        })
        // The answer that named the index has raised the clock above its stamp.
        place ??= [init.stamps.reading(), partition, index, beyond]
        if (only !== undefined && !isUnanswered) return { place, commandId: '', count: 0 }
        init.feed.updateHead(partition, index)
        return await findBefore(id, { place, signal, sinceMs, isRejection: true })
      })
    },
    status: process => processes.get(process)?.notices.status(isGivenUp) ?? {},
    stop() {
      for (const { rows } of processes.values()) rows.stop()
    },
  }
}
