// Combines the commands that a program issues in one turn of its event loop into one `POST /v1/commands`. Commands wait
// longer only for a busy node (`batch-pace.ts`), and one without company is sent as an ordinary request. Each request is
// complete before its answers are read, because a proxy may buffer it.
import { readAnswerLines } from '../api/input/read-lines.ts'
import type { ExecuteOptions } from '../api/node-api.ts'
import { callTimeoutMs, graceMs, timeoutMsMax } from '../api/timeouts.ts'
import type { AggregateKey, Command } from '../core/aggregate/command.ts'
import { toText } from '../core/aggregate/names.ts'
import type { Outcome } from '../core/aggregate/outcome.ts'
import type { Clock } from '../core/clock.ts'
import { type ErrorBody, fromErrorBody, GlynError, hasCode, isGlynError } from '../core/errors.ts'
import { withActiveTrace } from '../platform/tracing.ts'
import { Alarm } from '../time/alarm.ts'
import { nativeImmediate } from '../time/native-timers.ts'
import { aggregatePath, commandCall, toCommandBody } from './aggregate-calls.ts'
import { BatchPace } from './batch-pace.ts'
import { type HttpCalls, inBodies } from './http-calls.ts'

/**
 * With the 64 connections of a pool, this bounds the commands that a client has in flight on a node, so that one burst
 * cannot take the node's capacity from other callers. Further requests wait for a connection.
 */
const batchCommandsMax = 64
/** A longer command gains nothing from a batch, and its upload would delay the others. */
const jsonLengthMax = 32 * 1024
/** After a node or a proxy has refused a batch, commands are sent singly for this long. */
const pauseMs = 10_000

/** Makes one attempt to execute a command. */
export type SendCommand = (
  aggregate: AggregateKey,
  command: Command,
  options: ExecuteOptions,
) => Promise<Outcome>

/** `alone` means that the command was not executed, and needs a request of its own. */
type Result = Outcome | 'alone'

/** A command that waits for company. */
interface Gathered {
  readonly aggregate: AggregateKey
  /** The body of a request of its own. */
  readonly json: string
  readonly timeoutMs: number
  readonly beganMs: number
  readonly signal: AbortSignal | undefined
  resolve(result: Result): void
  reject(error: unknown): void
}

/** A command of a batch. */
interface Pending {
  readonly line: string
  /** Also true if the caller has given up. */
  isSettled: boolean
  /** Called once if the command settles after it was sent. */
  onSettled?: () => void
  /** Both have no effect once the command has settled. */
  resolve(result: Result): void
  reject(error: unknown): void
}

interface Answer {
  readonly index: number
  readonly outcome?: Outcome
  readonly error: ErrorBody
}

