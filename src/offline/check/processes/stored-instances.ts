// Rebuilds the instances of a process manager from their stored steps. That needs none of the application's code.

import { removedEventType } from '../../../core/aggregate/system-types.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import {
  applyStep,
  emptyInstance,
  type InstanceState,
  instanceType,
  type Reacted,
  reactedType,
} from '../../../readers/process/process-aggregate.ts'
import { type CheckContext, withProgress } from '../context.ts'

export interface InstanceVisitor {
  /** `instance` includes the step. */
  onStep?(step: Reacted, row: StoredEvent, instance: InstanceState): void
  /** Receives ended instances too. If `hasEmptyState` is set, the state is null, because it depends on the release. */
  onInstance(id: string, instance: InstanceState): void
}

/** Calls the visitor as application code, so it throws `CodeStalled`. */
export async function visitStoredInstances(
  context: CheckContext,
  storedName: string,
  visitor: InstanceVisitor,
): Promise<void> {
  const { history, code } = context
  const type = instanceType(storedName)
  const empty = emptyInstance({ emptyState: null })
  let id: string | undefined
  let instance = empty

  function conclude(): void {
    if (id !== undefined && instance !== empty) visitor.onInstance(id, instance)
    instance = empty
  }

  function add(row: StoredEvent): undefined {
    if (id !== row.aggregateId) conclude()
    id = row.aggregateId
    if (row.type === removedEventType) instance = empty
    if (row.type !== reactedType) return
    const step = JSON.parse(row.data) as Reacted
    const stored = { type: row.type, data: step, time: row.timeMs }
    instance = applyStep({ ...instance, sequence: row.sequence - 1 }, stored)
    visitor.onStep?.(step, row, instance)
  }

  const phase = `reading the instances of ${storedName}`
  await code.each(
    withProgress(context, phase, history.count([type]), history.byAggregate(type)),
    eventIdOf,
    add,
  )
  code.run(conclude)
}
