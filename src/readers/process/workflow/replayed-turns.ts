// Prepares recorded turns for the function. Their events are copies, so they are upcast like the originals.

import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { isSystemType, removedEventType } from '../../../core/aggregate/system-types.ts'
import { messageOf } from '../../../core/errors.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { upcastInput } from '../event-input.ts'
import type { Reacted } from '../instance-state.ts'
import { reactedType } from '../process-aggregate.ts'
import type { PlayedTurn } from './execution.ts'
import { RunRecord, type StepRow } from './run-record.ts'
import type { RecordedRun } from './run-tasks.ts'
import type { Answer, Turn } from './turns.ts'

export type DefinitionOf = (aggregateType: string) => AnyAggregate | undefined

/** Throws if this code cannot read one of the events. */
export function upcastTurn(
  { timeMs, version, answers, starts }: PlayedTurn,
  definitionOf: DefinitionOf,
): PlayedTurn {
  function upcast(event: EventEnvelope): EventEnvelope {
    const { type } = event.aggregate
    const definition = isSystemType(type) ? undefined : definitionOf(type)
    try {
      return definition === undefined ? event : upcastInput(definition, { event })
    } catch (error) {
      // If the original was erased and deleted, the copy has null for its stand-ins, which a schema may refuse.
      if (event.isErased === true) return event
      throw error
    }
  }
  function upcastAnswer(answer: Answer): Answer {
    const { name, event, sent, failure } = answer
    if (failure !== undefined) return { name, failure }
    if (sent?.events !== undefined) return { name, sent: { ...sent, events: sent.events.map(upcast) } }
    return event === undefined ? answer : { name, event: upcast(event) }
  }
  return { timeMs, ...(version !== undefined && { version }), answers: answers.map(upcastAnswer), starts }
}

export type RunRow = StepRow & Pick<StoredEvent, 'type' | 'data'>

/** Applies a decrypted row of a run, and returns its turn if it has one. */
export const applyRow = (record: RunRecord, row: RunRow): Turn | undefined =>
  record.apply(row, row.type === reactedType ? (JSON.parse(row.data) as Reacted) : stepOfOther(row))

/** The steps of an ended run may have been removed. */
const stepOfOther = ({ type }: RunRow): Reacted =>
  type === removedEventType ? { input: { type: 'none' }, ended: true } : { input: { type: 'none' } }

/** Folds all rows of a run. */
export function readRun(rows: Iterable<RunRow>): {
  readonly record: RunRecord
  readonly turns: readonly Turn[]
} {
  const record = new RunRecord()
  return { record, turns: [...rows].flatMap(row => applyRow(record, row) ?? []) }
}

export const misfitRemedy =
  'Raise `version`, and make the change only `if (flow.version >= …)`, so that running runs take the old path.'

/**
 * Returns what a release must be able to replay, or why it cannot read the run. Returns undefined for a run that does not
 * count, because it has not begun, has ended or is stopped already.
 */
export function runToJudge(
  id: string,
  rows: Iterable<RunRow>,
  definitionOf: DefinitionOf,
): RecordedRun | string | undefined {
  const { record, turns } = readRun(rows)
  if (record.isEnded || record.isErased || record.stop !== undefined) return undefined
  if (record.isOfProcess)
    return 'it is the instance of a process manager, which a workflow cannot continue. Give the workflow a new name'
  try {
    return turns.length === 0 ? undefined : { id, turns: turns.map(turn => upcastTurn(turn, definitionOf)) }
  } catch (error) {
    return messageOf(error)
  }
}
