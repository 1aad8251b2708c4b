// Makes a commit wait for the disk and the synchronous standbys, and detects a wait that was cancelled.

import { GlynError } from '../../core/errors.ts'
import { hasDependencyText } from '../../core/foreign-texts/dependencies.ts'

/**
 * Returns an SQL expression that applies the settings for a durable commit. Every level of `synchronous_commit` below
 * `on` is raised. PostgreSQL reports a cancelled wait only as a warning, which `client_min_messages` could suppress.
 */
export function durableCommitSettings(scope: 'session' | 'transaction'): string {
  const isLocal = scope === 'transaction'
  return `set_config('synchronous_commit',
    case when current_setting('synchronous_commit', true) = 'remote_apply' then 'remote_apply' else 'on' end, ${isLocal})
  || set_config('client_min_messages', 'warning', ${isLocal})`
}

/** The fields of a server's notice that identify it. */
export interface Notice {
  readonly routine?: string | undefined
  readonly message?: string | undefined
}

/**
 * Detects the warning that accompanies a successful commit whose wait for the standbys was cancelled. It has no SQLSTATE
 * of its own. The message depends on the server's language, and a proxy may drop the routine, so either one counts.
 */
export const isCancelledWait = (notice: Notice): boolean =>
  notice.routine === 'SyncRepWaitForLSN' || hasDependencyText(notice, 'cancelledWait')

export const cancelledWaitError = (location: string): GlynError =>
  new GlynError(
    'UNAVAILABLE',
    `store ${location}: the wait for a synchronous standby was cancelled, so only the primary may have the commit. Retry with the same command id, and check that the standbys in synchronous_standby_names are running`,
  )
