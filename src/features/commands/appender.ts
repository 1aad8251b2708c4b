// Batches external appends by partition. Each request to the leader carries the appends that queued up during the
// previous request. The appends of an ordered list share one queue instead, whatever their partitions.

import { encodeAppend } from '../../aggregates/append-frame.ts'
import type { AppendAnswer } from '../../aggregates/external-appends.ts'
import type { RemoteAppends } from '../../aggregates/remote-appends.ts'
import { checkAppend, checkNewEvents } from '../../api/commands/check-append.ts'
import type { GivenAppend, GivenAppendResult } from '../../api/node-api.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { invariant } from '../../core/assert.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, isGlynError, isWriteStop } from '../../core/errors.ts'
import { limits } from '../../core/limits.ts'
import type { Router } from '../../registry/router.ts'
import type { Append } from '../../store/append.ts'
import { followAbort } from '../../time/linked-signal.ts'
import { pause } from '../../time/waiting.ts'
import type { WriteOrdered } from './ordered-batches.ts'

/** The maximum number of appends in one request. */
const requestAppendsMax = 256
/** A leader proposes its part of an ordered batch without yielding to other work. */
const orderedAppendsMax = 512
const orderedRetryMs = 50
/** The maximum size of a request. A single larger append is sent alone. */
const requestBytesMax = 1024 * 1024
/** The limits of the queue, across all partitions of this node. */
const waitingMax = 50_000
const waitingBytesMax = 64 * 1024 * 1024

interface AppendOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** See `inList`. */
  readonly list?: object | undefined
}

export interface Appender {
  append(appends: readonly GivenAppend[], options: AppendOptions): Promise<readonly GivenAppendResult[]>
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
  /** Undefined for an ordered list. */
  readonly partition: number | undefined
  /** Why an append of an ordered list has no result. The later ones must not overtake it. */
  failure?: unknown
  waiting: PendingAppend[]
  isSending: boolean
}

export function createAppender(init: {
  readonly router: Router
  readonly clock: Clock
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly here: (partition: number, appends: readonly Append[]) => Promise<readonly AppendAnswer[]>
  readonly there: RemoteAppends
  readonly writeOrdered: WriteOrdered
}): Appender {
  const { router, clock, partitionOf } = init
  const lanes = new Map<number, Lane>()
  const lists = new WeakMap<object, Lane>()
  let count = 0
  let bytes = 0

  function laneOf(partition: number, list: object | undefined): Lane {
    const known = list === undefined ? lanes.get(partition) : lists.get(list)
    if (known !== undefined) return known
    const lane = { partition: list === undefined ? partition : undefined, waiting: [], isSending: false }
    if (list === undefined) lanes.set(partition, lane)
    else lists.set(list, lane)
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
    { timeoutMs, signal, list }: AppendOptions,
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
    const unfollow = followAbort(signal, giveUp)
    const lane = laneOf(append.partition, list)
    lane.waiting.push(one)
    // Send in the next event loop turn, so that consecutive calls share a request.
    if (!lane.isSending) {
      lane.isSending = true
      clock.soon(() => void sendAll(lane))
    }
    return promise.finally(unfollow)
  }

  async function sendAll(lane: Lane): Promise<void> {
    for (;;) {
      const batch = nextBatch(lane)
      if (batch.length === 0) break
      await (lane.partition === undefined ? sendOrdered(lane, batch) : send(lane.partition, batch))
      lane.waiting = [...batch.filter(isOpen), ...lane.waiting]
    }
    lane.isSending = false
  }

  /** Removes the next batch from the lane. */
  function nextBatch(lane: Lane): readonly PendingAppend[] {
    const open = lane.waiting.filter(isOpen)
    const batch: PendingAppend[] = []
    const countMax = lane.partition === undefined ? orderedAppendsMax : requestAppendsMax
    let size = 0
    for (const one of open) {
      if (batch.length >= countMax || (size > 0 && size + one.record.length > requestBytesMax)) break
      batch.push(one)
      size += one.record.length
    }
    lane.waiting = open.slice(batch.length)
    return batch
  }

  const timeLeft = (batch: readonly PendingAppend[]): number =>
    Math.max(1, Math.min(...batch.map(({ deadlineMs }) => deadlineMs)) - clock.now())

  async function sendOrdered(lane: Lane, batch: readonly PendingAppend[]): Promise<void> {
    try {
      if (lane.failure !== undefined) throw lane.failure
      if (batch.length > 1)
        settleAnswers(
          batch,
          await init.writeOrdered(
            batch.map(({ append }) => append),
            timeLeft(batch),
          ),
        )
    } catch (error) {
      if (isFinal(error) || timeLeft(batch) <= orderedRetryMs) lane.failure = error
      if (lane.failure === undefined) await pause(clock, orderedRetryMs)
      else for (const one of batch) settle(one, () => one.reject(error))
    }
    // A single append needs no hold, and waits for whatever the batch lacked, such as a leader or a key.
    const next = batch.find(isOpen)
    if (next !== undefined) lane.failure = (await send(next.append.partition, [next])) ?? lane.failure
  }

  /** Settles the appends that got a result or timed out. The others stay open for a retry. Returns the error, if any. */
  async function send(partition: number, batch: readonly PendingAppend[]): Promise<unknown> {
    const timeoutMs = timeLeft(batch)
    try {
      await router.route({
        partition,
        timeoutMs,
        isWrite: true,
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
      return undefined
    } catch (error) {
      for (const one of batch.filter(isOpen))
        if (isFinal(error) || one.deadlineMs <= clock.now()) settle(one, () => one.reject(error))
      return error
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
      let more = 0
      // The limit applies after each append, so that a list beyond it is never encoded as a whole.
      const checked = input.map((one, index) => {
        const prepared = prepareAppend(one, `append ${index + 1}`, partitionOf)
        more += prepared.record.length
        if (count + input.length <= waitingMax && bytes + more <= waitingBytesMax) return prepared
        const error = new GlynError(
          'OVERLOADED',
          `${count} appends of ${bytes} bytes are waiting on this node, and the call adds ${input.length} ` +
            `of at least ${more} bytes; allowed: ${waitingMax} of ${waitingBytesMax} bytes`,
        )
        if (options.list !== undefined) laneOf(0, options.list).failure = error
        throw error
      })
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
function prepareAppend(
  input: GivenAppend,
  where: string,
  partitionOf: (aggregate: AggregateKey) => number,
): { readonly append: Append; readonly record: Uint8Array } {
  const checked = checkAppend(input, where)
  if (input.imported !== true) checkNewEvents(checked, where)
  const record = encodeAppend(checked)
  if (record.length > limits.entryBytesMax) {
    const text = `${where} has ${record.length} bytes; allowed: ${limits.entryBytesMax}`
    throw new GlynError('MESSAGE_TOO_LARGE', text)
  }
  return { append: { ...checked, partition: partitionOf(checked.aggregate) }, record }
}

const isFinal = (error: unknown): boolean =>
  !isGlynError(error) || !error.retryable || error.code === 'SHUTTING_DOWN' || isWriteStop(error)

const isOpen = ({ isSettled }: PendingAppend): boolean => !isSettled
