// The two places where a query can run: a thread of its own, or the thread that is here.

import type { Clock } from '../../core/clock.ts'
import type { PluginFile } from '../../plugin/plugin-files.ts'
import type { ThreadLimits } from '../../plugin/plugin-thread.ts'
import type { KeptCode } from '../../plugin/resolve-hook.ts'
import type { StartThread, ThreadEvents, ThreadHandle } from '../../plugin/start-thread.ts'
import { nativeMicrotask } from '../../time/native-timers.ts'
import type { NormalQuery } from '../define-query.ts'
import type { FromRunner, ToRunner } from '../runner-messages.ts'
import { startQueryRunner } from '../thread/query-runner.ts'
import type { QueryThreadData } from '../thread/query-worker.ts'
import type { ConnectReadModel } from '../thread/read-model.ts'

/** Starts a runner that loads its query at once: `kept`, or what is on the disk. */
export type SpawnRunner = (events: ThreadEvents<FromRunner>, kept: KeptCode | null) => ThreadHandle<ToRunner>

/** Isolation: a plugin that loops, leaks or exits does so alone. `dataDirectory` becomes `GLYN_DATA_DIR` of its environment. */
export function spawnInThread(
  plugin: PluginFile,
  init: {
    readonly dataDirectory: string | null
    readonly limits: ThreadLimits
    readonly startThread: StartThread
  },
): SpawnRunner {
  const { dataDirectory, limits, startThread } = init
  return (events, kept) => {
    const { GLYN_DATA_DIR: _, ...inherited } = process.env as Readonly<Record<string, string | undefined>>
    const env = dataDirectory === null ? inherited : { ...inherited, GLYN_DATA_DIR: dataDirectory }
    const data: QueryThreadData = { kept }
    return startThread(
      { name: 'glyn-query', entry: 'query/thread/query-worker', plugin, data, env, limits },
      events,
    )
  }
}

/**
 * For definitions that came as objects: functions cannot go to another thread. No isolation: a handler that loops holds
 * up everything, and only one that waits for ever (function form) is noticed. Everything else is the same code.
 */
export function spawnInline(query: NormalQuery, clock: Clock, connect?: ConnectReadModel): SpawnRunner {
  return events => {
    let receive: ((message: ToRunner) => void) | undefined
    let isOver = false
    const end = (): void => {
      if (isOver) return
      isOver = true
      nativeMicrotask(() => events.onExit(null))
    }
    startQueryRunner({
      port: {
        post: message => nativeMicrotask(() => isOver || events.onMessage(message)),
        onMessage: listener => {
          receive = listener
        },
        close: end,
      },
      load: () => Promise.resolve(query),
      soon: action => void clock.soon(action),
      now: () => clock.now(),
      wallTime: () => clock.wallTime(),
      connect,
      // The host reads for queries on its own thread: it has a connection already.
      openReader: () => Promise.reject(new Error('a query on the main thread reads through the host')),
    })
    return {
      post: message => nativeMicrotask(() => isOver || receive?.(message)),
      terminate() {
        receive?.({ type: 'close', isUrgent: true })
        end()
      },
    }
  }
}
