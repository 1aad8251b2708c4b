// Runs one call of a handler or an activity on the current thread, with a timeout.

import type { Clock } from '../../core/clock.ts'
import { fullMessage, GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { isReadable } from '../../core/failures/thrown-value.ts'
import { codeDeadlines } from '../../time/code-deadlines.ts'
import { skippingClock } from '../../time/skipping-clock.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import { type CallResult, toResult } from '../activity/activity-result.ts'
import type { GiveUpReason } from '../activity/define-activity.ts'
import type { ProcessRejection } from '../process/define-process.ts'
import type { RunTask } from '../process/workflow/run-tasks.ts'
import { becauseOf } from '../reactions/cause.ts'
import { resolveRetryAfter } from '../reactions/lane/call-errors.ts'
import type { NormalHandler } from './define-handler.ts'
import { idempotencyUuidOf } from './idempotency-uuid.ts'
import { type OnLoad, type Read, readContextOf } from './read-context.ts'

export interface HandlerCall {
  readonly event: EventEnvelope
  /** The span that the handler's work belongs to, instead of the event's span. */
  readonly traceparent?: string | undefined
  readonly idempotencyKey: string
  readonly attempt: number
  /** The cursor of an activity's page. */
  readonly cursor?: string | undefined
  /** The wall-clock time after which `handle` must not be called. A call can wait for its thread, so it is checked here. */
  readonly notAfterMs?: number
  /** Replaces the handler's own limit. */
  readonly timeoutMs?: number
  /** The task of a workflow. */
  readonly run?: RunTask
  /** Calls this function of an activity instead of `handle`. */
  readonly task?:
    | { readonly type: 'onGiveUp'; readonly reason: GiveUpReason }
    | { readonly type: 'rejected'; readonly rejection: ProcessRejection }
}

/**
 * Runs one call, on this thread or on the handler's own. See {@link runHandler}. If a lost thread interrupts or delays the
 * call, `readmit` is awaited before it starts again. A rejection of that ends the call.
 */
export type CallHandler = (
  call: HandlerCall,
  signal: AbortSignal,
  readmit?: () => Promise<void>,
  onLoad?: OnLoad,
) => Promise<CallResult | undefined>

const noRead: Read = () =>
  Promise.reject(
    new GlynError('UNAVAILABLE', 'load and query need a node; run the handler in a test cluster'),
  )

/**
 * Resolves with the result of an activity. It resolves with undefined for a handler, and if `notAfterMs` has passed.
 * Rejects with the handler's error or with TIMEOUT. On a timeout, the handler's signal is aborted and it is no longer
 * awaited.
 */
export async function runHandler(
  handler: Pick<NormalHandler, 'name' | 'handle' | 'timeoutMs' | 'callbacks' | 'serve'>,
  { event, traceparent, idempotencyKey, attempt, cursor, notAfterMs, task, run, ...call }: HandlerCall,
  {
    signal,
    clock,
    onSent,
    read = noRead,
  }: {
    readonly signal: AbortSignal
    readonly clock: Clock
    /** Called when the handler sends a command to an aggregate of this type through this library. */
    readonly onSent?: (aggregateType: string) => void
    readonly read?: Read
  },
): Promise<CallResult | undefined> {
  const { name, callbacks, serve } = handler
  const { timeoutMs = handler.timeoutMs } = call
  // A replay calls nothing, and cannot wait for anything.
  if (run !== undefined && run.type !== 'step') return (await serve?.(run)) as CallResult | undefined
  if (task?.type === 'onGiveUp') return toResult(callbacks?.onGiveUp?.(event, task.reason), task.type)
  if (task?.type === 'rejected') return toResult(callbacks?.rejected?.(event, task.rejection), task.type)
  if (notAfterMs !== undefined && clock.wallTime() > notAfterMs) return undefined
  const kind = callbacks === undefined ? 'handler' : 'activity'
  const what = run === undefined ? `${kind} ${name}` : `step ${run.name}`
  const forget = async (subject: string): Promise<void> => void (await read({ type: 'forget', subject }))
  const context = {
    idempotencyKey,
    // A workflow derives the keys of its steps itself.
    idempotencyUuid: run === undefined ? idempotencyUuidOf(idempotencyKey, event) : '',
    attempt,
    ...readContextOf(read),
    ...(kind === 'activity' ? { cursor, forget } : {}),
    ...(run && { run, forget }),
  }
  try {
    const returned: unknown = await withHardDeadline(
      codeDeadlines(skippingClock(clock)),
      timeoutMs,
      ending =>
        becauseOf({ event, traceparent, onSent }, () =>
          handler.handle(event, { ...context, signal: ending }),
        ),
      {
        late: () => timeoutError(`${what} did not finish within ${timeoutMs} ms`),
        outer: signal,
      },
    )
    if (run !== undefined) return returned as CallResult
    return kind === 'activity' ? toResult(returned, 'handle') : undefined
  } catch (error) {
    // The callers classify the error, which must not fail in turn.
    if (!isReadable(error)) throw new Error(fullMessage(error))
    throw resolveRetryAfter(error, clock.wallTime())
  }
}

/** A timer creates this error. Its stack frames would say nothing about the user's code, and cost much to collect. */
function timeoutError(message: string): GlynError {
  const { stackTraceLimit } = Error
  // Unlike an assignment, this does not throw if the program has frozen `Error`.
  Reflect.set(Error, 'stackTraceLimit', 0)
  const error = new GlynError('TIMEOUT', message)
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return error
}