export function combineCommands(calls: HttpCalls, clock: Pick<Clock, 'now' | 'after'>): SendCommand {
  const pace = new BatchPace(clock)
  const alarm = new Alarm(clock, flush)
  let gathered: Gathered[] = []
  let isScheduled = false
  let pausedUntilMs = Number.NEGATIVE_INFINITY

  /** A lone command needs none of this, because its own request has a deadline and follows its signal. */
  function toPending({ aggregate, json, timeoutMs, beganMs, signal, resolve, reject }: Gathered): Pending {
    const attempt = calls.beginAttempt()
    const settling =
      <Value>(settle: (value: Value) => void) =>
      (value: Value): void => {
        if (pending.isSettled) return
        pending.isSettled = true
        cancel()
        signal?.removeEventListener('abort', onAbort)
        settle(value)
        pending.onSettled?.()
      }
    const pending: Pending = {
      line: `${JSON.stringify(aggregate).slice(0, -1)},${json.slice(1)}`,
      isSettled: false,
      resolve: settling(resolve),
      reject: settling(error => reject(signal?.aborted === true ? signal.reason : attempt.failed(error))),
    }
    const onAbort = (): void => pending.reject(signal?.reason)
    const lateMs = timeoutMs + graceMs
    const cancel = clock.after(lateMs - Math.floor(clock.now() - beganMs), () =>
      pending.reject(attempt.late(lateMs)),
    )
    signal?.addEventListener('abort', onAbort)
    return pending
  }

  function flushSoon(): void {
    if (isScheduled || gathered.length === 0) return
    isScheduled = true
    nativeImmediate(() => {
      isScheduled = false
      const waitMs = pace.waitMs(gathered.length)
      if (waitMs > 0) alarm.within(waitMs)
      else flush()
    })
  }

  function flush(): void {
    alarm.cancel()
    const commands = gathered
    gathered = []
    if (commands.length === 1) {
      commands[0]?.resolve('alone')
      return
    }
    const wanted: Pending[] = []
    for (const command of commands) {
      if (command.signal?.aborted === true) command.reject(command.signal.reason)
      else wanted.push(toPending(command))
    }
    for (const batch of inBodies(wanted, batchCommandsMax)) {
      if (batch.length === 1) batch[0]?.resolve('alone')
      else void post(batch)
    }
  }

  async function post(batch: readonly Pending[]): Promise<void> {
    const abandoned = new AbortController()
    const ended = pace.sent()
    let unsettled = batch.length
    let answered = 0
    // Closing the connection tells the node to stop trying, as it does for a single command.
    const onSettled = (): void => {
      unsettled -= 1
      if (unsettled > 0) return
      if (answered < batch.length) abandoned.abort()
      ended({ isAnswered: answered === batch.length })
      flushSoon()
    }
    for (const pending of batch) pending.onSettled = onSettled
    let hasBegun = false
    try {
      const answers = await calls.stream({
        method: 'POST',
        path: '/v1/commands',
        headers: { 'content-type': 'application/json' },
        body: `{"commands":[${batch.map(({ line }) => line).join(',')}]}`,
        // Each command has its own deadline, which passes earlier.
        silenceMsMax: timeoutMsMax + 2 * graceMs,
        signal: abandoned.signal,
      })
      hasBegun = true
      for await (const group of readAnswerLines(answers)) {
        for (const line of group) {
          if (line === '') continue
          const { index, outcome, error } = JSON.parse(line) as Answer
          answered += 1
          if (outcome === undefined) batch[index]?.reject(fromErrorBody(error))
          else batch[index]?.resolve(outcome)
        }
      }
      if (unsettled > 0)
        throw new GlynError(
          'UNAVAILABLE',
          `${calls.name} ended its response before the command had an outcome`,
        )
    } catch (error) {
      if (unsettled === 0) return
      // A gateway may not pass the route on.
      if (!hasBegun && !hasCode(error, 'OVERLOADED')) pausedUntilMs = clock.now() + pauseMs
      // A refusal may concern the route or one command. Separate requests give each command its own result.
      const isRefused = !hasBegun && isGlynError(error) && !error.retryable && error.code !== 'INTERNAL'
      for (const pending of batch) {
        if (isRefused) pending.resolve('alone')
        else pending.reject(error)
      }
    }
  }

  return async ({ type, id }, command, options) => {
    const { signal, timeoutMs = callTimeoutMs } = options
    // An instrumented HTTP client adds the trace to each request, but the commands of a batch have different traces.
    const metadata = withActiveTrace(options.metadata)
    // The caller may change its objects while the command waits.
    let json = JSON.stringify(Object.assign(toCommandBody(command, options), { metadata }))
    // A URL turns the type and the id into strings, so a batch does too.
    const aggregate = { type: toText('aggregate type', type), id: toText('aggregate id', id) }
    const beganMs = clock.now()
    if (beganMs >= pausedUntilMs && json.length <= jsonLengthMax) {
      const result = await new Promise<Result>((resolve, reject) => {
        gathered.push({ aggregate, json, timeoutMs, beganMs, signal, resolve, reject })
        flushSoon()
      })
      if (result !== 'alone') return result
    }
    // Error messages quote the timeout, so it stays as the caller set it unless a refusal has used up some of it.
    const spentMs = clock.now() < pausedUntilMs ? Math.floor(clock.now() - beganMs) : 0
    const leftMs = Math.max(1, timeoutMs - spentMs)
    if (spentMs > 0) json = JSON.stringify({ ...JSON.parse(json), timeoutMs: leftMs })
    const call = commandCall(aggregatePath(type, id), { timeoutMs: leftMs, signal })
    return (await calls.call(Object.assign(call, { json }))) as Outcome
  }
}
