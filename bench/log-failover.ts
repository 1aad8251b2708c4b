// Measures failover on three nodes whose log is in PostgreSQL.
import { measureFailover } from './measure-failover.ts'
import { startPostgres } from './postgres.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

const departures = [
  { signal: 'SIGKILL', label: labels.killed, goalMs: 5000 },
  { signal: 'SIGSTOP', label: labels.frozen, goalMs: 5000 },
  { signal: 'SIGTERM', label: 'is stopped (SIGTERM), and transfers its leadership', goalMs: null },
  { signal: null, label: labels.undisturbed, goalMs: null },
] as const

await runPart(async (settings, cleanUp) => {
  const store = await startPostgres(settings.folder, cleanUp)
  return await measureFailover(settings, cleanUp, { table: 'log-failover', departures, store })
})
