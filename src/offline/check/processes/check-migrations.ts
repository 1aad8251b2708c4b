// Migrates every stored instance of a process manager as a node would, and compares its version with the active one.
import { schemaIssues, validateSync } from '../../../core/json/schema-issues.ts'
import { formatDuration } from '../../../core/text/format.ts'
import { type ProcessMigration, versionOf } from '../../../readers/process/define-migrations.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { migrateInstance } from '../../../readers/process/migrate-instance.ts'
import { stateOf } from '../../../readers/process/migration-step.ts'
import { isSameTime, timeOf } from '../../../readers/process/move-timer.ts'
import type { InstanceState } from '../../../readers/process/process-aggregate.ts'
import { type FirstFields, fieldsOf } from '../../../readers/process/state-fields.ts'
import type { CheckContext } from '../context.ts'
import { finding, plural, type ReleaseFinding, risk, Tally } from '../finding.ts'
import { stateRecipe, versionsPage } from '../recipes.ts'
import { describeIssue } from '../redaction.ts'
import type { Definition } from '../release.ts'

/** Returns the instance as this code sees it, or null if it cannot load it. */
export function tryToLoad(
  context: CheckContext,
  process: AnyProcess,
  instance: InstanceState,
  id: string,
): InstanceState | null {
  try {
    return load(context, process, instance, id)
  } catch {
    // `MigrationCheck` reports why a stored instance does not load.
    return null
  }
}

/** Without a record, the first fields will be those of this code. */
export const firstFieldsOf =
  ({ history }: CheckContext, { name, formerly = name, emptyState }: AnyProcess): FirstFields =>
  () =>
    history.checkpoints.startOf(formerly)?.fields ?? fieldsOf(emptyState)

const load = (
  context: CheckContext,
  process: AnyProcess,
  instance: InstanceState,
  id: string,
): InstanceState =>
  migrateInstance(
    process,
    { ...instance, state: stateOf(process, instance) },
    id,
    firstFieldsOf(context, process),
  )

interface Misfit {
  /** Continues "3 running instances …". It contains no data, so equal faults are counted together. */
  readonly what: string
  /** Continues "for example x". */
  readonly detail: string
  readonly remedy: string
}

export interface MigrationCheck {
  /** Returns the instance as the new code sees it, or null if it cannot load it. */
  load(id: string, stored: InstanceState): InstanceState | null
  /** Call this after the last `load`. */
  findings(): readonly ReleaseFinding[]
}

export function createMigrationCheck(context: CheckContext, process: Definition<AnyProcess>): MigrationCheck {
  const { redaction } = context
  const { definition } = process
  const version = versionOf(definition)
  const before = context.old?.processes.get(process.storedName)?.definition
  const misfits = new Map<string, Misfit & { readonly isOld: boolean; readonly tally: Tally }>()
  let newestStored = 1
  let migrated = 0
  let added = 0
  let [moved, leastMs, mostMs] = [0, Infinity, -Infinity]

  /** The error of a node may quote the state, so the cause is determined again, in parts that can be redacted. */
  function explain(id: string, stored: InstanceState): Misfit {
    const from = versionOf(stored)
    if (from < version && !hasMigrationFrom(definition, from))
      return {
        what: `cannot be migrated from version ${from}, because the migration to version ${from + 1} is missing`,
        detail: '',
        remedy: `Add { to: ${from + 1}, … } to \`migrations\`, and keep it until \`glyn-node processes\` shows no instance at version ${from}. See ${versionsPage}.`,
      }
    const thrown: unknown[] = []
    const migrations = definition.migrations?.map(migration => recordingErrors(migration, thrown))
    const unchecked = Object.create(definition, {
      stateSchema: {},
      migrations: { value: migrations },
    }) as AnyProcess
    const remedy = `${from < version ? 'Correct the migration' : 'Raise `version`, and add a migration'}. See ${stateRecipe}.`
    try {
      const { state } = load(context, unchecked, stored, id)
      const found =
        definition.stateSchema && validateSync(definition.stateSchema, state, 'stateSchema').issues
      const [issue] = schemaIssues(found ?? []).issues
      const what = `would not match stateSchema${from < version ? ' after the migration' : ''}`
      return { what, detail: issue === undefined ? '' : ` in ${describeIssue(redaction, issue)}`, remedy }
    } catch (error) {
      const what = from < version ? `cannot be migrated from version ${from}` : 'cannot be loaded'
      return { what, detail: `: ${redaction.error(thrown[0] ?? error)}`, remedy }
    }
  }

  function describeMoves(): readonly ReleaseFinding[] {
    const far = [leastMs, mostMs].map(ms => `${formatDuration(Math.abs(ms))} ${ms < 0 ? 'earlier' : 'later'}`)
    const text = `the migration moves ${plural(moved, 'waiting timer')}: ${[...new Set(far)].join(' to ')}`
    return describeTimers(text)
  }

  function describeTimers(text: string): readonly ReleaseFinding[] {
    const remedy = `After the rollout, run \`glyn-node processes migrate ${process.name}\` for the idle instances.`
    return [finding('warning', 'timers', process, text, remedy)]
  }

  return {
    load(id, stored) {
      newestStored = Math.max(newestStored, versionOf(stored))
      if (stored.ended) return stored
      const loaded = tryToLoad(context, definition, stored, id)
      if (loaded !== null && versionOf(stored) < version) migrated += 1
      for (const timer of Object.values(loaded?.timers ?? {})) {
        if (timer.setBy > stored.sequence && timer.moved?.from === '') added += 1
        const old = timer.setBy > stored.sequence ? stored.timers[timer.moved?.from ?? ''] : undefined
        if (old === undefined || isSameTime(timeOf(old), timeOf(timer))) continue
        const byMs = timeOf(timer).dueMs - timeOf(old).dueMs
        moved += 1
        leastMs = Math.min(leastMs, byMs)
        mostMs = Math.max(mostMs, byMs)
      }
      // `checkVersion` reports an instance that is newer than the code.
      if (loaded !== null || versionOf(stored) > version) return loaded
      const misfit = explain(id, stored)
      const isOld = before !== undefined && tryToLoad(context, before, stored, id) === null
      const key = `${isOld} ${misfit.what}`
      const group = misfits.getOrInsertComputed(key, () => ({ ...misfit, isOld, tally: new Tally() }))
      group.tally.add(() => `${id}${misfit.detail}`)
      return null
    },
    findings() {
      const faults = [...misfits.values()].map(({ what, remedy, isOld, tally: { count, example } }) => {
        const text = `${plural(count, 'running instance')} ${what}, for example ${example}`
        return isOld
          ? finding('warning', 'migration', process, `${text}; the old code cannot load them either`, remedy)
          : finding('failed', 'migration', process, text, remedy)
      })
      const success = `migrated ${plural(migrated, 'running instance')} to version ${version}`
      return [
        ...faults,
        ...(faults.length > 0 || migrated === 0 ? [] : [finding('ok', 'migration', process, success)]),
        ...(moved === 0 ? [] : describeMoves()),
        ...(added === 0 ? [] : describeTimers(`the migration adds ${plural(added, 'timer')}`)),
        ...checkVersion(context, process, { newestStored, hasFaults: faults.length > 0 }),
      ]
    },
  }
}

