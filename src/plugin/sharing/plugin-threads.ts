// The threads on which a node runs its files: one for each file by default, or a pool with the option `sharedThreads`.
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { StartThread } from '../start-thread.ts'
import { openCodeVerdicts } from './code-verdicts.ts'
import { type PoolLimits, poolLimits } from './pool-limits.ts'
import { startPoolWorker } from './pool-worker.ts'
import { type PoolStatus, ThreadPool } from './thread-pool.ts'

export interface PluginThreads {
  readonly start: StartThread
  /** Returns null if threads are not shared. */
  readonly status: () => PoolStatus | null
  /** Call it after the owners have stopped their plugins. */
  close(): void
}

export function openPluginThreads(init: {
  readonly sharedThreads: number | undefined
  readonly dataDirectory: string | null
  /** Starts a thread for one file. */
  readonly startThread: StartThread
  readonly limits: Partial<PoolLimits> | undefined
  readonly clock: Clock
  readonly log: Log
}): PluginThreads {
  const { sharedThreads, dataDirectory, startThread, clock, log } = init
  if (sharedThreads === undefined) return { start: startThread, status: () => null, close() {} }
  const pool = new ThreadPool({
    count: sharedThreads,
    verdicts: openCodeVerdicts({ dataDirectory, timers: clock, log }),
    startThread,
    startWorker: startPoolWorker,
    limits: { ...poolLimits, ...init.limits },
    clock,
    log,
  })
  return {
    start: (code, events) => pool.start(code, events),
    status: () => pool.status(),
    close: () => pool.close(),
  }
}
