// Names the calls of aggregates and process managers for the guard that stops endless loops.
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import type { AggregateKey, Command, CommandEnvelope } from '../core/aggregate/command.ts'
import { processPrefix } from '../core/aggregate/system-types.ts'
import type { CodeCall } from '../core/code/watched-calls.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import type { StoredEvent } from '../core/events/record.ts'
import { guardEmptyState } from '../core/state/empty-state-guard.ts'

/** The part of an actor that is needed here. */
interface Actor {
  readonly key: AggregateKey
  readonly definition: AnyAggregate
  isStale: boolean
}

export const definitionName = (type: string): string =>
  type.startsWith(processPrefix) ? `process ${type.slice(processPrefix.length)}` : `aggregate ${type}`

/** A stopped call skips the code that undoes its changes to `emptyState`. */
const restoreEmptyState = ({ emptyState }: AnyAggregate): void => void guardEmptyState(emptyState, () => null)

/** A call with the state of these actors. They are loaded again after a stop, because a state can have shared parts. */
export function stateCall(
  actor: Actor,
  { input, dataId, kind = input }: Required<Pick<CodeCall, 'input' | 'dataId'>> & Pick<CodeCall, 'kind'>,
  others: ReadonlyMap<string, Actor> = new Map(),
): CodeCall {
  function onStopped(): void {
    for (const one of [actor, ...others.values()]) {
      one.isStale = true
      restoreEmptyState(one.definition)
    }
  }
  return { definition: definitionName(actor.key.type), id: actor.key.id, input, dataId, kind, onStopped }
}

/** The schemas, `handle` and `apply` for one command, or the reaction of a process instance to one input. */
export const commandCall = (
  actor: Actor,
  { command, commandId }: CommandEnvelope,
  others: ReadonlyMap<string, Actor>,
): CodeCall => stateCall(actor, { ...inputOf(actor.key, command), dataId: commandId }, others)

function inputOf({ type }: AggregateKey, command: Command): Pick<CodeCall, 'input' | 'kind'> {
  if (!type.startsWith(processPrefix)) return { input: `command ${command.type}` }
  const { event, name } = command.data as { readonly event?: EventEnvelope; readonly name?: string }
  if (command.type === 'React')
    return { input: `event ${event?.id} (${event?.type})`, kind: `event ${event?.type}` }
  return command.type === 'Fire'
    ? { input: `timer ${name}`, kind: 'timer' }
    : { input: `input ${command.type}` }
}

/** The upcasters and `apply` for a stored event. All replays share this name, so that the event stalls a node only once. */
export const eventCall = (definition: AnyAggregate, event: StoredEvent): CodeCall => ({
  definition: definitionName(event.aggregateType),
  id: event.aggregateId,
  input: `event ${event.sequence} (${event.type} v${event.version})`,
  dataId: '',
  kind: `stored ${event.type} v${event.version}`,
  onStopped: () => restoreEmptyState(definition),
})

/** The upcasters alone. Readers must get an upcast event even if `apply` was stopped at it, and limit their own stops. */
export function upcastCall(definition: AnyAggregate, event: StoredEvent): CodeCall {
  const call = eventCall(definition, event)
  return { ...call, input: `the upcast of ${call.input}`, kind: undefined }
}
