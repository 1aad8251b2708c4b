// Checks the database that commits the log. A running node reports its state. Otherwise `doctor` connects, and only reads.
import type { DatabaseStatus } from '../../api/status/cluster-status.ts'
import { isGlynError } from '../../core/errors.ts'
import { silentLog } from '../../core/log.ts'
import { formatDuration } from '../../core/text/format.ts'
import { describeDatabaseProblem, describeLongSnapshot } from '../../diagnosis/health/database.ts'
import type { LogStoreChoice } from '../../log-engine/log-choice.ts'
import { isTransient } from '../../log-engine/log-store.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { type DoctorCheck, notOk, ok } from './doctor-check.ts'

const name = 'database'
const runbook = 'docs/runbooks/database.md'

export function checkReportedDatabase(database: DatabaseStatus): DoctorCheck {
  const { location, problem, oldestSnapshotMs } = database
  if (problem !== null) return failed(location, problem)
  const snapshot = describeLongSnapshot(database)
  if (snapshot !== null) return notOk(name, snapshot.what, { state: 'warning', remedy: snapshot.todo })
  const age =
    oldestSnapshotMs === null ? '' : `; its oldest snapshot is ${formatDuration(oldestSnapshotMs)} old`
  return ok(name, `${location} commits the log${age}`)
}

export async function checkConfiguredDatabase(choice: LogStoreChoice): Promise<DoctorCheck> {
  const { signal } = new AbortController()
  const store = await choice.open({ clock: systemClock, log: silentLog, signal, onProgress: undefined })
  try {
    const cluster = await store.cluster()
    if (cluster === undefined)
      return ok(name, `${store.location} is reachable, and has no cluster yet; the first node forms one`)
    if (cluster.halt !== null) return failed(store.location, { kind: 'halted', message: cluster.halt })
    return ok(name, `${store.location} is reachable, and holds cluster ${cluster.settings.clusterId}`)
  } catch (error) {
    if (!isGlynError(error)) throw error
    const remedy = isTransient(error)
      ? `check the URL, the server and the network. See ${runbook}#the-database-is-unreachable`
      : `no node can start until this is corrected. See ${runbook}#the-database-refuses-statements`
    return notOk(name, error.message, { remedy })
  } finally {
    await store.close()
  }
}

function failed(location: string, problem: Parameters<typeof describeDatabaseProblem>[1]): DoctorCheck {
  const { what, because, todo } = describeDatabaseProblem(location, problem)
  return notOk(name, `${what}: ${because}`, { remedy: todo, details: problem })
}
