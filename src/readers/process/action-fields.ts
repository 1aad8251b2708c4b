// Finds the unknown fields of the actions that a process manager returns. Unlike those of a definition, they are visible
// only when `react` or `rejected` runs.
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import {
  type AnyFieldNames,
  droppedFieldsOf,
  type FieldNames,
  findUnknownFields,
  type UnknownField,
} from '../../core/code/unknown-fields.ts'
import type { After, CancelTimer, End, ProcessAction, Send } from './actions.ts'
import type { AnyProcess } from './define-process.ts'

const aggregate: FieldNames<AggregateKey> = { type: true, id: true }
const command: FieldNames<Command> = { type: true, data: true }
const send: FieldNames<Send> = { type: true, aggregate, command }
const due = { delayMs: true, moment: true, hasLateLimit: true, timeZone: true, skipAfterMs: true } as const
const recurrence = { every: true, keep: true, catchUp: true, sinceMs: true } as const
const after: FieldNames<After> = { type: true, ...due, ...recurrence, name: true, sends: true, again: true }
const cancel: FieldNames<CancelTimer> = { type: true, name: true }
const end: FieldNames<End> = { type: true }

/** An action may be written by hand, or extended as in `{ ...send(…), delay: '1h' }`. */
const fieldsOfType = new Map<unknown, AnyFieldNames>(
  Object.entries({ send, after, cancel, end } satisfies Record<ProcessAction['type'], AnyFieldNames>),
)

/** Returns the unknown fields of all actions in a result of `react` or `rejected`. Invalid results are refused elsewhere. */
export const findActionFields = (reaction: unknown): readonly UnknownField[] =>
  actionsOf(reaction).flatMap(fieldsOfAction)

/** An action as user code has returned it, before its validation. */
export type UncheckedAction = Partial<ProcessAction> | null

function actionsOf(reaction: unknown): readonly UncheckedAction[] {
  const actions = Array.isArray(reaction) ? reaction : (reaction as { readonly do?: unknown } | null)?.do
  return Array.isArray(actions) ? actions : []
}

function fieldsOfAction(action: UncheckedAction): readonly UnknownField[] {
  const names = fieldsOfType.get(action?.type)
  if (action === null || names === undefined) return []
  const own = [...droppedFieldsOf(action), ...findUnknownFields(action, names, action.type)]
  return action.type === 'after' ? [...own, ...findActionFields(action.sends)] : own
}

/**
 * Returns a process manager that behaves like this one, and passes the unknown fields of its actions to `report`. It
 * inherits from the original, so it follows a reload of the original's code. `inspect` receives all actions.
 */
export function watchActionFields<Process extends AnyProcess>(
  process: Process,
  report: (fields: readonly UnknownField[]) => void,
  inspect?: (actions: readonly UncheckedAction[]) => void,
): Process {
  function inspected(reaction: unknown): unknown {
    const fields = findActionFields(reaction)
    if (fields.length > 0) report(fields)
    inspect?.(actionsOf(reaction))
    return reaction
  }
  const react = (...input: Parameters<AnyProcess['react']>): unknown => inspected(process.react(...input))
  const rejected = (...input: Parameters<NonNullable<AnyProcess['rejected']>>): unknown =>
    inspected(process.rejected?.(...input))
  return Object.create(process, {
    react: { value: react },
    rejected: { get: () => (process.rejected === undefined ? undefined : rejected) },
  }) as Process
}
