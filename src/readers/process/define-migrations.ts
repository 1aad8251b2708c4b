// Defines and validates the version of a process manager, and the migrations that bring stored instances to it.
import { checkSynchronous } from '../../core/code/check-definition.ts'
import type { Duration } from '../../core/text/delay.ts'
import type { Moment } from '../../time/moment.ts'
import type { After, OneOrMore, ScheduleOptions, Send, TimerSends } from './actions.ts'

/** A waiting timer, as a migration sees it. */
export interface WaitingTimer {
  /** The timer's name, or null if it has none. */
  readonly name: string | null
  /** The commands that the timer sends. The list is empty if it was set with `again()`. */
  readonly sends: readonly Send[]
  /** Whether the timer was set with `every`. */
  readonly isRecurring: boolean
  /** When the timer is due next, as ISO 8601 in UTC. */
  readonly dueAt: string
  /** The arguments of `every`, such as `{ every: '08:00', timeZone: 'UTC' }`, or null if the timer fires only once. */
  readonly schedule: ({ readonly every: string } & Pick<ScheduleOptions, 'timeZone' | 'on'>) | null
}

/**
 * What a migration does with a waiting timer: give it another name, time or other commands, cancel it, or, with
 * undefined, leave it as it is. The timer keeps its options.
 */
export type TimerMigration =
  | {
      readonly name?: string | null
      readonly sends?: TimerSends
      /** The new due time. As in `at`, a string without an offset is in `timeZone`, or else UTC. */
      readonly dueAt?: Moment
      readonly timeZone?: string
      readonly schedule?: ({ readonly every: Duration } & Pick<ScheduleOptions, 'timeZone' | 'on'>) | null
      /** How far the new time may be in the past, such as `1h`. An older one is dropped. It defaults to `forever`. */
      readonly late?: Duration
    }
  | 'cancel'
  | undefined

/** Brings a stored instance from the previous version to version `to`. Its functions must be pure. */
export interface ProcessMigration<State = unknown> {
  readonly to: number
  /** Returns the new state. Declare the type of `old`. If omitted, the state stays as it is. */
  state?(old: never, instance: { readonly id: string }): State
  /** Is called for each waiting timer, with the state that this migration has produced. */
  timer?(timer: WaitingTimer, instance: { readonly id: string; readonly state: State }): TimerMigration
  /**
   * Returns the timers to add, each with a name. `timers` are the waiting ones, as `timer` has left them. A date in the
   * past fires at once, unless the timer has `late`. A delay counts from the migration of the instance.
   */
  addTimers?(instance: {
    readonly id: string
    readonly state: State
    readonly timers: readonly WaitingTimer[]
  }): OneOrMore<After>
  /**
   * The `emptyState` of version 1, for the migration to version 2. An instance whose `react` never returned a state is
   * migrated from it. If omitted, such an instance gets the current `emptyState`.
   */
  readonly oldEmptyState?: unknown
}

/** Consecutive migrations, oldest first. The last one produces the current state type. */
export type ProcessMigrations<State> = readonly [] | readonly [...ProcessMigration[], ProcessMigration<State>]

/** Returns the version of a definition or of a stored instance. */
export const versionOf = ({ version = 1 }: { readonly version?: number | undefined }): number => version

/** Returns the newest version whose migration adds timers, if any. */
export const versionAddingTimers = (migrations: readonly ProcessMigration[] = []): number | undefined =>
  migrations.findLast(({ addTimers }) => addTimers !== undefined)?.to

type Complain = (field: string, found: unknown, allowed: string) => never

const migrationFields: readonly string[] = Object.keys({
  to: true,
  state: true,
  timer: true,
  addTimers: true,
  oldEmptyState: true,
} satisfies Record<keyof ProcessMigration, true>)

/** Validates the fields `version` and `migrations` of a process. */
export function checkMigrations(
  { version = 1, migrations = [] }: Readonly<Record<string, unknown>>,
  complain: Complain,
): void {
  if (typeof version !== 'number' || !Number.isSafeInteger(version) || version < 1)
    complain('version', version, 'a whole number from 1')
  if (!Array.isArray(migrations))
    complain('migrations', migrations, 'a list such as [{ to: 2, state: old => … }]')
  if (migrations.length >= version)
    complain('version', version, `${migrations.length + 1} or more, because each migration raises it by one`)
  for (const [index, migration] of migrations.entries())
    checkMigration(migration, version - migrations.length + 1 + index, (field, found, allowed) =>
      complain(`migrations[${index}]${field}`, found, allowed),
    )
}

function checkMigration(migration: unknown, expectedTo: number, complain: Complain): void {
  if (typeof migration !== 'object' || migration === null)
    complain('', migration, 'an object { to, state?, timer?, addTimers? }')
  // An ignored field would leave instances unmigrated for good, so it is an error and not a warning.
  for (const [field, value] of Object.entries(migration))
    if (!migrationFields.includes(field)) complain(`.${field}`, value, `only ${migrationFields.join(', ')}`)
  const { to, state, timer, addTimers, oldEmptyState } = migration as Record<string, unknown>
  if (to !== expectedTo)
    complain(
      '.to',
      to,
      `${expectedTo}, because migrations are consecutive and the last one reaches \`version\``,
    )
  checkSynchronous({ '.state': state, '.timer': timer, '.addTimers': addTimers }, complain)
  if (state !== undefined && typeof state !== 'function')
    complain('.state', state, 'a function (old) => the new state')
  if (timer !== undefined && typeof timer !== 'function')
    complain(
      '.timer',
      timer,
      "a function (timer) => { name?, sends?, dueAt?, schedule? }, 'cancel' or undefined",
    )
  if (addTimers !== undefined && typeof addTimers !== 'function')
    complain('.addTimers', addTimers, 'a function ({ id, state, timers }) => a list of timers')
  if (oldEmptyState !== undefined && to !== 2)
    complain('.oldEmptyState', oldEmptyState, 'none, because instances of later versions store their state')
}
