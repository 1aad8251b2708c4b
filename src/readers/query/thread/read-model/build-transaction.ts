// Lets the batches of a read model that is being built share one transaction. In an index with random keys, each row
// changes another page, so short transactions write the same pages over and over.
//
// Invariant: the host learns of progress only after its commit. Memory stays bounded, because the batches keep their
// size, and SQLite moves changed pages to the write-ahead log when its cache is full.
import type { Cancel, Clock } from '../../../../core/clock.ts'
import type { FromRunner } from '../../runner-messages.ts'
import { type BuildPlan, growPlan } from './build-settings.ts'
import type { ReadModel } from './read-model.ts'

type Progress = Extract<FromRunner, { type: 'progress' }>

const cacheFactor = 4
/** A build that begins no transaction for this long has ended, has failed or is paused, and returns its share. */
const idleMs = 1000

export interface BuildLimits extends Omit<BuildPlan, 'cacheBytes'> {
  /** Returns the share of one of this many builds. Without it, the limits do not grow. */
  shareOf?(path: string, builds: number): Parameters<typeof growPlan>[2]
}

export interface BuildTransactionInit extends Pick<Clock, 'after'>, BuildLimits {
  /** The size of the page cache outside a build. */
  readonly cacheBytes: number
  /** The runner's first events get short transactions, because a small read model has nothing to gain. */
  readonly afterEvents: number
  post(message: FromRunner): void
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
  /** Defined while this build has a share. */
  #cancelRelease: Cancel | undefined
  /** The number of running builds, as the host has reported it. */
  builds = 1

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
    const { after, openMs, logPages, cacheBytes, shareOf, post } = this.#init
    let plan: BuildPlan = { openMs, logPages, cacheBytes: cacheFactor * cacheBytes }
    try {
      if (shareOf !== undefined) plan = growPlan(plan, model.own, shareOf(model.db.name, this.builds))
      model.tuneForBuild(plan)
      model.transaction.begin()
    } catch (error) {
      return this.#giveUp(model, partition, error)
    }
    if (this.#cancelRelease !== undefined) this.#cancelRelease()
    else if (shareOf !== undefined) post({ type: 'building', isRunning: true })
    this.#open = { model, partition, progress: new Map(), cancel: after(plan.openMs, () => this.commit()) }
    return true
  }

  /** Posts the progress once it is committed. */
  report(progress: Progress): void {
    this.#eventsToWait -= progress.events
    if (this.#open === undefined) {
      this.#init.post(progress)
      return
    }
    const { traces, ...rest } = progress
    // The rate in the status and the span of a batch cannot wait for a long transaction.
    const isEarly = this.#init.shareOf !== undefined || traces !== undefined
    if (isEarly) this.#init.post({ ...progress, type: 'handled' })
    const before = this.#open.progress.get(progress.partition)
    this.#open.progress.set(progress.partition, {
      ...rest,
      events: (isEarly ? 0 : progress.events) + (before?.events ?? 0),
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
    } finally {
      if (this.#init.shareOf !== undefined)
        this.#cancelRelease = this.#init.after(idleMs, () => this.release(model))
    }
    for (const one of progress.values()) this.#init.post(one)
    return true
  }

  /** Returns the share, if this build has one. */
  release(model?: ReadModel): void {
    if (this.#cancelRelease === undefined) return
    this.#cancelRelease()
    this.#cancelRelease = undefined
    model?.tuneForBuild(null)
    this.#init.post({ type: 'building', isRunning: false })
  }

  #giveUp(model: ReadModel, partition: number, error: unknown): false {
    // Short transactions find the entry that is to blame.
    this.#eventsToWait = Number.POSITIVE_INFINITY
    model.close()
    this.#init.onLost(partition, error)
    return false
  }
}
