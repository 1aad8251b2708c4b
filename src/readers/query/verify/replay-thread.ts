// The part of a replay that runs beside its runner: it copies the live read model, and compares the rows at the end. Both
// happen in short steps, because a query that is passed in code runs them on the main thread.
import { closeSync, fdatasyncSync, openSync } from 'node:fs'
import Sqlite, { type Database } from 'better-sqlite3'
import { invariant } from '../../../core/assert.ts'
import { toErrorText } from '../../../plugin/error-text.ts'
import { openDatabase } from '../../../store/open-database.ts'
import type { NormalQuery } from '../query-declaration.ts'
import type { FromRunner, ReadModelImage, ReplayPlan, ToRunner } from '../runner-messages.ts'
import type { RunnerInit } from '../thread/query-runner.ts'
import { compareTables, listTables } from './compare-tables.ts'
import { readFacts } from './read-model-facts.ts'

/** Each step is synced, because one long fsync at the end would delay commands. */
const pagesPerStep = 1024
const stepMs = 20
/** Limits the memory. A stand-in beyond it may count as a difference. */
const standInsMax = 100_000

/** Generated columns and virtual tables may need what `init` adds with these methods. */
const extendingMethods = ['function', 'aggregate', 'table', 'loadExtension'] as const

export class ReplayThread {
  readonly #init: Pick<RunnerInit, 'port' | 'soon' | 'now'>
  /** The connection of the replay, once `init` has run. */
  #db: Database | undefined
  #extensions: ((db: Database) => void)[] = []
  /** The strings in the data of erased events. */
  readonly #standIns = new Set<string>()
  #isClosed = false

  constructor(init: Pick<RunnerInit, 'port' | 'soon' | 'now'>) {
    this.#init = init
  }

  /** Returns the query as the replay runs it. */
  adapt(query: NormalQuery, { callsByEntry }: ReplayPlan): NormalQuery {
    invariant(query.form === 'definition', 'a function query is never replayed')
    const { definition } = query
    const { name, filter } = definition
    const init = (db: Database): void => {
      this.#recordExtensions(db)
      definition.init?.(db)
    }
    const byEntry: typeof definition.handle = (id, events, context) => {
      for (const entry of Map.groupBy(events, ({ position }) => position.index).values())
        definition.handle(id, entry, context)
    }
    const call = callsByEntry ? byEntry : definition.handle.bind(definition)
    const handle: typeof definition.handle = (id, events, context) => {
      for (const event of events) if (event.isErased === true) this.#noteStandIns(event.data)
      return call(id, events, context)
    }
    return {
      ...query,
      definition: { name, ...(filter && { filter }), init, handle },
    }
  }

  receive(message: Extract<ToRunner, { type: 'copy' | 'compare' }>): void {
    const work = message.type === 'copy' ? this.#copy(message) : this.#compare(message)
    work.catch((error: unknown) => this.#post({ type: 'replay-failed', error: toErrorText(error) }))
  }

  /** The work in progress ends at its next step, and closes its connections. */
  close(): void {
    this.#isClosed = true
  }

  /** An erased event does not say which of its fields were kept. A string that is a number may be an amount, so it never counts. */
  #noteStandIns(data: unknown): void {
    const values = [data]
    for (const value of values) {
      if (typeof value === 'object' && value !== null)
        for (const one of Object.values(value)) values.push(one)
      if (typeof value !== 'string' || this.#standIns.size >= standInsMax) continue
      if (value === '' || Number.isNaN(Number(value))) this.#standIns.add(value)
    }
  }

  async #copy({ from, to }: Extract<ToRunner, { type: 'copy' }>): Promise<void> {
    const live = open(from)
    let descriptor: number | undefined
    try {
      // The facts and the copy see one state, while the query keeps writing.
      live.exec('begin')
      const facts = readFacts(live)
      if (to !== null)
        await live.backup(to, {
          progress: ({ totalPages, remainingPages }) => {
            if (this.#isClosed) throw new Error('the replay was closed')
            descriptor ??= openSync(to, 'r+')
            fdatasyncSync(descriptor)
            this.#post({ type: 'replay-step', done: totalPages - remainingPages, total: totalPages })
            return pagesPerStep
          },
        })
      this.#post({ type: 'copied', facts })
    } finally {
      live.close()
      if (descriptor !== undefined) closeSync(descriptor)
    }
  }

  /** It uses connections of its own, so that neither the settings nor the timers of the query affect it. */
  async #compare({
    baseline,
    scratchPath,
    ignoresStandIns,
  }: Extract<ToRunner, { type: 'compare' }>): Promise<void> {
    invariant(this.#db !== undefined, 'a replay has opened before it is compared')
    const image: ReadModelImage = this.#db.memory ? { bytes: this.#db.serialize() } : { path: this.#db.name }
    const connections: Database[] = []
    const connect = (to: ReadModelImage): Database => {
      const db = open(to)
      connections.push(db)
      for (const extend of this.#extensions) extend(db)
      db.exec('begin')
      return db
    }
    try {
      const [live, replay] = [connect(baseline), connect(image)]
      const scratch = openDatabase(scratchPath)
      connections.push(scratch)
      scratch.exec('pragma journal_mode = memory; pragma synchronous = off')
      const names = [...new Set([live, replay].flatMap(listTables))].sort()
      const standIns = ignoresStandIns === true ? this.#standIns : undefined
      const steps = compareTables({ live, replay, scratch, standIns }, names)
      const { tables, unreadable } = await this.#runSteps(steps, names.length)
      this.#post({ type: 'compared', tables, unreadable, facts: readFacts(replay), image })
    } finally {
      for (const db of connections) db.close()
    }
  }

  async #runSteps<Result>(steps: Iterator<number, Result>, total: number): Promise<Result> {
    const { now, soon } = this.#init
    let untilMs = now() + stepMs
    for (;;) {
      const step = this.#isClosed ? steps.throw?.(new Error('the replay was closed')) : steps.next()
      if (step?.done === true) return step.value
      if (now() < untilMs) continue
      this.#post({ type: 'replay-step', done: step?.value ?? 0, total })
      await new Promise<void>(resolve => soon(resolve))
      untilMs = now() + stepMs
    }
  }

  #recordExtensions(db: Database): void {
    this.#db = db
    this.#extensions = []
    for (const name of extendingMethods) {
      const original = db[name]
      const value = (...parameters: readonly unknown[]): unknown => {
        const result: unknown = Reflect.apply(original, db, parameters)
        this.#extensions.push(other => Reflect.apply(other[name], other, parameters))
        return result
      }
      Object.defineProperty(db, name, { value, writable: true, configurable: true })
    }
  }

  #post(message: FromRunner): void {
    if (!this.#isClosed) this.#init.port.post(message)
  }
}

const open = (image: ReadModelImage): Database =>
  'path' in image
    ? new Sqlite(image.path, { readonly: true, fileMustExist: true })
    : new Sqlite(Buffer.from(image.bytes))
