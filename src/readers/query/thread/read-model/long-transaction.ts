// Lets batches share one transaction, while a read model is being built or its query is busy. In an index with random
// keys, each row changes another page, so short transactions write the same pages over and over.
//
// Invariant: the host learns of a build's progress only after its commit. A complete read model answers from its open
// transaction, so it reports progress at once, but marks it as uncommitted. Memory stays bounded, because the batches keep
// their size, and SQLite moves changed pages to the write-ahead log when its cache is full.
import type { Cancel, Clock } from '../../../../core/clock.ts'
import type { FromRunner } from '../../runner-messages.ts'
import { type BuildPlan, growPlan } from './build-settings.ts'
import { LateCommits, type LateCommitsInit } from './late-commits.ts'
import type { ReadModel } from './read-model.ts'

type Progress = Extract<FromRunner, { type: 'progress' }>

const cacheFactor = 4
/** A build that begins no transaction for this long has ended, has failed or is paused, and returns its share. */
const idleMs = 1000

export interface BuildLimits extends Omit<BuildPlan, 'cacheBytes'> {
  /** Returns the share of one of this many builds. Without it, the limits do not grow. */
  shareOf?(path: string, builds: number): Parameters<typeof growPlan>[2]
}

export interface LongTransactionInit extends Pick<Clock, 'after'>, BuildLimits, LateCommitsInit {
  /** The size of the page cache outside a build. */
  readonly cacheBytes: number
  /** The first events of a build get short transactions, because a small read model has nothing to gain. */
  readonly afterEvents: number
  post(message: FromRunner): void
  /**
   * The read model was closed, because its checkpoints in memory may be ahead of its file. It must be reopened.
   * `wasReported` means that the host may know the lost progress.
   */
  onLost(partition: number, error: unknown, wasReported: boolean): void
}

type Open = {
  readonly model: ReadModel
  /** The partition of the first batch. */
  readonly partition: number
  cancel: Cancel
} & (
  | { readonly type: 'build'; readonly progress: Map<number, Progress> }
  | { readonly type: 'late'; restoreSettings(): void }
)

export class LongTransaction {
  readonly #init: LongTransactionInit
  readonly #late: LateCommits
  #open: Open | undefined
  /** Infinity if this runner uses only short transactions. */
  #eventsToWait: number
  /** Defined while this build has a share. */
  #cancelRelease: Cancel | undefined
  /** The number of running builds, as the host has reported it. */
  builds = 1

  constructor(init: LongTransactionInit) {
    this.#init = init
    this.#late = new LateCommits(init)
    this.#eventsToWait = init.afterEvents
  }

  isWanted(model: ReadModel): boolean {
    if (model.mark !== null) return this.#eventsToWait <= 0
    if (!Number.isFinite(this.#eventsToWait) || !this.#late.isBusy()) return false
    return this.#open !== undefined || !this.#late.hasObstacle(model)
  }

  /** Call this before a batch. It begins a transaction, unless one is open, and returns false if that has failed. */
  begin(model: ReadModel, partition: number): boolean {
    if (this.#open?.type === 'late') {
      model.drainIterators()
      this.#late.beginBatch()
      return this.commitUnlessLate()
    }
    if (this.#open !== undefined) return true
    try {
      this.#open =
        model.mark === null ? this.#beginLate(model, partition) : this.#beginBuild(model, partition)
    } catch (error) {
      return this.#giveUp({ model, partition }, error)
    }
    return true
  }

  #beginBuild(model: ReadModel, partition: number): Open {
    const { after, openMs, logPages, cacheBytes, shareOf, post } = this.#init
    let plan: BuildPlan = { openMs, logPages, cacheBytes: cacheFactor * cacheBytes }
    if (shareOf !== undefined) plan = growPlan(plan, model.own, shareOf(model.db.name, this.builds))
    model.tuneForBuild(plan)
    model.transaction.begin()
    if (this.#cancelRelease !== undefined) this.#cancelRelease()
    else if (shareOf !== undefined) post({ type: 'building', isRunning: true })
    const cancel = after(plan.openMs, () => this.commit())
    return { type: 'build', model, partition, progress: new Map(), cancel }
  }

  #beginLate(model: ReadModel, partition: number): Open {
    const restoreSettings = this.#late.begin(model)
    model.transaction.begin()
    model.beforeOwnTransaction(() => this.commit())
    return { type: 'late', model, partition, restoreSettings, cancel: this.#commitWhenDue() }
  }

  #commitWhenDue(): Cancel {
    return this.#init.after(Math.max(0, Math.ceil(this.#late.remainingMs())), () => {
      if (this.#open !== undefined && this.#late.remainingMs() > 0) this.#open.cancel = this.#commitWhenDue()
      else this.commit()
    })
  }

  /** Call this after a batch has succeeded, and before its progress is reported. Returns false if the transaction was lost. */
  endBatch(): boolean {
    const open = this.#open
    if (open?.type !== 'late') return true
    this.#late.endBatch()
    return (this.#late.remainingMs() > 0 && !this.#late.hasObstacle(open.model)) || this.commit()
  }

  /** Posts the progress: that of a build once it is committed, and any other at once. */
  report(progress: Progress): void {
    this.#eventsToWait -= progress.events
    this.#late.count(progress.events)
    if (this.#open?.type !== 'build') {
      this.#init.post(this.#open === undefined ? progress : { ...progress, isUncommitted: true })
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

  /** Replaces `commit` before an answer or a wait for events. It notices if SQLite has rolled back during an answer. */
  commitUnlessLate(): boolean {
    return (this.#open?.type === 'late' && this.#open.model.db.inTransaction) || this.commit()
  }

  /**
   * Call this before any other use of the read model. Returns false if the transaction was lost. `cause` is the failure
   * of a batch, which may have rolled it back.
   */
  commit(cause?: unknown): boolean {
    const open = this.#open
    if (open === undefined) return true
    const { model } = open
    this.#open = undefined
    open.cancel()
    try {
      model.drainIterators()
      model.transaction.commit()
      if (open.type === 'late') open.restoreSettings()
    } catch (error) {
      return this.#giveUp(open, cause ?? error)
    } finally {
      if (open.type === 'build' && this.#init.shareOf !== undefined)
        this.#cancelRelease = this.#init.after(idleMs, () => this.release(model))
    }
    if (open.type === 'late') this.#init.post({ type: 'committed' })
    else for (const one of open.progress.values()) this.#init.post(one)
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

  #giveUp(
    { model, partition, type }: Pick<Open, 'model' | 'partition'> & { type?: Open['type'] },
    error: unknown,
  ): false {
    // Short transactions find the entry that is to blame.
    this.#eventsToWait = Number.POSITIVE_INFINITY
    model.close()
    this.#init.onLost(partition, error, type === 'late')
    return false
  }
}
