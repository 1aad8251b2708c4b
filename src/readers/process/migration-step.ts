// Decides the step that migrates an instance to the version of its process, and checks that the code may see it.

import { isPromise } from '../../core/code/check-definition.ts'
import { fullMessage } from '../../core/errors.ts'
import { errorLocationOf } from '../../core/failures/located-message.ts'
import { toJson } from '../../core/json/json.ts'
import { checkEncodable, sizeAbove } from '../../core/json/json-size.ts'
import { limits } from '../../core/limits.ts'
import { copyState } from '../../core/state/own-state.ts'
import { addedTimers } from './add-timers.ts'
import { type ProcessMigration, versionOf } from './define-migrations.ts'
import type { AnyProcess } from './define-process.ts'
import type { InstanceState, Reacted } from './instance-state.ts'
import { type MigratingTimer, migrateTimers, migratingTimers, timerChanges } from './migrate-timers.ts'
import { type FirstFields, withGainedFields } from './state-fields.ts'
import { stateIssues } from './state-schema.ts'
import { instanceMisfit, wrongVersion } from './version-errors.ts'

/** Throws if newer code has stored the instance. */
export function refuseNewerInstance(process: AnyProcess, instance: InstanceState): void {
  if (versionOf(instance) > versionOf(process))
    throw wrongVersion(
      `it is at version ${versionOf(instance)}, and this code has version ${versionOf(process)}`,
    )
}

/** Returns the state that the code sees. A snapshot may hold the `emptyState` of other code. */
export function stateOf({ emptyState }: AnyProcess, { state, hasEmptyState }: InstanceState): unknown {
  // `givenProcess` passes the frozen original, so that it can report a mutation.
  if (hasEmptyState !== true || (state === emptyState && Object.isFrozen(state))) return state
  // The code may mutate its state, and all instances share `emptyState`.
  return copyState(emptyState, true)
}

/** Whether the instance needs a migration. A new instance starts at the current version, and so does a restarted one. */
export const isOutdated = (process: AnyProcess, instance: InstanceState): boolean =>
  instance.sequence > 0 && !instance.ended && versionOf(instance) < versionOf(process)

/** Returns an instance at the current version with the fields that it has gained. Throws if its state does not match the schema. */
export function withCurrentState(
  process: AnyProcess,
  instance: InstanceState,
  firstFields: FirstFields,
): InstanceState {
  if (instance.ended || instance.hasEmptyState === true) return instance
  const state = withGainedFields(process, instance, firstFields)
  checkState(process, state, 'its state', 'Raise `version`, and add a migration')
  return { ...instance, state }
}

/** Returns one step for all versions up to the current one. Throws if a migration fails or has been deleted. */
export function migrationStep(
  process: AnyProcess,
  instance: InstanceState,
  { id, timeMs }: { readonly id: string; readonly timeMs: number },
  firstFields: FirstFields,
): Reacted {
  const [from, version] = [versionOf(instance), versionOf(process)]
  const migrations = (process.migrations ?? []).filter(({ to }) => to > from)
  const [first] = migrations
  if (first?.to !== from + 1)
    throw instanceMisfit(
      `it is at version ${from}, and the code has no migration to version ${from + 1}. Add it to \`migrations\``,
    )
  // The current `emptyState` already has the newest shape, so no migration may see it as its old state.
  const isStateFinal = instance.hasEmptyState === true && first.oldEmptyState === undefined
  let state =
    instance.hasEmptyState === true && !isStateFinal ? first.oldEmptyState : stateOf(process, instance)
  let timers: readonly MigratingTimer[] = migratingTimers(instance)
  for (const migration of migrations) {
    try {
      if (!isStateFinal) state = migrateState(migration, state, id)
      const migrated = { id, state: toJson(state, 'state') }
      timers = migrateTimers(
        timers,
        timer => migration.timer?.(timer, migrated),
        waiting => addedTimers(migration.addTimers?.({ ...migrated, timers: waiting() }), instance, timeMs),
      )
    } catch (cause) {
      const why = `${fullMessage(cause)}${errorLocationOf(cause)}`
      throw instanceMisfit(`the migration to version ${migration.to} failed: ${why}`)
    }
  }
  state = withGainedFields(process, { ...instance, state }, firstFields)
  checkState(process, state, `the state after the migration to version ${version}`, 'Correct the migration')
  const step: Reacted = {
    input: { type: 'migration', from },
    version,
    state,
    ...(instance.omitted && { omitted: instance.omitted }),
    ...timerChanges(instance, timers, timeMs),
  }
  const size = sizeAbove(step, limits.dataBytesMax)
  if (size !== undefined)
    throw instanceMisfit(`the migration yields ${size}; allowed: ${limits.dataBytesMax}`)
  return step
}

/** Each migration gets a copy in the stored form, so the result is the same whether they run together or apart. */
function migrateState(migration: ProcessMigration, old: unknown, id: string): unknown {
  if (migration.state === undefined) return old
  const state = migration.state(toJson(old, 'state') as never, { id })
  if (state === undefined || isPromise(state))
    throw new Error(`state returned ${state === undefined ? 'nothing' : 'a promise'}; allowed: the new state`)
  checkEncodable('state returned', state, limits.dataBytesMax)
  return toJson(state, 'state')
}

function checkState(process: AnyProcess, state: unknown, what: string, advice: string): void {
  let issues: string | null
  try {
    issues = stateIssues(process, state)
  } catch (cause) {
    throw instanceMisfit(fullMessage(cause))
  }
  if (issues !== null) throw instanceMisfit(`${what} does not match stateSchema: ${issues}. ${advice}`)
}
