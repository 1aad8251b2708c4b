// Lets the batches of a read model that is being built share one transaction. In an index with random keys, each row
// changes another page, so short transactions write the same pages over and over.
//
// Invariant: the host learns of progress only after its commit. Memory stays bounded, because the batches keep their
// size, and SQLite moves changed pages to the write-ahead log when its cache is full.
import type { Cancel, Clock } from '../../../core/clock.ts'
import type { FromRunner } from '../runner-messages.ts'
import type { ReadModel } from './read-model.ts'

type Progress = Extract<FromRunner, { type: 'progress' }>

export interface BuildLimits {
  /** How long a transaction stays open. */
  readonly openMs: number
  /** The write-ahead log is copied into the database when it has this many pages. */
  readonly logPages: number
}

export interface BuildTransactionInit extends Pick<Clock, 'after'>, BuildLimits {
  /** The size of the page cache outside a build. */
  readonly cacheBytes: number
  /** The runner's first events get short transactions, because a small read model has nothing to gain. */
  readonly afterEvents: number
  post(progress: Progress): void
  /** The read model was closed, because its checkpoints in memory may be ahead of its file. It must be reopened. */
  onLost(partition: number, error: unknown): void
}

interface Open {
  readonly model: ReadModel
  /** The partition of the first batch. */
  readonly partition: number
  readonly progress: Map<number, Progress>
  readonly cancel: Cancel
}

export class BuildTransaction {
  readonly #init: BuildTransactionInit
  #open: Open | undefined
  #eventsToWait: number

  constructor(init: BuildTransactionInit) {
    this.#init = init
    this.#eventsToWait = init.afterEvents
  }

  isWanted(model: ReadModel): boolean {
    return model.mark !== null && this.#eventsToWait <= 0
  }

  /** Begins a transaction, unless one is open. Returns false if that has failed. */
  begin(model: ReadModel, partition: number): boolean {
    if (this.#open !== undefined) return true
    const { after, openMs, logPages, cacheBytes } = this.#init
    try {
      model.tuneForBuild({ cacheBytes, logPages })
      model.transaction.begin()
    } catch (error) {
      return this.#giveUp(model, partition, error)
    }
    this.#open = { model, partition, progress: new Map(), cancel: after(openMs, () => this.commit()) }
    return true
  }

  /** Posts the progress once it is committed. */
  report(progress: Progress): void {
    this.#eventsToWait -= progress.events
    if (this.#open === undefined) {
      this.#init.post(progress)
      return
    }
    const before = this.#open.progress.get(progress.partition)
    this.#open.progress.set(progress.partition, {
      ...progress,
      events: progress.events + (before?.events ?? 0),
      timeMs: progress.timeMs ?? before?.timeMs ?? null,
    })
  }

  /**
   * Call this before any other use of the read model. Returns false if the transaction was lost. `cause` is the failure
   * of a batch, which may have rolled it back.
   */
  commit(cause?: unknown): boolean {
    if (this.#open === undefined) return true
    const { model, partition, progress, cancel } = this.#open
    this.#open = undefined
    cancel()
    try {
      model.transaction.commit()
    } catch (error) {
      return this.#giveUp(model, partition, cause ?? error)
    }
    for (const one of progress.values()) this.#init.post(one)
    return true
  }

  #giveUp(model: ReadModel, partition: number, error: unknown): false {
    // Short transactions find the entry that is to blame.
    this.#eventsToWait = Number.POSITIVE_INFINITY
    model.close()
    this.#init.onLost(partition, error)
    return false
  }
}
