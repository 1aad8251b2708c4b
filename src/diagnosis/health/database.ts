// Health checks for the database that commits the log. `status`, the dashboard and `doctor` show the same findings.
import type { DatabaseStatus } from '../../api/cluster-status.ts'
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/health-check.ts'
import { formatDuration } from '../../core/format.ts'
import { levelForLockingCommits } from '../../core/level.ts'
import type { DatabaseHealth } from '../../replication/partition-engine.ts'
import type { StatusSources } from '../status-sources.ts'

type Problem = NonNullable<DatabaseStatus['problem']>

const runbook = 'docs/runbooks/postgresql.md'
/** What a snapshot slows, and from which age on that is reported. Most reports and dumps end sooner. */
const snapshotLimitAt = (level: number): { readonly slowed: string; readonly ageMsMax: number } =>
  level < levelForLockingCommits
    ? { slowed: 'commits', ageMsMax: 5 * 60_000 }
    : { slowed: 'heartbeats and checkpoints', ageMsMax: 60 * 60_000 }

const descriptions: Readonly<Record<Problem['kind'], { what(location: string): string; todo: string }>> = {
  unreachable: {
    what: location => `this node cannot commit to the database ${location}`,
    todo: `check the server, its locks, its free connections, its synchronous standbys and the network. The node resumes automatically. See ${runbook}#the-database-is-unreachable`,
  },
  refused: {
    what: location => `the database ${location} refuses the statements of this node`,
    todo: `correct the cause in the database, such as a missing privilege. The node then resumes automatically. See ${runbook}#the-database-refuses-statements`,
  },
  halted: {
    what: location => `the cluster is halted, because the database ${location} has lost confirmed data`,
    todo: `keep the data directories, which may hold the only copy, and follow ${runbook}#the-cluster-is-halted`,
  },
}

export function describeDatabaseProblem(
  location: string,
  { kind, message }: Pick<Problem, 'kind' | 'message'>,
): { readonly what: string; readonly because: string; readonly todo: string } {
  const { what, todo } = descriptions[kind]
  return { what: what(location), because: message, todo }
}

/** Returns null unless the oldest snapshot is old enough to matter at this cluster level. */
export function describeLongSnapshot(
  { location, oldestSnapshotMs }: Pick<DatabaseStatus, 'location' | 'oldestSnapshotMs'>,
  level: number,
): {
  readonly what: string
  readonly todo: string
} | null {
  const { slowed, ageMsMax } = snapshotLimitAt(level)
  if (oldestSnapshotMs === null || oldestSnapshotMs < ageMsMax) return null
  return {
    what: `a session of the database ${location} has held a snapshot for ${formatDuration(oldestSnapshotMs)}, which makes ${slowed} slower and slower`,
    todo: `let the dump or the transaction finish, or end it. See ${runbook}#a-session-holds-a-long-snapshot`,
  }
}

export function databaseStatusOf({ location, problem, oldestSnapshotMs }: DatabaseHealth): DatabaseStatus {
  return {
    location,
    problem: problem && {
      kind: problem.kind,
      message: problem.message,
      since: new Date(problem.sinceMs).toISOString(),
    },
    oldestSnapshotMs,
  }
}

function checkDatabase({ self, database }: StatusSources): Finding[] {
  if (database === null || database.problem === null) return []
  const { location, problem } = database
  // A halt concerns the whole cluster, whereas each node has its own connections.
  const id = problem.kind === 'halted' ? problem.kind : `${self} ${problem.kind}`
  return [{ id, ...describeDatabaseProblem(location, problem), sinceMs: problem.sinceMs }]
}

function checkServer({ database, isServerUnconfirmed }: StatusSources): Finding[] {
  if (database === null || !isServerUnconfirmed) return []
  return [
    {
      id: 'server',
      what: `handlers and activities wait, because the database ${database.location} has another server or timeline, and no cache shows whether it has lost entries`,
      todo: 'if a synchronous standby was promoted, run glyn-node store confirm-failover. Otherwise stop all nodes at once, because subscriptions that had read lost events skip new ones, and run glyn-node store adopt. See docs/runbooks/database.md',
    },
  ]
}

function checkKeyStore({ self, keyStoreProblem }: StatusSources): Finding[] {
  if (keyStoreProblem === null) return []
  return [
    {
      id: `${self} keys`,
      what: 'this node cannot use the key store, so commands that need a new key and erasures fail',
      because: keyStoreProblem,
      todo: `check the server that --keys-store names. The node resumes automatically. See ${runbook}#the-key-store-is-unreachable`,
    },
  ]
}

/** Managed services may allow no fix for these limits, so they are only notes. */
function checkServerLimits({ database, keyExposure }: StatusSources): Finding[] {
  const found: Finding[] = []
  if (database?.isServerUnknown === true)
    found.push({
      id: 'identity',
      what: `the database ${database.location} does not reveal its identity, so empty nodes would not notice a restore`,
      todo: 'after any restore, run glyn-node store adopt before you start a node. See docs/operate/stores.md#managed-services',
      tone: 'note',
    })
  if (keyExposure !== undefined) {
    const what = `encryption keys can reach the key store's server log, where forget cannot remove them: ${keyExposure}`
    found.push({ id: 'logged keys', what, todo: null, tone: 'note' })
  }
  return found
}

function checkSnapshots({ database, state }: StatusSources): Finding[] {
  const found = database && describeLongSnapshot(database, state.level)
  return found === null ? [] : [{ id: 'snapshot', ...found }]
}

export const databaseCheck: HealthCheck<StatusSources> = {
  name: 'database',
  holds: 'The database that holds the log commits, and has lost no confirmed data',
  promisedIn: ['G1', 'stores.md', 'postgresql.md'],
  kind: 'store',
  severity: 'critical',
  reportedWithinMs: healthCheckIntervalMs,
  find: sources =>
    [checkDatabase, checkServer, checkKeyStore, checkServerLimits].flatMap(check => check(sources)),
}

export const databaseSnapshotsCheck: HealthCheck<StatusSources> = {
  name: 'database-snapshots',
  holds: 'No session of the database that holds the log keeps a snapshot long enough to slow the nodes',
  promisedIn: ['postgresql.md'],
  kind: 'store',
  severity: 'warning',
  reportedWithinMs: 60_000,
  find: checkSnapshots,
}
