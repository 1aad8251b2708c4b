// Finds the unfinished rows that precede the rows of one process manager on this node. It asks the leaders in batches, and
// repeats a question until every partition has read all that could precede it.
import type { Clock } from '../../../core/clock.ts'
import { createPriorityQueue } from '../../../core/priority-queue.ts'
import type { ClosedHeads } from '../../../pubsub/closed-heads.ts'
import { Alarm } from '../../../time/alarm.ts'
import { oncePerTurn } from '../../../time/waiting.ts'
import { beyond, comparePlaces, type Earlier, type Place } from './open-rows.ts'

/** While a partition lags, the batches shrink, because most answers would be useless. */
const batchSize = { min: 32, max: 512 } as const
const pollMs = { min: 2, max: 250 } as const

export interface Question {
  readonly lane: string
  readonly place: Place
  readonly sinceMs: number
  readonly signal: AbortSignal
  /** The place of a rejection is not in the partition of its row, so that partition may be given up. */
  readonly isRejection?: true
}

/** How far the cursor of each partition had read. A partition is missing if no leader has answered for it. */
export type Reading = ReadonlyMap<number, { readonly index: number; readonly key: number }>

export interface Answers {
  readonly reading: Reading
  /** One for each question. */
  readonly earlier: readonly (Earlier | null)[]
}

interface Closed {
  readonly heads: ReadonlyMap<number, number>
  readonly leftOut: readonly number[]
}

interface Pending extends Question {
  readonly resolve: (earlier: Earlier | null) => void
  /** The first closed heads that include the place, and so all its causes. Later ones would be a moving target. */
  closed?: Closed
  answer?: { readonly reading: Reading; readonly earlier: Earlier | null } | undefined
}

export interface EarlierRows {
  /** Resolves with null if there is no such row, if the order has ended, or soon after the signal aborts. */
  find(question: Question): Promise<Earlier | null>
  /** Must be called when the closed heads have changed. */
  review(): void
  stop(): void
}

export function createEarlierRows(init: {
  readonly clock: Clock
  readonly closedHeads: ClosedHeads
  readonly isOn: () => boolean
  readonly isGivenUp: (partition: number) => boolean
  /** Never rejects. */
  readonly ask: (questions: readonly Question[]) => Promise<Answers>
  /** The question must be repeated, because this partition has not read far enough. */
  readonly onBlocked: (question: Question, partition: number) => void
  readonly onGaveWay: (question: Question, partitions: readonly number[]) => void
}): EarlierRows {
  const { clock, closedHeads } = init
  const unasked = createPriorityQueue<Pending>((one, other) => comparePlaces(one.place, other.place) < 0)
  /** The questions whose answers, or whose closed heads, are on their way. */
  const asked = new Set<Pending>()
  let state: 'idle' | 'asking' | 'stopped' = 'idle'
  let size: number = batchSize.max
  let backoff = { delayMs: 0, untilMs: 0 }
  const alarm = new Alarm(clock, review)
  const reviewSoon = oncePerTurn(clock, review)

  function close(question: Pending, now: Closed): void {
    const [, partition, index] = question.place
    const hasReturned = (one: number): boolean => !now.leftOut.includes(one)
    if (question.closed?.leftOut.some(hasReturned) !== false && index <= (now.heads.get(partition) ?? 0))
      question.closed = now
  }

  /** `end` is the place up to which all partitions had read their events, apart from those that are `skipped`. */
  function horizonOf(reading: Reading, closed: Closed) {
    const { heads, leftOut } = closed
    let end: Place = [beyond, 0, 0, 0]
    const skipped: number[] = []
    for (const [partition, head] of heads) {
      const { index = -1, key = -beyond } = reading.get(partition) ?? {}
      if (index >= head && !leftOut.includes(partition)) continue
      const own: Place = [key, partition, index, beyond]
      if (init.isGivenUp(partition)) skipped.push(partition)
      else if (comparePlaces(own, end) < 0) end = own
    }
    return { reading, closed, end, skipped }
  }

  /** Resolves the questions whose answers reach far enough, and returns the number of those that must be repeated. */
  function settle(): number {
    const now: Closed = { heads: closedHeads.heads(), leftOut: closedHeads.leftOut() }
    const isOn = init.isOn()
    let blocked = 0
    let horizon: ReturnType<typeof horizonOf> | undefined
    for (const question of asked) {
      close(question, now)
      const { place, answer, closed } = question
      if (question.signal.aborted || !isOn) question.resolve(null)
      else if (answer === undefined || closed === undefined) continue
      else {
        if (horizon?.reading !== answer.reading || horizon.closed !== closed)
          horizon = horizonOf(answer.reading, closed)
        const { end, skipped } = horizon
        // If the row's own partition is left out too, it is this node that is cut off.
        const isCutOff = question.isRejection !== true && skipped.length > 0 && now.leftOut.includes(place[1])
        if (isCutOff || comparePlaces(place, end) > 0) {
          if (++blocked === 1) init.onBlocked(question, isCutOff ? place[1] : end[1])
          question.answer = undefined
          unasked.push(question)
        } else {
          if (skipped.length > 0) init.onGaveWay(question, skipped)
          question.resolve(answer.earlier)
        }
      }
      asked.delete(question)
    }
    return blocked
  }

  function review(): void {
    if (state === 'stopped' || asked.size + unasked.size === 0) return
    closedHeads.request()
    settle()
    if (state === 'asking') return
    const waitMs = backoff.untilMs - clock.now()
    if (unasked.size > 0 && waitMs <= 0) void ask()
    else if (asked.size + unasked.size > 0) alarm.within(unasked.size > 0 ? waitMs : pollMs.max)
    else alarm.cancel()
  }

  /** The first call for a question overlaps the round that closes the heads. */
  async function ask(): Promise<void> {
    state = 'asking'
    const batch = Array.from({ length: Math.min(size, unasked.size) }, () => unasked.pop() as Pending)
    for (const question of batch) asked.add(question)
    settle()
    const wasClosed = batch[0]?.closed !== undefined
    const { reading, earlier } = await init.ask(batch)
    if (state !== 'asking') return
    state = 'idle'
    for (const [at, question] of batch.entries()) question.answer = { reading, earlier: earlier[at] ?? null }
    const blocked = settle()
    size = blocked === 0 ? batchSize.max : 2 * (batch.length - blocked)
    size = Math.max(batchSize.min, Math.min(batchSize.max, size))
    const isStuck = wasClosed && blocked >= batch.length
    const delayMs = isStuck ? Math.min(pollMs.max, Math.max(pollMs.min, 2 * backoff.delayMs)) : 0
    backoff = { delayMs, untilMs: clock.now() + delayMs }
    reviewSoon()
  }

  return {
    find: question =>
      new Promise(resolve => {
        const pending = { ...question, resolve }
        unasked.push(pending)
        if (unasked.peek() === pending) backoff.untilMs = 0
        reviewSoon()
      }),
    review,
    stop() {
      state = 'stopped'
      alarm.cancel()
    },
  }
}
