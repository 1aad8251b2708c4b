// A query host with real files and a manual clock. Its threads are real runners on the main thread, and a test can stop each
// of them at any message. That makes every step of a swap, a restart or a shutdown last as long as the test needs.
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { hashBytes } from '../../../src/plugin/plugin-parts.ts'
import { createStartTurns } from '../../../src/plugin/start-turns.ts'
import type { AnyQuery } from '../../../src/readers/query/define-query.ts'
import { spawnInline } from '../../../src/readers/query/host/spawn-runner.ts'
import { normalizeQuery } from '../../../src/readers/query/query-declaration.ts'
import { createQueryHost, type QueryHost } from '../../../src/readers/query/query-host.ts'
import type { ToRunner } from '../../../src/readers/query/runner-messages.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createMemorySource } from './memory-source.ts'

/** The content of a query file. The query adds `factor` for each event and message, so an answer shows which code gave it. */
export type Code = { readonly factor: number } & Partial<AnyQuery>

/** Tracks a promise, so that a test can check whether it has settled. */
export function track(promise: Promise<unknown>) {
  const outcome: { isSettled: boolean; value?: unknown; error?: unknown } = { isSettled: false }
  promise.then(
    value => Object.assign(outcome, { isSettled: true, value }),
    error => Object.assign(outcome, { isSettled: true, error }),
  )
  return outcome
}

/** Starts a host with the file `sum.ts`, on a history of 20 events. */
export async function steeredHost(t: Test, first: Code = { factor: 1 }): Promise<SteeredHost> {
  const world = new SteeredHost(t)
  await world.restart(first)
  return world
}

export class SteeredHost {
  readonly clock = createManualClock()
  readonly source = createMemorySource(null, this.clock)
  readonly directory = realpathSync(mkdtempSync(join(tmpdir(), 'glyn-steered-')))
  /** The factors of the code whose handler throws, and of the code that does not load. */
  readonly throwing = new Set<number>()
  readonly unloadable = new Set<number>()
  readonly limits = {}
  host: QueryHost
  starting: ReturnType<typeof track>
  /** The threads of the current host, in the order of their starts. */
  threads = []
  lines: string[] = []
  readonly #plugins = new Map()
  readonly #codeByText = new Map<string, Code>()
  readonly #blocks = new Set<string>()

  constructor(t: Test) {
    for (let count = 0; count < 20; count += 1) this.append()
    t.teardown(async () => {
      await this.stop()
      rmSync(this.directory, { recursive: true })
    })
  }

  append(partition = 1): void {
    this.source.append(partition, { id: `a-${partition}`, events: [['Added', {}]] })
  }

  /** Questions reach their thread in a later turn of the event loop, so a few turns pass before and after the time. */
  async advance(ms = 0): Promise<void> {
    for (const stepMs of [0, 0, ms, 0, 0]) await this.clock.advance(stepMs)
  }

  write(code: Code, stem = 'sum'): void {
    const fields = { name: stem, ...code }
    const properties = Object.entries(fields).map(([key, value]) => `${key}: ${JSON.stringify(value)},`)
    const text = `export default { ${properties.join(' ')} }`
    const file = join(this.directory, `${stem}.ts`)
    writeFileSync(file, text)
    this.#codeByText.set(text, fields)
    this.#plugins.set(stem, { name: stem, file, contentHash: hashBytes(Buffer.from(text)) })
  }

  async change(code: Code, stem = 'sum'): Promise<void> {
    this.write(code, stem)
    await this.scan()
  }

  async remove(stem = 'sum'): Promise<void> {
    this.#plugins.delete(stem)
    await this.scan()
  }

