// A thread that kills the process if a statement, which blocks the main thread, uses too much memory. SQLite has its
// own limit, but better-sqlite3 is built without the memory accounting that the limit needs.
import { writeSync } from 'node:fs'
import { workerData } from 'node:worker_threads'
import { hasParentExited } from '../../../machine/has-parent-exited.ts'
import type { MemoryWatch } from './sql-limits.ts'

const pollIntervalMs = 10
const stderr = 2

const { bytesMax, complaint, parent } = workerData as MemoryWatch
setInterval(() => {
  // If the parent was killed, nothing else would enforce the statement's timeout.
  if (hasParentExited(parent)) process.kill(process.pid, 'SIGKILL')
  if (process.memoryUsage.rss() <= bytesMax) return
  writeSync(stderr, complaint)
  // In a worker, exit() would end only this thread.
  process.kill(process.pid, 'SIGKILL')
}, pollIntervalMs)
