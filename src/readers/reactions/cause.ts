// Propagates causation through metadata. `glyn.causationId` is the id of the causing event, and `correlationId` is
// shared by everything that one command set off. A process manager adds both to its commands. Commands that a running
// handler sends get them automatically.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Metadata } from '../../core/aggregate/command.ts'
import { causationName } from '../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../core/events/event.ts'

type Cause = Pick<EventEnvelope, 'id' | 'commandId' | 'metadata'>
type Caused = Metadata & { readonly [causationName]: string }

/** Timers that a handler starts keep this context, so it is cleared once the handler has settled. */
const causes = new AsyncLocalStorage<Context>()

/** Called with the target's aggregate type for each command sent because of an event. */
type OnSent = ((aggregateType: string) => void) | undefined

interface Context {
  metadata: Caused | undefined
  readonly onSent: OnSent
}

/** The first command of a chain has no `correlationId`, so its own id is used. */
export const causedBy = ({ id, commandId, metadata }: Cause): Caused => ({
  [causationName]: id,
  correlationId: metadata['correlationId'] ?? commandId,
  ...(metadata['traceparent'] === undefined ? {} : { traceparent: metadata['traceparent'] }),
})

/** Runs code that handles this event. `traceparent` names the current span and defaults to the event's. */
export async function becauseOf<Result>(
  {
    event,
    traceparent,
    onSent,
  }: { readonly event: Cause; readonly traceparent?: string | undefined; readonly onSent?: OnSent },
  act: () => Result | Promise<Result>,
): Promise<Result> {
  const cause: Context = {
    onSent,
    metadata: { ...causedBy(event), ...(traceparent === undefined ? {} : { traceparent }) },
  }
  try {
    return await causes.run(cause, act)
  } finally {
    cause.metadata = undefined
  }
}

/**
 * Returns the metadata for a command sent now. The caller's values take precedence, except for the causation id, which
 * the caller may have copied from the event.
 */
export function withCause<Input extends Metadata | undefined>(
  metadata: Input,
  aggregateType: string,
): Input | Metadata {
  const { metadata: cause, onSent } = causes.getStore() ?? {}
  if (cause === undefined) return metadata
  onSent?.(aggregateType)
  return { ...cause, ...metadata, [causationName]: cause[causationName] }
}
