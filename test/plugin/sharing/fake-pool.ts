// A real pool and real plugin lifecycles on virtual time. Only the workers are fakes, which a test can block and crash.
import { silentLog } from '../../../src/core/log.ts'
import { createErrorMemory } from '../../../src/plugin/error-text.ts'
import { PluginThread, threadLimits } from '../../../src/plugin/plugin-thread.ts'
import type { KeptCode } from '../../../src/plugin/resolve-hook.ts'
import { openCodeVerdicts } from '../../../src/plugin/sharing/code-verdicts.ts'
import { poolLimits } from '../../../src/plugin/sharing/pool-limits.ts'
import type { PoolWorker, PoolWorkerEvents } from '../../../src/plugin/sharing/pool-worker.ts'
import { ThreadPool } from '../../../src/plugin/sharing/thread-pool.ts'
import type { StartThread, ThreadCode } from '../../../src/plugin/start-thread.ts'
import { createManualClock, type ManualClock } from '../../mesh/manual-clock.ts'

export class FakeWorker implements PoolWorker {
  /** The names of its open plugins, by id. */
  readonly plugins = new Map<number, string>()
  isAlive = true
  isReusable = true
  /** A stuck worker cannot be terminated. */
  isStuck = false
  #isBlocked = false
  readonly #activity = { running: 0, switches: 0, pings: 0 }
  readonly #clock: ManualClock
  readonly #events: PoolWorkerEvents
  readonly #files: ReadonlyMap<string, FakeFile>

  constructor(clock: ManualClock, events: PoolWorkerEvents, files: ReadonlyMap<string, FakeFile>) {
    this.#clock = clock
    this.#events = events
    this.#files = files
  }

  add(id: number, { plugin: { file }, kept }: ThreadCode): void {
    this.plugins.set(id, file)
    this.#soon(() => {
      const loads = this.#files.get(file)?.loads === true
      if (loads) this.#events.onMessage({ type: 'loaded', id, code: kept as KeptCode, unscopedFile: null })
      this.#events.onMessage({ type: 'message', id, message: loads ? 'loaded' : 'load-failed' })
    })
  }

  post(message: Parameters<PoolWorker['post']>[0]): void {
    this.#soon(() => {
      if (message.type === 'ping') this.#activity.pings += 1
      else if (this.plugins.delete(message.id))
        this.#events.onMessage({ type: 'closed', id: message.id, isReusable: this.isReusable })
    })
  }

  sample(): ReturnType<PoolWorker['sample']> {
    return { ...this.#activity }
  }

  terminate(): void {
    this.#isBlocked = true
    this.#clock.soon(() => this.isStuck || this.exit(null))
  }

  /** Stops the event loop inside this plugin, or outside all plugins. */
  block(name?: string): void {
    this.#isBlocked = true
    this.#activity.running = [...this.plugins].find(([, plugin]) => plugin === name)?.[0] ?? 0
    this.#activity.switches += 1
  }

  exit(message: string | null, { isOutOfMemory = false, fault = undefined } = {}): void {
    if (!this.isAlive) return
    this.isAlive = false
    this.#events.onExit(message === null ? null : { message, stack: null, fault }, { isOutOfMemory })
  }

  #soon(action: () => void): void {
    this.#clock.soon(() => this.#isBlocked || !this.isAlive || action())
  }
}

export interface FakeFile {
  workload: 'building' | 'busy' | 'idle'
  loads: boolean
  /** The failures that were counted against its work. */
  readonly blamed: string[]
  readonly thread: PluginThread<string, string>
}

export function createFakePool({ count = 1 } = {}) {
  const clock = createManualClock()
  const files = new Map<string, FakeFile>()
  const workers: FakeWorker[] = []
  const startThread: StartThread = (_code, events) => {
    clock.soon(() => events.onMessage('loaded' as never))
    const exit = (): void => void clock.soon(() => events.onExit(null))
    return { post: exit, terminate: exit }
  }
  const pool = new ThreadPool({
    count,
    verdicts: openCodeVerdicts({ dataDirectory: null, timers: clock, log: silentLog }),
    startThread,
    startWorker(_code, events) {
      const worker = new FakeWorker(clock, events, files)
      workers.push(worker)
      return worker
    },
    clock,
    log: silentLog,
    limits: poolLimits,
  })

  function add(name: string, hash = 'first'): FakeFile {
    const part = { file: name, hash, source: new Uint8Array(), isLinked: false }
    const code: ThreadCode = {
      name: 'glyn-query',
      entry: 'readers/query/thread/query-worker',
      plugin: { file: name, contentHash: hash },
      kept: { parts: [part], requested: new Map() },
      limits: threadLimits,
    }
    const thread: PluginThread<string, string> = new PluginThread<string, string>({
      owner: { file: name, label: () => name, fields: () => ({}) },
      failure: 'QUERY_FAILED',
      turns: null,
      limits: threadLimits,
      log: silentLog,
      lastError: createErrorMemory(clock),
      clock,
      start: events => pool.start(code, events),
      moves: { closeMessage: 'close', workload: () => file.workload },
      onMessage: message =>
        message === 'loaded' ? thread.becomeOpen() : thread.failToLoad({ message, stack: null }),
      onCrash(error) {
        if (thread.isolate(error)) return
        file.blamed.push(error.message)
        thread.restart(error)
      },
      onDown() {},
    })
    const file: FakeFile = { workload: 'idle', loads: true, blamed: [], thread }
    files.set(name, file)
    void thread.start()
    return file
  }

  const alive = (): FakeWorker[] => workers.filter(({ isAlive }) => isAlive)

  return {
    clock,
    workers,
    add,
    alive,
    /** Adds files, and waits until they share threads. */
    async addProven<const Names extends readonly string[]>(...names: Names) {
      const added = names.map(name => add(name))
      await clock.advance(poolLimits.trialMs + 2 * poolLimits.reviewMs)
      return added as { [Index in keyof Names]: FakeFile }
    },
    workerOf(name: string): FakeWorker {
      const worker = alive().findLast(({ plugins }) => [...plugins.values()].includes(name))
      if (worker === undefined) throw new Error(`${name} runs on no worker of the pool`)
      return worker
    },
    /** The files on each worker of the pool. */
    layout: (): string[] =>
      alive()
        .map(({ plugins }) => [...plugins.values()].sort().join(' '))
        .sort(),
    alone: (): string[] => pool.status().alone.map(({ file, reason }) => `${file} ${reason}`),
    blamed: (): string[] => [...files.values()].flatMap(({ blamed }) => blamed),
  }
}
