// Finds out what the nodes' statements are waiting for on the server.
import type { Session } from '../../store/postgres/connections.ts'

interface WaitRow {
  /** Null if the statement waits for a standby, and 0 if it waits for a prepared transaction. */
  readonly pid: number | null
  readonly role: string | null
  readonly application: string | null
}

/**
 * Every role may see these columns of other sessions. A statement of another node may only be ahead in the lock's queue,
 * so it comes last. The blocker's own statement is left out, because it may contain personal data.
 */
const waitsText = `
select blocking.pid, blocker.usename as role, blocker.application_name as application
from pg_stat_activity waiter
  left join unnest(pg_blocking_pids(waiter.pid)) as blocking (pid) on true
  left join pg_stat_activity blocker on blocker.pid = blocking.pid
where waiter.datname = current_database() and starts_with(waiter.query, $1) and (
  blocking.pid is not null or waiter.wait_event = 'SyncRep' and waiter.query_start < clock_timestamp() - interval '1 second')
order by starts_with(blocker.query, $1) is true, blocking.pid limit 1`

/** `marker` begins each statement of the nodes. Returns null if none of them is waiting. */
export async function findObstacle(session: Session, marker: string): Promise<string | null> {
  const [wait] = await session.query<WaitRow>(waitsText, [marker])
  if (wait === undefined) return null
  const { pid, role, application } = wait
  if (pid === null) return 'Commits wait for a synchronous standby'
  if (pid === 0) return 'Commits wait for a lock of a prepared transaction, which pg_prepared_xacts lists'
  const names = Object.entries({ role, application }).flatMap(([what, name]) =>
    name ? [`${what} ${JSON.stringify(name)}`] : [],
  )
  return `Commits wait for a lock of the backend with pid ${pid}${names.length === 0 ? '' : ` (${names.join(', ')})`}`
}
