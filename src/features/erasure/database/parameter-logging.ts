// Keeps keys out of the server's log. PostgreSQL logs a statement with its parameters, and no erasure reaches that log.
import type { Session } from '../../../store/postgres/connections.ts'
import { codeOf } from '../../../store/postgres/postgres-errors.ts'

export interface ParameterLogging {
  /** Reads the server's settings unless it has done so recently. Call it outside a transaction. */
  refresh(session: Session): Promise<void>
  /** Switches the logging of parameters off until the end of the transaction, as far as the role may. */
  hide(session: Session): Promise<void>
  /** Says why keys can still reach the log, and how to prevent it. */
  exposure(): string | undefined
}

const refreshIntervalMs = 10_000

/** Each of these settings hides the parameters if it is 0. The last two exist only if their extension is loaded. */
const switchesText = `
select name, is_used and current_setting(name) not in ('0', 'off') as "isLogging", quote_ident(session_user) as role
from (values
  ('log_parameter_max_length', current_setting('log_statement') in ('mod', 'all')
    or current_setting('log_min_duration_statement') <> '-1' or current_setting('log_min_duration_sample', true) <> '-1'
    or current_setting('log_transaction_sample_rate') <> '0'),
  ('log_parameter_max_length_on_error', true),
  ('auto_explain.log_parameter_max_length', current_setting('auto_explain.log_min_duration', true) <> '-1'),
  ('pgaudit.log_parameter', true)
) as switches (name, is_used) where current_setting(name, true) is not null`

const hideText = `select set_config(name, '0', true) from unnest($1::text[]) as name`

export function createParameterLogging(): ParameterLogging {
  /** Whether the role may change each setting. Only an attempt shows that, because managed services have their own rules. */
  const mayChange = new Map<string, boolean>()
  let refreshedAtMs = Number.NEGATIVE_INFINITY
  let remedies: readonly string[] = []

  async function tryToChange(session: Session, name: string): Promise<boolean> {
    try {
      await session.query(hideText, [[name]])
      return true
    } catch (error) {
      if (codeOf(error) === '42501') return false
      throw error
    }
  }

  return {
    async refresh(session) {
      if (performance.now() - refreshedAtMs < refreshIntervalMs) return
      const found = await session.query<{ name: string; isLogging: boolean | null; role: string }>(
        switchesText,
      )
      for (const { name } of found)
        mayChange.set(name, mayChange.get(name) ?? (await tryToChange(session, name)))
      remedies = found
        .filter(({ name, isLogging }) => isLogging && !mayChange.get(name))
        .map(({ name, role }) => `alter role ${role} set ${name} = 0`)
      refreshedAtMs = performance.now()
    },
    async hide(session) {
      try {
        await session.query(hideText, [[...mayChange.keys()].filter(name => mayChange.get(name))])
      } catch (error) {
        // The role may have lost a privilege, which must not fail the next write too.
        mayChange.clear()
        refreshedAtMs = Number.NEGATIVE_INFINITY
        throw error
      }
    },
    exposure: () =>
      remedies.length === 0
        ? undefined
        : `the server logs the parameters of statements. Let an administrator run "${remedies.join('; ')}", and restart the nodes`,
  }
}
