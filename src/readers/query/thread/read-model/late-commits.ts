// Decides when a complete read model may commit late, and for how long. A query with few events has nothing to gain, and
// commits each batch.
import type { Statement } from 'better-sqlite3'
import type { ReadModel } from './read-model.ts'

/** The rate of events is measured over at least this time. A new runner thus commits what its predecessor has lost. */
const rateMs = 1000
const openMsMax = 8000
/** A crash repeats this much work. It is less than a restarted node lets its first questions wait. */
const workMsMax = 800
/** The transaction is committed after this time without a batch. */
const quietMs = 250
/** The write-ahead log may have this many times the pages of the read model, so that many small ones need no more disk space. */
const logFactor = 4
const logPagesMax = 8000

const findDeferredSql = `select 1 from pragma_defer_foreign_keys where defer_foreign_keys
  union all select 1 from sqlite_schema where sql like '%initially%deferred%'
  union all select 1 from sqlite_temp_schema where sql like '%initially%deferred%'`

export interface LateCommitsInit {
  now(): number
  /** Infinity if the query must commit each batch. */
  readonly busyEventsPerSecond: number
}

export class LateCommits {
  readonly #init: LateCommitsInit
  #rate: { readonly sinceMs: number; readonly wasBusy: boolean; events: number } | undefined
  readonly #findDeferred = new WeakMap<ReadModel, Statement>()
  #open = { sinceMs: 0, workMs: 0, batchBeganMs: 0, batchEndedMs: 0 }

  constructor(init: LateCommitsInit) {
    this.#init = init
  }

  count(events: number): void {
    if (this.#rate !== undefined) this.#rate.events += events
  }

  isBusy(): boolean {
    const nowMs = this.#init.now()
    this.#rate ??= { sinceMs: nowMs, wasBusy: false, events: 0 }
    const { sinceMs, events } = this.#rate
    if (nowMs - sinceMs >= rateMs) {
      const wasBusy = (1000 * events) / (nowMs - sinceMs) >= this.#init.busyEventsPerSecond
      this.#rate = { sinceMs: nowMs, wasBusy, events: 0 }
    }
    return this.#rate.wasBusy
  }

  /**
   * Whether the read model has something that a late commit would harm:
   *
   * - An open transaction would keep its snapshot of an attached file, and a lock on it.
   * - SQLite may move changed pages to the write-ahead log. After a crash, no recorded key would lead `forget` to them.
   * - A deferred constraint may refuse rows that answers have shown.
   */
  hasObstacle(model: ReadModel): boolean {
    const prepare = (): Statement => model.own.prepare(findDeferredSql)
    try {
      if (model.hasAttachedFiles() || model.readKeys.hasUnstored()) return true
      return this.#findDeferred.getOrInsertComputed(model, prepare).get() !== undefined
    } catch {
      // The commit or the short transaction that follows reports a fault of the file.
      return true
    }
  }

  /** Makes checkpoints rarer, and returns a function that undoes it. Call it before the transaction begins. */
  begin({ own }: ReadModel): () => void {
    const nowMs = this.#init.now()
    this.#open = { sinceMs: nowMs, workMs: 0, batchBeganMs: nowMs, batchEndedMs: nowMs }
    const read = (name: string): number => Number(own.pragma(name, { simple: true }))
    const before = read('wal_autocheckpoint')
    const pages = Math.min(logFactor * read('page_count'), logPagesMax)
    // The query may have turned checkpoints off, or made them rarer itself.
    if (before === 0 || before >= pages) return () => {}
    own.pragma(`wal_autocheckpoint = ${pages}`)
    return () => void own.pragma(`wal_autocheckpoint = ${before}`)
  }

  beginBatch(): void {
    this.#open.batchBeganMs = this.#init.now()
  }

  endBatch(): void {
    this.#open.batchEndedMs = this.#init.now()
    this.#open.workMs += this.#open.batchEndedMs - this.#open.batchBeganMs
  }

  /** The time until the open transaction must be committed, unless another batch arrives. */
  remainingMs(): number {
    const { sinceMs, workMs, batchEndedMs } = this.#open
    return workMs >= workMsMax ? 0 : Math.min(sinceMs + openMsMax, batchEndedMs + quietMs) - this.#init.now()
  }
}
