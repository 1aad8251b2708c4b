// The client side of POST /v1/batch. Many commands are in flight, and responses are matched by key. Each request is
// small and is sent completely before its responses are awaited, because a proxy may buffer whole requests.
import type { BatchRequest } from '../api/commands/command-request.ts'
import { inOrder, ndjson, streamHeartbeatMs } from '../api/http/media-types.ts'
import { readAnswerLines } from '../api/input/read-lines.ts'
import type { Outcome } from '../core/aggregate/outcome.ts'
import type { Cancel } from '../core/clock.ts'
import { type ErrorBody, fromErrorBody, GlynError } from '../core/errors.ts'
import { systemClock } from '../platform/system-clock.ts'
import { bodyBytesMax, type HttpCalls, inBodies } from './http-calls.ts'

const silenceMsMax = 2 * streamHeartbeatMs
/** A server sends the response headers at once, even if the outcomes take long. */
const beginMsMax = 5000
/** A server responds within the command's deadline. This allows extra time for the network. */
const graceMs = 1000
/** With this many requests in flight, commands are batched for the next request, which is cheaper. */
const requestsMax = 4
/**
 * The batching delay per request in flight. A request lasts as long as its slowest command. With this delay, commands
 * that hang for ten seconds without a quorum do not use up all connections, and delay others by at most a third of a
 * second.
 */
const gatherMs = 5

export interface BatchConnection {
  /** False if the last request failed. The next request tries again. */
  isReachable(): boolean
  /** Throws the server's error for the command, TIMEOUT, or UNAVAILABLE or NODE_NOT_RUNNING for a lost connection. */
  send(request: SentRequest): Promise<Outcome>
  /**
   * Sends commands of one aggregate in one request. If a command may not have been executed, later ones fail with its
   * error. Returns undefined if they do not fit one request, or the server has not confirmed that it keeps the order.
   */
  sendInOrder(requests: readonly SentRequest[]): readonly Promise<Outcome>[] | undefined
  /** Commands without an answer reject with SHUTTING_DOWN. Idempotent. */
  close(): void
}

type SentRequest = BatchRequest & { readonly timeoutMs: number }

/** Lines that must be sent in the same request. */
interface Gathered {
  readonly keys: readonly number[]
  readonly line: string
}

interface Waiting {
  resolve(outcome: Outcome): void
  reject(error: unknown): void
}

export function openBatchConnection(calls: HttpCalls): BatchConnection {
  const stop = new AbortController()
  const { signal } = stop
  const waiting = new Map<number, Waiting>()
  /** The lines that have not been sent yet. */
  let gathered: Gathered[] = []
  let stopGathering: Cancel | undefined
  let inFlight = 0
  let lastKey = 0
  let isReachable = true
  let isInOrder = false

  const settle = (key: number): Waiting | undefined => {
    const found = waiting.get(key)
    waiting.delete(key)
    return found
  }
  const take = (line: string): void => {
    if (line === '') return
    const answer = JSON.parse(line) as { key: number | null; outcome?: Outcome; error?: ErrorBody }
    if (answer.key === null) throw answer.error === undefined ? new Error(line) : fromErrorBody(answer.error)
    const found = settle(answer.key)
    if (answer.outcome !== undefined) found?.resolve(answer.outcome)
    else if (answer.error !== undefined) found?.reject(fromErrorBody(answer.error))
  }
  const post = async (commands: readonly Gathered[]): Promise<void> => {
    const keys = commands.flatMap(command => command.keys)
    inFlight += 1
    try {
      const answers = await calls.stream({
        method: 'POST',
        path: '/v1/batch',
        headers: { 'content-type': ndjson, prefer: inOrder },
        body: commands.map(({ line }) => line).join(''),
        silenceMsMax,
        beginMsMax,
        signal,
      })
      isReachable = true
      isInOrder = answers.isInOrder
      for await (const group of readAnswerLines(answers)) for (const line of group) take(line)
      if (keys.some(key => waiting.has(key)))
        throw new GlynError(
          'UNAVAILABLE',
          `${calls.name} ended the batch before every command had an outcome`,
        )
    } catch (error) {
      isReachable = false
      const reason = signal.aborted ? signal.reason : calls.explain(error)
      for (const key of keys) settle(key)?.reject(reason)
    } finally {
      inFlight -= 1
      if (stopGathering !== undefined) flush()
    }
  }
  const flush = (): void => {
    stopGathering?.()
    stopGathering = undefined
    // Skip commands that have timed out.
    const commands = gathered.filter(({ keys }) => keys.some(key => waiting.has(key)))
    gathered = []
    for (const part of inBodies(commands)) void post(part)
  }
  const flushSoon = (): void => {
    if (inFlight < requestsMax) flush()
    else stopGathering = systemClock.after(inFlight * gatherMs, flush)
  }

  const toLine = (request: SentRequest): Gathered => {
    lastKey += 1
    return { keys: [lastKey], line: `${JSON.stringify({ key: lastKey, ...request })}\n` }
  }
  const gather = (lines: Gathered): void => {
    if (gathered.length === 0) systemClock.soon(flushSoon)
    gathered.push(lines)
  }
  const answerTo = (key: number, timeoutMs: number): Promise<Outcome> =>
    new Promise((resolve, reject) => {
      const cancel = systemClock.after(timeoutMs + graceMs, () => {
        const text = `${calls.name} did not answer within ${timeoutMs} ms`
        settle(key)?.reject(new GlynError('TIMEOUT', text))
      })
      waiting.set(key, {
        resolve(outcome) {
          cancel()
          resolve(outcome)
        },
        reject(error) {
          cancel()
          reject(error)
        },
      })
    })

  return {
    isReachable: () => isReachable && !signal.aborted,
    send(request) {
      if (signal.aborted) return Promise.reject(signal.reason)
      const line = toLine(request)
      gather(line)
      return answerTo(lastKey, request.timeoutMs)
    },
    sendInOrder(requests) {
      if (signal.aborted || !isInOrder) return undefined
      const lines = requests.map(toLine)
      const line = lines.map(one => one.line).join('')
      if (Buffer.byteLength(line) > bodyBytesMax) return undefined
      const keys = lines.flatMap(one => one.keys)
      gather({ keys, line })
      return requests.map(({ timeoutMs }, index) => answerTo(keys[index] ?? 0, timeoutMs))
    },
    close() {
      stopGathering?.()
      const reason = new GlynError('SHUTTING_DOWN', 'the batch connection was closed')
      stop.abort(reason)
      for (const key of [...waiting.keys()]) settle(key)?.reject(reason)
    },
  }
}
