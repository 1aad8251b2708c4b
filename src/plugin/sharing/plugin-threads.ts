// The threads on which a node runs its files: one for each file by default, or a pool with the option `sharedThreads`.
import { pathToFileURL } from 'node:url'
import type { MessagePort } from 'node:worker_threads'
import type { Clock } from '../../core/clock.ts'
import { messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import type { StartThread } from '../start-thread.ts'
import { connectPreload, flushThreads } from '../thread-preload.ts'
import { openCodeVerdicts } from './code-verdicts.ts'
import { type PoolLimits, poolLimits } from './pool-limits.ts'
import { startPoolWorker } from './pool-worker.ts'
import { type PoolStatus, ThreadPool } from './thread-pool.ts'

export interface PluginThreads {
  readonly start: StartThread
  /** Returns null if threads are not shared. */
  readonly status: () => PoolStatus | null
  /** Sends the spans and error reports that the node and its threads have buffered. It logs a failure. */
  flush(): Promise<void>
  /** Call it after the owners have stopped their plugins. */
  close(): void
}

/** Supervisors kill a process that takes long to stop. */
const flushMsMax = 2000

export function openPluginThreads(init: {
  readonly sharedThreads: number | undefined
  readonly threadPreload: string | undefined
  readonly dataDirectory: string | null
  /** Starts a thread for one file. */
  readonly startThread: StartThread
  readonly limits: Partial<PoolLimits> | undefined
  readonly clock: Clock
  readonly log: Log
}): PluginThreads {
  const { sharedThreads, threadPreload: file, dataDirectory, startThread, clock, log } = init
  const ports = new Set<MessagePort>()
  const url = file === undefined ? undefined : pathToFileURL(file).href
  const preload = url === undefined ? undefined : () => connectPreload(url, ports)
  async function flush(): Promise<void> {
    const late = (): Error => new Error(`it took more than ${flushMsMax} ms`)
    const why = await withHardDeadline(clock, flushMsMax, () => flushThreads(ports), { late }).catch(
      messageOf,
    )
    if (why !== undefined) log.warn({}, `node: some telemetry could not be sent: ${why}`)
  }
  const start: StartThread = (code, events) => startThread({ ...code, preload }, events)
  if (sharedThreads === undefined) return { start, status: () => null, flush, close() {} }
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
    start: (code, events) => pool.start({ ...code, preload }, events),
    status: () => pool.status(),
    flush,
    close: () => pool.close(),
  }
}
