// Measures failover on three nodes that replicate with Raft.
import { measureFailover } from './measure-failover.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

const departures = [
  { signal: 'SIGKILL', label: labels.killed, goalMs: 1000 },
  { signal: 'SIGSTOP', label: labels.frozen, goalMs: 3000 },
  { signal: 'SIGTERM', label: 'is stopped (SIGTERM), and transfers its leadership', goalMs: 250 },
  { signal: null, label: labels.undisturbed, goalMs: null },
] as const

await runPart((settings, cleanUp) => measureFailover(settings, cleanUp, { table: 'failover', departures }))
