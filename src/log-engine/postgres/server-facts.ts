// What a view reports about the server: its identity, and the age of its oldest snapshot.

import { isGlynError } from '../../core/errors.ts'
import type { Connections } from '../../store/postgres/connections.ts'
import { codeOf } from '../../store/postgres/postgres-errors.ts'

/** The name of the current WAL file starts with the timeline. The control file has it only after the next checkpoint. */
const identitySql = `case when not pg_is_in_recovery() then
  (select system_identifier from pg_control_system()) || '/' ||
  ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint end`

/** Whether a function may have been forbidden, missing, unsupported or, as on Aurora, ruled out by the server's settings. */
export const isFunctionRefused = (error: unknown): boolean =>
  isGlynError(error) && !error.retryable && ['42501', '42883', '0A000', '55000'].includes(codeOf(error.cause))

/**
 * Returns an SQL expression for the system identifier and the timeline, which is null if the server refuses to reveal
 * them. Any other error is thrown, because a passing fault must not switch the detection of restores off.
 */
export async function serverIdentitySql(connections: Connections): Promise<string> {
  try {
    const text = `select ${identitySql}, pg_is_in_recovery() as "isStandby"`
    await connections.run(session => session.query(text), { isRepeatable: true })
    return identitySql
  } catch (error) {
    if (isFunctionRefused(error)) return 'null::text'
    throw error
  }
}

/** The oldest transaction id that a session still needs, and the age of that session's transaction if it is visible. */
export type OldestSnapshot = readonly [horizon: string, ageMs: number | null]

/** Selects an {@link OldestSnapshot}. Autovacuum has no user, and holds nothing back. Standbys have no database. */
export const oldestSnapshotSql = `(
  select json_build_array(horizon::text, round(1000 * extract(epoch from clock_timestamp() - xact_start)))
  from pg_stat_activity, coalesce(backend_xmin, backend_xid) as horizon
  where horizon is not null and usesysid is not null and pid <> pg_backend_pid()
    and coalesce(datname, current_database()) = current_database()
  order by age(horizon) desc, xact_start limit 1
)`

/** Listing all sessions is too expensive for every heartbeat. */
const refreshIntervalMs = 2000

export interface SnapshotAge {
  isDue(): boolean
  update(oldest: OldestSnapshot | null): void
  ageMs(): number | null
}

/**
 * PostgreSQL hides when another role's transaction began, and backups usually have their own role. The age then counts
 * from when this node first saw the horizon.
 */
export function createSnapshotAge(): SnapshotAge {
  let updatedAtMs = Number.NEGATIVE_INFINITY
  let known: { readonly horizon: string; readonly sinceMs: number } | null = null
  return {
    isDue: () => performance.now() - updatedAtMs >= refreshIntervalMs,
    update(oldest) {
      updatedAtMs = performance.now()
      if (oldest === null) known = null
      else if (oldest[1] !== null || oldest[0] !== known?.horizon)
        known = { horizon: oldest[0], sinceMs: updatedAtMs - Math.max(0, oldest[1] ?? 0) }
    },
    ageMs: () => (known === null ? null : Math.round(updatedAtMs - known.sinceMs)),
  }
}
