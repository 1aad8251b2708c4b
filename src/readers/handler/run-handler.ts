// Runs one handler call on the current thread, with a timeout.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import { becauseOf } from '../reactions/cause.ts'
import type { NormalHandler } from './define-handler.ts'

export interface HandlerCall {
  readonly event: EventEnvelope
  /** The span that the handler's work belongs to, instead of the event's span. */
  readonly traceparent?: string | undefined
  readonly idempotencyKey: string
  readonly attempt: number
}

/**
 * Rejects with the handler's error or with TIMEOUT. On a timeout, the handler's signal is aborted and it is no longer
 * awaited.
 */
export function runHandler(
  handler: Pick<NormalHandler, 'name' | 'handle' | 'timeoutMs'>,
  { event, traceparent, idempotencyKey, attempt }: HandlerCall,
  {
    signal,
    clock,
    onSent,
  }: {
    readonly signal: AbortSignal
    readonly clock: Clock
    /** Called when the handler sends a command to an aggregate of this type through this library. */
    readonly onSent?: (aggregateType: string) => void
  },
): Promise<void> {
  const { name, timeoutMs } = handler
  return withHardDeadline(
    clock,
    timeoutMs,
    ending =>
      becauseOf({ event, traceparent, onSent }, () =>
        handler.handle(event, { idempotencyKey, attempt, signal: ending }),
      ),
    {
      late: () => new GlynError('TIMEOUT', `handler ${name} did not finish within ${timeoutMs} ms`),
      outer: signal,
    },
  )
}
