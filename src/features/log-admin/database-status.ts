// Reads the state of a database that commits the log, and confirms a failover. Both work while no node runs.
import { GlynError } from '../../core/errors.ts'
import { isUnconfirmed } from '../../log-engine/server-check.ts'
import { type Databases, requireCluster, watchNodes } from './databases.ts'
import type { LogAdmin } from './log-admin.ts'

export interface DatabaseStatus {
  readonly location: string
  readonly clusterId: string
  /**
   * - `halted`: a node has found that confirmed entries are lost, and nothing is written.
   * - `unconfirmed`: the server has changed, and no cache shows that it has the whole log. Handlers and activities wait.
   */
  readonly state: 'ok' | 'unconfirmed' | 'halted'
  readonly halt: string | null
  /** The system identifier and the timeline that were last confirmed, and the current ones. Null if unreadable. */
  readonly server: { readonly recorded: string | null; readonly current: string | null }
  readonly hasKeyStore: boolean
  /** The names of the nodes that send heartbeats. */
  readonly runningNodes: readonly string[]
}

export async function readDatabaseStatus(
  databases: Pick<Databases, 'admin' | 'clock'>,
): Promise<DatabaseStatus> {
  const { keyStore } = await requireCluster(databases.admin)
  const { view, running } = await watchNodes(databases)
  const { clusterId, halt, server } = view
  return {
    location: databases.admin.location,
    clusterId,
    state: halt !== null ? 'halted' : isUnconfirmed(server) ? 'unconfirmed' : 'ok',
    halt,
    server,
    hasKeyStore: keyStore !== null,
    runningNodes: running,
  }
}

/** Records the current server, and returns it. Returns null if nothing waits. Throws HISTORY_TRUNCATED during a halt. */
export async function confirmFailover(admin: LogAdmin): Promise<string | null> {
  await requireCluster(admin)
  const { halt, server } = await admin.confirm()
  if (halt !== null)
    throw new GlynError(
      'HISTORY_TRUNCATED',
      `store ${admin.location}: the failover cannot be confirmed, because the cluster is halted: ${halt}. See glyn-node store status`,
    )
  if (server.current === null || !isUnconfirmed(server)) return null
  await admin.confirmServer(server.current)
  return server.current
}
