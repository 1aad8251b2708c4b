// Batches external appends by partition. Each request to the leader carries the appends that queued up during the
// previous request.

import { encodeAppend } from '../../aggregates/append-frame.ts'
import type { AppendAnswer } from '../../aggregates/external-appends.ts'
import type { RemoteAppends } from '../../aggregates/remote-appends.ts'
import { checkAppend } from '../../api/check-append.ts'
import type { GivenAppend, GivenAppendResult } from '../../api/node-api.ts'
import { invariant } from '../../core/assert.ts'
import type { Clock } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import { limits } from '../../core/limits.ts'
import type { Router } from '../../registry/router.ts'
import type { Append } from '../../store/shared-store.ts'

/** The maximum number of appends in one request. */
const requestAppendsMax = 256
/** The maximum size of a request. A single larger append is sent alone. */
const requestBytesMax = 1024 * 1024
/** The limits of the queue, across all partitions of this node. */
const waitingMax = 50_000
const waitingBytesMax = 64 * 1024 * 1024

export interface Appender {
  append(
    appends: readonly GivenAppend[],
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<readonly GivenAppendResult[]>
  /** The number of appends that have no result yet. */
  pendingCount(): number
}

interface PendingAppend {
  readonly append: Append
  readonly record: Uint8Array
  readonly deadlineMs: number
  readonly resolve: (result: GivenAppendResult) => void
  readonly reject: (error: unknown) => void
  isSettled: boolean
}

interface Lane {
  readonly partition: number
  waiting: PendingAppend[]
  isSending: boolean
}

export function createAppender(init: {
  readonly router: Router
  readonly clock: Clock
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly here: (partition: number, appends: readonly Append[]) => Promise<readonly AppendAnswer[]>
  readonly there: RemoteAppends
}): Appender {
  const { router, clock, partitionOf } = init
  const lanes = new Map<number, Lane>()
  let count = 0
  let bytes = 0

  function laneOf(partition: number): Lane {
    let lane = lanes.get(partition)
    if (lane === undefined) {
      lane = { partition, waiting: [], isSending: false }
      lanes.set(partition, lane)
    }
    return lane
  }

  function settle(one: PendingAppend, act: () => void): void {
    if (one.isSettled) return
    one.isSettled = true
    count -= 1
    bytes -= one.record.length
    act()
  }

  function enqueue(
    { append, record }: { readonly append: Append; readonly record: Uint8Array },
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<GivenAppendResult> {
    const { promise, resolve, reject } = Promise.withResolvers<GivenAppendResult>()
    const deadlineMs = clock.now() + timeoutMs
    const one: PendingAppend = { append, record, deadlineMs, resolve, reject, isSettled: false }
    count += 1
    bytes += record.length
    const giveUp = (): void =>
      settle(one, () =>
        reject(
          new GlynError('TIMEOUT', 'the caller gave up before the response arrived', {
            cause: signal?.reason,
          }),
        ),
      )
    if (signal?.aborted === true) giveUp()
    signal?.addEventListener('abort', giveUp, { once: true })
    const lane = laneOf(append.partition)
    lane.waiting.push(one)
    // Send in the next event loop turn, so that consecutive calls share a request.
    if (!lane.isSending) {
      lane.isSending = true
      clock.soon(() => void sendAll(lane))
    }
    return promise.finally(() => signal?.removeEventListener('abort', giveUp))
  }

  async function sendAll(lane: Lane): Promise<void> {
    for (;;) {
      const batch = nextBatch(lane)
      if (batch.length === 0) break
      await send(lane.partition, batch)
      lane.waiting = [...batch.filter(isOpen), ...lane.waiting]
    }
    lane.isSending = false
  }

  /** Removes the next batch from the lane. */
  function nextBatch(lane: Lane): readonly PendingAppend[] {
    const open = lane.waiting.filter(isOpen)
    const batch: PendingAppend[] = []
    let size = 0
    for (const one of open) {
      if (batch.length >= requestAppendsMax || (size > 0 && size + one.record.length > requestBytesMax)) break
      batch.push(one)
      size += one.record.length
    }
    lane.waiting = open.slice(batch.length)
    return batch
  }

  /** Settles the appends that got a result or timed out. The others stay open for a retry. */
  async function send(partition: number, batch: readonly PendingAppend[]): Promise<void> {
    const timeoutMs = Math.max(1, Math.min(...batch.map(({ deadlineMs }) => deadlineMs)) - clock.now())
    try {
      await router.route({
        partition,
        timeoutMs,
        async here() {
          const open = batch.filter(isOpen)
          const appends = open.map(({ append }) => append)
          settleAnswers(open, open.length === 0 ? [] : await init.here(partition, appends))
        },
        async there(peerId, attempt) {
          const open = batch.filter(isOpen)
          const records = open.map(({ record }) => record)
          const request = { peerId, partition, records, timeoutMs: attempt.timeoutMs }
          settleAnswers(open, open.length === 0 ? [] : await init.there(request))
        },
      })
    } catch (error) {
      const isFinal = !isGlynError(error) || !error.retryable || error.code === 'SHUTTING_DOWN'
      for (const one of batch.filter(isOpen))
        if (isFinal || one.deadlineMs <= clock.now()) settle(one, () => one.reject(error))
    }
  }

  /**
   * Settles the answered appends. Throws the first retryable error, so that the router backs off and retries the rest.
   */
  function settleAnswers(asked: readonly PendingAppend[], answers: readonly AppendAnswer[]): void {
    let retryableError: GlynError | undefined
    for (const [index, one] of asked.entries()) {
      const answer = answers[index]
      invariant(answer !== undefined, 'every append has an answer')
      const { partition } = one.append
      if (answer.type === 'appended') settle(one, () => one.resolve({ ...answer, partition }))
      else if (answer.type !== 'failed') settle(one, () => one.resolve(answer))
      else if (!answer.error.retryable) settle(one, () => one.reject(errorOf(one.append, answer.error)))
      else retryableError ??= answer.error
    }
    if (retryableError !== undefined) throw retryableError
  }

  return {
    async append(input, options) {
      const checked = input.map((one, index) => prepareAppend(one, `append ${index + 1}`, partitionOf))
      const more = checked.reduce((sum, { record }) => sum + record.length, 0)
      if (count + checked.length > waitingMax || bytes + more > waitingBytesMax) {
        throw new GlynError(
          'OVERLOADED',
          `${count} appends of ${bytes} bytes are waiting on this node, and the call adds ${checked.length} ` +
            `of ${more} bytes; allowed: ${waitingMax} of ${waitingBytesMax} bytes`,
        )
      }
      return await Promise.all(checked.map(one => enqueue(one, options)))
    },
    pendingCount: () => count,
  }
}

/** Adds the aggregate and the command id, so that the caller can identify the failed append. */
function errorOf({ aggregate, commandId }: Append, cause: GlynError): GlynError {
  const details = { ...(cause.details as object | undefined), aggregate, commandId }
  return new GlynError(cause.code, cause.message, { cause, details })
}

/**
 * Validates an append and encodes it as `record`, its wire and storage form. Throws INVALID_ARGUMENT or
 * MESSAGE_TOO_LARGE, prefixed with `where`.
 */
export function prepareAppend(
  input: GivenAppend,
  where: string,
  partitionOf: (aggregate: AggregateKey) => number,
): { readonly append: Append; readonly record: Uint8Array } {
  const checked = checkAppend(input, where)
  const record = encodeAppend(checked)
  if (record.length > limits.entryBytesMax) {
    const text = `${where} has ${record.length} bytes; allowed: ${limits.entryBytesMax}`
    throw new GlynError('MESSAGE_TOO_LARGE', text)
  }
  return { append: { ...checked, partition: partitionOf(checked.aggregate) }, record }
}

const isOpen = ({ isSettled }: PendingAppend): boolean => !isSettled
