// Adapts a handler to a reaction, which delivers events in order and at least once, each with an idempotency key.

import { aggregateNameOfRow } from '../../core/aggregate-name.ts'
import { blame } from '../../core/blame.ts'
import { passesSinceRenamed } from '../../core/event-filter.ts'
import type { UnknownField } from '../../core/unknown-fields.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { formatCheckpointKey } from '../reactions/checkpoint-keys.ts'
import { mayReactTo, type Reaction, type ReactionEnvironment } from '../reactions/reaction.ts'
import { idempotencyKeyOf } from '../reactions/restores.ts'
import type { NormalHandler } from './define-handler.ts'
import type { HandlerCall } from './run-handler.ts'

/** A handler's settings without its code. */
export type HandlerSettings = Omit<NormalHandler, 'handle'> & {
  readonly unknownFields?: readonly UnknownField[]
}

/** Returns the key of the handler's checkpoint. Checkpoints of earlier releases count as version 1. */
export const handlerKey = ({ formerly, version }: Pick<HandlerSettings, 'formerly' | 'version'>): string =>
  formatCheckpointKey({ type: 'handler', name: formerly, version })

/** `settings` returns the current settings. Only the names and the version never change. */
export function handlerReaction(
  settings: () => HandlerSettings,
  call: (call: HandlerCall, signal: AbortSignal) => Promise<void>,
  environment: Pick<ReactionEnvironment, 'renamed' | 'traceHandler'>,
): Reaction {
  const { renamed, traceHandler: trace } = environment
  const { name, formerly, version, startFrom, filter, backfill } = settings()
  return {
    key: handlerKey({ formerly, version }),
    names: { kind: 'handler', name, stored: formerly },
    startFrom,
    reads: { filter, backfill },
    insteadOf(other) {
      const named = (): HandlerSettings => ({ ...settings(), formerly: other.name, version: other.version })
      const { names: _, reads: __, ...others } = handlerReaction(named, call, environment)
      return others
    },
    lanesMax: 1,
    // All versions share one list of parked events, so a new version inherits it.
    parkedBy: handlerKey({ formerly, version: 1 }),
    laneOf(row) {
      const { filter, onError } = settings()
      if (!mayReactTo(row) || !passesSinceRenamed(filter, row, renamed)) return null
      return onError === 'park' ? aggregateNameOfRow(row) : ''
    },
    perform(row, { signal, attempt, restore }) {
      const event = toEventEnvelope(row)
      const handling = { event, attempt, idempotencyKey: idempotencyKeyOf(formerly, event.id, restore) }
      if (trace === undefined) return call(handling, signal)
      return trace(name, event, traceparent => call({ ...handling, traceparent }, signal))
    },
    afterFailure(attempts, _, isParkRequested) {
      if (isParkRequested) return 'park'
      const { onError, attempts: attemptsMax } = settings()
      return blame(1, { onError, attemptsMax, attempts: attempts - 1 }).next
    },
  }
}