const hasMigrationFrom = ({ migrations = [] }: AnyProcess, from: number): boolean =>
  migrations.some(({ to }) => to === from + 1)

function recordingErrors(migration: ProcessMigration, thrown: unknown[]): ProcessMigration {
  const recorded = Object.entries(migration).map(([field, value]: [string, unknown]) => {
    function call(...input: unknown[]): unknown {
      try {
        return Reflect.apply(value as () => unknown, migration, input)
      } catch (error) {
        thrown.push(error)
        throw error
      }
    }
    return [field, typeof value === 'function' ? call : value]
  })
  return Object.fromEntries(recorded) as ProcessMigration
}

/** Without stored instances, only the active version and the old code are compared. */
export function checkVersion(
  context: CheckContext,
  process: Definition<AnyProcess>,
  { newestStored, hasFaults } = { newestStored: 1, hasFaults: false },
): readonly ReleaseFinding[] {
  const version = versionOf(process.definition)
  const before = context.old?.processes.get(process.storedName)?.definition
  const known = context.facts.activeVersion?.(process.storedName)
  // After a restore, instances may be newer than the active version.
  const certain = Math.max(known ?? 1, newestStored)
  const assumed = known === undefined && before !== undefined ? Math.max(certain, versionOf(before)) : certain
  if (version < assumed) {
    const text = `it has version ${version}, but version ${assumed} ${version < certain ? 'is' : 'may be'} active, so the nodes would hold its work`
    const remedy = `An active version cannot be rolled back. Deploy the old behaviour as version ${assumed + 1}, with a migration. See ${versionsPage}.`
    return [
      version < certain
        ? finding('failed', 'migration', process, text, remedy)
        : risk('migration', process, text, remedy),
    ]
  }
  if (version === assumed) return []
  const findings: ReleaseFinding[] = []
  // A new process manager has no earlier version to return to.
  if (context.old !== null && before === undefined) return findings
  if (before !== undefined && !hasFaults && !hasMigrationFrom(process.definition, assumed))
    findings.push(
      risk(
        'migration',
        process,
        `it has no migration to version ${assumed + 1}, but the old code starts instances at version ${assumed} until the rollout ends`,
        `Keep the migration for one more release. See ${versionsPage}.`,
      ),
    )
  const text = `version ${version} becomes active once every node has loaded it, and then you cannot roll back to version ${assumed}`
  return [
    ...findings,
    finding(
      'warning',
      'activation',
      process,
      text,
      'Verify the release on the first nodes. You can roll back until the last node has loaded it.',
    ),
  ]
}
