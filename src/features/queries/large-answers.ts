// Lets large answers take turns, so that only a few are in memory at once. A turn lasts until the client has read the answer.
//
// The size of an answer is known only after it has run. While no large answer is under way, one question at a time may
// therefore return any size, so that a single large question runs once. For all others, the query's thread drops a large
// answer and reports its size. The question then waits for room, and runs again.
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { UnsentBytes } from '../../core/meters/unsent-bytes.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import { largeAnswerBytes, refusedBytesOf } from '../../readers/query/thread/answers/size-guard.ts'

/** docs/reference/limits.md states these for users. */
const largeAnswerLimits = {
  /** The size of the large answers that are being computed or sent. A larger answer has its turn alone. */
  bytesMax: 128 * 1024 ** 2,
  waitingMax: 1000,
  /** While others wait, an answer is dropped if its client has read nothing for this long. */
  stalledMs: 5000,
  /** How often the first waiting question checks whether clients have read enough. */
  pollIntervalMs: 20,
} as const

export interface LargeAnswersNeeds {
  readonly host: Pick<QueryHost, 'askJson'>
  readonly clock: Clock
  readonly unsent: UnsentBytes
  readonly closed: AbortSignal
}

interface Waiter {
  readonly bytes: number
  /** Removes the waiter from the queue. */
  start(): void
  fail(error: unknown): void
}

type Ask = QueryHost['askJson']

/** Returns `askJson` with the queue. A question that gets no turn before its deadline throws TIMEOUT. */
export function createLargeAnswers({ host, clock, unsent, closed }: LargeAnswersNeeds): Ask {
  const queue = new Set<Waiter>()
  /** The size of the answers that have a turn, and that no transport counts yet. */
  let reservedBytes = 0
  let isUnlimitedRunning = false
  let cancelPoll: Cancel | undefined

  closed.addEventListener('abort', () => {
    for (const waiter of queue) waiter.fail(closed.reason)
  })

  const usedBytes = (): number => reservedBytes + unsent.bytesOf('large-answer')

  function startWaiters(): void {
    cancelPoll?.()
    cancelPoll = undefined
    for (const waiter of queue) {
      if (usedBytes() > 0 && usedBytes() + waiter.bytes > largeAnswerLimits.bytesMax) {
        unsent.closeStalled('large-answer', largeAnswerLimits.stalledMs)
        cancelPoll ??= clock.after(largeAnswerLimits.pollIntervalMs, startWaiters)
        return
      }
      reservedBytes += waiter.bytes
      waiter.start()
    }
  }

  /** Resolves when `bytes` are reserved. */
  function waitForTurn(
    bytes: number,
    leftMs: number,
    late: () => Error,
    signal?: AbortSignal,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      closed.throwIfAborted()
      if (queue.size >= largeAnswerLimits.waitingMax)
        throw new GlynError(
          'OVERLOADED',
          `${queue.size} large answers are waiting on this node, which is its limit. Ask for less, or use another node`,
        )
      const leave = (): void => {
        queue.delete(waiter)
        cancelDeadline()
        signal?.removeEventListener('abort', onAbort)
      }
      const waiter: Waiter = {
        bytes,
        start() {
          leave()
          resolve()
        },
        fail(error) {
          leave()
          reject(error)
        },
      }
      const onAbort = (): void => waiter.fail(signal?.reason)
      const cancelDeadline = clock.after(leftMs, () => waiter.fail(late()))
      signal?.addEventListener('abort', onAbort)
      queue.add(waiter)
      startWaiters()
    })
  }

  /** Keeps a large answer reserved until the next turn of the event loop, by when its transport counts it. */
  function handOver(answer: Uint8Array): Uint8Array {
    const bytes = answer.length
    if (bytes <= largeAnswerBytes) return answer
    unsent.admit(answer)
    reservedBytes += bytes
    clock.soon(() => {
      reservedBytes -= bytes
      startWaiters()
    })
    return answer
  }

  const askUnlimited: Ask = async (...question) => {
    isUnlimitedRunning = true
    try {
      return handOver(await host.askJson(...question))
    } finally {
      isUnlimitedRunning = false
    }
  }

  const askInTurn = async (bytes: number, ...[name, question, parameters, options]: Parameters<Ask>) => {
    const { timeoutMs, leftMs = timeoutMs, signal } = options
    const deadlineMs = clock.now() + leftMs
    const late = (): GlynError =>
      new GlynError(
        'TIMEOUT',
        `query ${name} did not answer ${question} within ${timeoutMs} ms, because its answer of ${bytes} bytes waited behind other large answers. Ask for less, or raise the timeout`,
      )
    await waitForTurn(bytes, leftMs, late, signal)
    try {
      const rest = { ...options, leftMs: Math.max(1, deadlineMs - clock.now()) }
      return handOver(await host.askJson(name, question, parameters, rest))
    } finally {
      reservedBytes -= bytes
      startWaiters()
    }
  }

  return async (name, question, parameters, options) => {
    if (!isUnlimitedRunning && queue.size === 0 && usedBytes() === 0)
      return await askUnlimited(name, question, parameters, options)
    const deadlineMs = clock.now() + (options.leftMs ?? options.timeoutMs)
    try {
      return await host.askJson(name, question, parameters, { ...options, refusesLarge: true })
    } catch (error) {
      const bytes = refusedBytesOf(error)
      if (bytes === undefined) throw error
      const leftMs = Math.max(1, deadlineMs - clock.now())
      return await askInTurn(bytes, name, question, parameters, { ...options, leftMs })
    }
  }
}
