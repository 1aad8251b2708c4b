// Starts a query runner, either in a worker thread or on the current thread.

import type { Clock } from '../../../core/clock.ts'
import type { PluginFile } from '../../../plugin/plugin-files.ts'
import type { ThreadLimits } from '../../../plugin/plugin-thread.ts'
import type { KeptCode } from '../../../plugin/resolve-hook.ts'
import type { StartThread, ThreadEvents, ThreadHandle } from '../../../plugin/start-thread.ts'
import { nativeImmediate, nativeMicrotask } from '../../../time/native-timers.ts'
import type { UpcasterRequest } from '../own-upcasters.ts'
import type { NormalQuery } from '../query-declaration.ts'
import type { FromRunner, ToRunner } from '../runner-messages.ts'
import type { ConnectReadModel } from '../thread/read-model/read-model.ts'
import { startQueryRunner } from '../thread/start-query-runner.ts'
import { groupAsks } from './group-asks.ts'

/** Starts a runner that immediately loads its query: from `kept`, or from disk if that is null. */
export type SpawnRunner = (events: ThreadEvents<FromRunner>, kept: KeptCode | null) => ThreadHandle<ToRunner>

/** The builds on the threads of this process, which share its memory and the free disk space equally. */
const builds = new Set<ThreadHandle<ToRunner>>()

function countBuild(runner: ThreadHandle<ToRunner>, isRunning: boolean): void {
  if (isRunning) builds.add(runner)
  else if (!builds.delete(runner)) return
  for (const build of builds) build.post({ type: 'builds', count: builds.size })
}

/**
 * Runs the query in a worker thread, which isolates a plugin that loops, leaks or exits. `dataDirectory` becomes
 * `GLYN_DATA_DIR` in the thread's environment.
 */
export function spawnInThread(
  plugin: PluginFile,
  init: {
    readonly dataDirectory: string | null
    readonly limits: ThreadLimits
    readonly startThread: StartThread
    /** Undefined if the node has no aggregate folder. */
    readonly upcasters: (() => UpcasterRequest) | undefined
  },
): SpawnRunner {
  const { dataDirectory, limits, startThread } = init
  return (events, kept) => {
    const { GLYN_DATA_DIR: _, ...inherited } = process.env as Readonly<Record<string, string | undefined>>
    const env = dataDirectory === null ? inherited : { ...inherited, GLYN_DATA_DIR: dataDirectory }
    const input = init.upcasters?.()
    const thread = startThread<readonly ToRunner[], readonly FromRunner[]>(
      { name: 'glyn-query', entry: 'readers/query/thread/query-worker', plugin, kept, input, env, limits },
      {
        ...events,
        onMessage(reports) {
          for (const report of reports)
            if (report.type === 'building') countBuild(runner, report.isRunning)
            else events.onMessage(report)
        },
        onExit(error) {
          countBuild(runner, false)
          events.onExit(error)
        },
      },
    )
    const runner: ThreadHandle<ToRunner> = { ...thread, ...groupAsks(thread, nativeImmediate) }
    return runner
  }
}

/**
 * Runs a definition that was passed as an object on the current thread, because functions cannot be sent to another
 * one. There is no isolation: a handler that loops blocks the whole node, and only an async handler (function form)
 * that never settles is detected. The runner code is the same as in a thread.
 */
export function spawnInline(query: NormalQuery, clock: Clock, connect?: ConnectReadModel): SpawnRunner {
  return events => {
    let receive: ((message: ToRunner) => void) | undefined
    let hasExited = false
    const end = (): void => {
      if (hasExited) return
      hasExited = true
      nativeMicrotask(() => events.onExit(null))
    }
    startQueryRunner({
      port: {
        post: message => nativeMicrotask(() => hasExited || events.onMessage(message)),
        onMessage: listener => {
          receive = listener
        },
        close: end,
      },
      load: () => Promise.resolve(query),
      soon: action => void clock.soon(action),
      after: (delayMs, action) => clock.after(delayMs, action),
      // A larger commit would delay the node's commands.
      buildLimits: { openMs: 200, logPages: 2000 },
      now: () => clock.now(),
      wallTime: () => clock.wallTime(),
      connect,
      // The host already has a connection on this thread, so it reads for inline queries.
      openReader: () => Promise.reject(new Error('a query on the main thread reads through the host')),
    })
    return {
      post: message => nativeMicrotask(() => hasExited || receive?.(message)),
      terminate() {
        receive?.({ type: 'close', isUrgent: true })
        end()
      },
    }
  }
}