  async scan(helpersHash = ''): Promise<void> {
    const disk = { hashes: new Map(), helpersHash, unreadable: new Set<string>() }
    void this.host.setFiles([...this.#plugins.values()], disk)
    await this.advance()
  }

  async stop(): Promise<void> {
    const closed = this.host?.close()
    await this.advance()
    this.#blocks.clear()
    for (const thread of this.threads) thread.deliver()
    await this.advance()
    await closed
  }

  async start(code?: Code): Promise<void> {
    if (code !== undefined) this.write(code)
    this.threads = []
    this.lines = []
    const write = (_fields, message: string) => void this.lines.push(message)
    this.host = createQueryHost({
      queries: [...this.#plugins.values()],
      dataDirectory: this.directory,
      source: this.source,
      clock: this.clock,
      limits: this.limits,
      log: { debug() {}, info: write, warn: write, error: write },
      turns: createStartTurns(10),
      startThread: (thread, events) => this.#startThread(thread, events),
    })
    this.starting = track(this.host.start())
    await this.advance()
  }

  async restart(code?: Code): Promise<void> {
    await this.stop()
    await this.start(code)
  }

  /** Stops the thread with this index before its next message of this type, or before it loads. Returns what continues it. */
  block(index: number, type: ToRunner['type'] | 'load'): () => Promise<void> {
    this.#blocks.add(`${index} ${type}`)
    return async () => {
      this.#blocks.delete(`${index} ${type}`)
      this.threads[index]?.deliver()
      await this.advance()
    }
  }

  /** Returns the answer or the error, or undefined if the question still waits after 100 ms. */
  async sum(name = 'sum'): Promise<unknown> {
    const asked = track(this.host.ask(name, 'sum', {}, { timeoutMs: 60_000 }))
    await this.advance(100)
    return asked.error ?? asked.value
  }

  status = (name = 'sum') => this.host.status().find(status => status.name === name)
  /** The factors of all threads that were started, and of those that have not exited. */
  started = () => this.threads.map(({ factor }) => factor)
  running = () => this.threads.filter(({ hasExited }) => !hasExited).map(({ factor }) => factor)
  logged = (pattern: RegExp) => this.lines.filter(line => pattern.test(line)).length
  hasFile = (name: string) => existsSync(join(this.directory, 'queries', name))

  #define({ factor, ...fields }: Code) {
    const add = db => void db.prepare('insert into added values (?)').run(factor)
    return normalizeQuery({
      init: db => db.exec('create table if not exists added (amount integer not null)'),
      handle: (_id, events, { db }) => {
        if (this.throwing.has(factor)) throw new Error('the handler is broken')
        for (const _event of events) add(db)
      },
      ...(fields.copies === undefined && { onMessage: (_message, { db }) => add(db) }),
      answer: { sum: db => db.prepare('select total(amount) from added').pluck().get() },
      ...fields,
    })
  }

  #startThread({ plugin: { file }, kept }, events) {
    const source = kept?.parts[0].source ?? readFileSync(file)
    const code = { parts: [{ file, source, hash: hashBytes(source), isLinked: false }], requested: new Map() }
    const content = this.#codeByText.get(String(source))
    const index = this.threads.length
    const steps = []
    const thread = {
      factor: content.factor,
      hasExited: false,
      crash: () => runner.terminate(),
      deliver: () => {
        while (steps.length > 0 && !this.#blocks.has(`${index} ${steps[0].type}`)) steps.shift().run()
      },
    }
    const enqueue = (type, run) => {
      steps.push({ type, run })
      thread.deliver()
    }
    const failure = { type: 'load-failed', error: { message: 'the file is broken', stack: null } }
    const spawn = spawnInline(this.#define(content), this.clock)
    const runner = spawn({
      onMessage: report => {
        if (report.type !== 'loaded') return events.onMessage([report])
        enqueue('load', () =>
          events.onMessage([{ ...(this.unloadable.has(thread.factor) ? failure : report), code }]),
        )
      },
      onExit(error) {
        thread.hasExited = true
        events.onExit(error)
      },
    })
    this.threads.push(thread)
    return {
      post(messages) {
        for (const message of messages) enqueue(message.type, () => runner.post(message))
      },
      terminate: runner.terminate,
    }
  }
}
