// The testing helpers report unknown fields and unsafe code as process warnings. An error would break tests that passed with
// earlier releases.
import { warnOfUnknownFields } from '../api/input/warn-unknown-fields.ts'
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../core/aggregate/command.ts'
import { type AnyFieldNames, type FieldNames, findUnknownFields } from '../core/code/unknown-fields.ts'
import { eventFieldsOf } from '../core/events/event-fields.ts'
import { isActivity } from '../readers/activity/define-activity.ts'
import { type DefinitionKind, findDefinitionFields } from '../readers/definition-fields.ts'
import { watchActionFields } from '../readers/process/action-fields.ts'
import type { AnyProcess } from '../readers/process/define-process.ts'

export const aggregateKeyFields: FieldNames<AggregateKey> = { type: true, id: true }
export const commandFields: FieldNames<Command> = { type: true, data: true }

/** Warns about the unknown fields of an argument, or of its items. `call` names the function that takes it. */
export const warnOfArgument = (call: string, argument: unknown, names: AnyFieldNames): void =>
  warnOfUnknownFields(`${call}()`, findUnknownFields(argument, names))

export function warnOfDefinition(kind: DefinitionKind, definition: object): void {
  const name = kind === 'aggregate' ? (definition as AnyAggregate).type : (definition as AnyProcess).name
  warnOfUnknownFields(
    `${isActivity(definition) ? 'activity' : kind} ${name}`,
    findDefinitionFields(kind, definition),
  )
}

/** Warns about the unknown fields of the events that the aggregate has returned so far. */
export const warnOfEvents = (aggregate: AnyAggregate): void =>
  warnOfUnknownFields(`aggregate ${aggregate.type}`, eventFieldsOf(aggregate))

export const warnOfCode = ({ type }: AnyAggregate, text: string): void =>
  process.emitWarning(`aggregate ${type}: ${text}`, { code: 'GLYN_UNSAFE_CODE' })

const warned = new WeakMap<object, Set<string>>()

/** Many tests use the same definition, and would repeat its warning. */
export function warnOnce(definition: object, text: string, code: string): void {
  const texts = warned.get(definition) ?? new Set()
  if (!texts.has(text)) process.emitWarning(text, { code })
  warned.set(definition, texts.add(text))
}

/** Returns a process manager that warns about the unknown fields of the actions that it returns. */
export const warningOfActions = <Process extends AnyProcess>(process: Process): Process =>
  watchActionFields(process, fields => warnOfUnknownFields(`process ${process.name}`, fields))
