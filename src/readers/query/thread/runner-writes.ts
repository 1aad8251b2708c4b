// Applies batches and messages to the read model of a runner, and reports the progress or the failure to the host.

import type { QueryMessage } from '../../../core/events/query-message.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { counted } from '../../../core/text/counted.ts'
import { type ErrorText, toError, toErrorText } from '../../../plugin/error-text.ts'
import { reportToPreload } from '../../../plugin/thread-preload.ts'
import type { FunctionQuery } from '../query-declaration.ts'
import type { FromRunner, Parking, ToRunner } from '../runner-messages.ts'
import {
  applyBatch,
  applyInTurn,
  type FullRun,
  ParkedLimitError,
  parkBatch,
  type Run,
} from './apply-batch.ts'
import { applyCalls } from './apply-calls.ts'
import { applyMessage } from './apply-message.ts'
import {
  type AppliedInTurn,
  type Batch,
  type BatchFailure,
  handledOf,
  isOneCommand,
  partOf,
  traceparentsOf,
} from './batch.ts'
import { nameOf } from './parked-operations.ts'
import type { LongTransaction } from './read-model/long-transaction.ts'
import { isConstraintError, type ReadModel } from './read-model/read-model.ts'
import type { RunnerModel } from './runner-model.ts'
import type { RunnerPartitions } from './runner-partitions.ts'

/** The purpose of a call into the plugin. None is set when released dead letters are handled automatically. */
export type Work = Omit<Extract<FromRunner, { type: 'begin' }>, 'type' | 'work'>

export interface RunnerWritesInit extends Omit<Run, 'model'> {
  readonly isTracing: boolean
  readonly model: RunnerModel
  readonly partitions: RunnerPartitions
  readonly transaction: LongTransaction
  post(message: FromRunner): void
  diagnose(error: unknown): ErrorText
  begin(what: Work): () => void
  /** Called if a batch has failed for a reason that would fail any other. */
  onUnwritable(partition: number): void
  /** Called if the query's code has failed, and a retry alone may help. A violated constraint needs other events instead. */
  onEventFailed(partition: number): void
}

const isOneEntry = ({ events }: Batch): boolean => events[0]?.index === events.at(-1)?.index

export class RunnerWrites {
  readonly #init: RunnerWritesInit
  #isApplying = false
  /** Defined once the runner has closed. */
  #release: (() => void) | undefined

  constructor(init: RunnerWritesInit) {
    this.#init = init
  }

  /** Calls `release` after the batch in progress, whose outcome is not reported. With `isUrgent`, it does not wait. */
  close(release: () => void, isUrgent: boolean): void {
    this.#release = release
    if (isUrgent || !this.#isApplying) release()
  }

  /**
   * Applies the batches in one transaction. If the thread crashes, the host suspects the first of them. The next runner
   * then takes steps, which finds the entry that is really to blame.
   */
  applyTogether(run: FullRun, batches: readonly Batch[]): void {
    const { partition, throughIndex } = batches[0] as Batch
    if (run.leavesOpen === true && !this.#init.transaction.begin(run.model, partition)) return
    const end = this.#init.begin({ batch: { partition, throughIndex, isAlone: false }, ask: null })
    const { held } = run.model.parked.counts()
    const begunAt = run.budget.now()
    const applied = applyInTurn(run, batches)
    end()
    this.#settle(run.model, batches, applied, { held, begunAt })
  }

  /** Like `applyTogether`, for the function form. */
  async callTogether(run: Run & { readonly query: FunctionQuery }, batches: readonly Batch[]): Promise<void> {
    const { model } = run
    const { partition, throughIndex } = batches[0] as Batch
    const end = this.#init.begin({ batch: { partition, throughIndex, isAlone: false }, ask: null })
    this.#isApplying = true
    const begunAt = this.#init.budget.now()
    const applied = await applyCalls(run, batches)
    this.#isApplying = false
    if (this.#release !== undefined) return this.#release()
    end()
    if (this.#init.model.current === model) this.#settle(model, batches, applied, { held: 0, begunAt })
  }

  #settle(
    model: ReadModel,
    batches: readonly Batch[],
    { reached, failure, lastPartition }: AppliedInTurn,
    { held, begunAt }: { readonly held: number; readonly begunAt: number },
  ): void {
    const { parked, db } = model
    if (failure === null && !this.#init.transaction.endBatch()) return
    const byPartition = Map.groupBy(batches, batch => batch.partition)
    if (reached.size > 0) this.#reportLate()
    for (const [id, index] of reached) this.#report(byPartition.get(id) ?? [], id, index, begunAt)
    // The host blames the entry after the checkpoint that it knows.
    if (failure !== null && !this.#init.transaction.commit(failure.error)) return
    if (db.open && parked.counts().held !== held) this.reportParked()
    if (failure === null) for (const id of reached.keys()) this.#init.partitions.grow(id)
    else if (!this.#waitsForOthers(model, lastPartition, undefined, failure))
      this.failAt(lastPartition, failure)
  }

  /**
   * Reports the start of a batch. If a suspect command has several entries, each is reported as a call of its own. It
   * then has its own deadline, and a crash names it.
   */
  #begin(model: ReadModel, batch: Batch, isSuspect: boolean): { readonly run: Run; end(): void } {
    const { partition, throughIndex } = batch
    let end = this.#init.begin({ batch: { partition, throughIndex, isAlone: isOneEntry(batch) }, ask: null })
    const onEntry = (entryIndex: number): void => {
      end()
      end = this.#init.begin({ batch: { partition, throughIndex, isAlone: true, entryIndex }, ask: null })
    }
    const run = this.runOn(model)
    return { run: isSuspect && isOneCommand(batch) ? { ...run, onEntry } : run, end: () => end() }
  }

  async apply(model: ReadModel, batch: Batch, { isSuspect }: { readonly isSuspect: boolean }): Promise<void> {
    const { budget } = this.#init
    const { partition, afterIndex } = batch
    const held = model.parked.counts().held
    const { run, end } = this.#begin(model, batch, isSuspect)
    this.#isApplying = true
    const begunAt = budget.now()
    const { index, failure } = await applyBatch(run, batch)
    this.#isApplying = false
    if (this.#release !== undefined) return this.#release()
    end()
    if (index > afterIndex && this.#init.model.current === model) {
      this.#reportLate()
      this.#report([batch], partition, index, begunAt)
    }
    if (model.db.open && model.parked.counts().held !== held) this.reportParked()
    if (failure === null) this.#init.partitions.grow(partition)
    else if (!this.#waitsForOthers(model, partition, isOneCommand(batch) ? batch : undefined, failure))
      this.failAt(partition, failure)
  }

  /**
   * A row may arrive before the row that it refers to: it was sent first, or old history has a tie, or the query reads its
   * partitions in turn. In a build, that is no failure yet. `alone` is the batch if it has one command. Returns false if the failure must be reported.
   */
  #waitsForOthers(
    model: ReadModel,
    partition: number,
    alone: Batch | undefined,
    { by: _, ...failure }: BatchFailure,
  ): boolean {
    const { partitions } = this.#init
    if (model.mark === null || !model.db.open || !this.#mayDependOnOrder(failure.error)) return false
    // A deferred constraint fails only at the commit, so the entry is not known until it fails alone.
    partitions.shrink(partition)
    if (alone !== undefined)
      partitions.defer(partition, {
        timeMs: alone.events[0]?.timeMs ?? Date.parse(this.#init.time()),
        ...failure,
      })
    return true
  }

  #mayDependOnOrder(error: unknown): boolean {
    const { form, order } = this.#init.query
    return form === 'definition' && order !== 'cluster' && isConstraintError(error)
  }

  /** Call this when nothing is due. It reports an entry that no other partition has helped. */
  failStuck(): void {
    const stuck = this.#init.partitions.findStuck()
    if (stuck !== undefined) this.fail(stuck.partition, { ...stuck, by: 'handler' })
  }

  /** Parks the entry on which the handler keeps failing as a dead letter, and handles the other entries of its command. */
  async park(model: ReadModel, command: Batch, { entryIndex, ...why }: Parking): Promise<void> {
    const { partition, afterIndex } = command
    const isNamed = entryIndex !== undefined && command.commands?.has(entryIndex) === true
    // The later entries get their own transaction, because their failure must not undo the parking.
    const batch = isNamed ? partOf(command, afterIndex, entryIndex) : command
    const { throughIndex, events } = batch
    this.#init.partitions.forgetToPark(partition)
    const { run, end } = isNamed ? this.#begin(model, batch, true) : { run: this.runOn(model) }
    const failure = parkBatch(run, batch, isNamed ? { ...why, entryIndex } : why)
    end?.()
    if (failure !== null) {
      this.failAt(partition, failure)
      return
    }
    const parked = model.parked.counts()
    const handled = this.#handledOf([batch], throughIndex)
    this.#init.post({ type: 'progress', partition, index: throughIndex, ...handled, parked })
    const last = events.at(-1)
    const name = nameOf({ partition, index: throughIndex })
    const of = last === undefined ? '' : ` of ${last.aggregateType} ${last.aggregateId}`
    const others = isNamed || isOneEntry(batch) ? '' : ', with the other entries of its command,'
    this.reportParked(
      `${name}${of} is parked${others} after ${counted(why.attempts, 'attempt')}: ${locatedMessage(toError(why))}`,
    )
    if (throughIndex < command.throughIndex)
      await this.apply(model, partOf(command, throughIndex, command.throughIndex), { isSuspect: true })
  }

  #report(batches: readonly Batch[], partition: number, index: number, begunAt: number): void {
    const { isTracing, budget, transaction } = this.#init
    const traceparents = isTracing ? traceparentsOf(batches, index) : []
    const traces =
      traceparents.length === 0 ? {} : { traces: { traceparents, tookMs: budget.now() - begunAt } }
    transaction.report({ type: 'progress', partition, index, ...this.#handledOf(batches, index), ...traces })
  }

  /** It precedes the progress, by which the host decides when to compare two versions. */
  #reportLate(): void {
    const model = this.#init.model.current
    if (model?.db.open !== true) return
    const count = model.lateEntries.takeChange()
    if (count !== undefined) this.#init.post({ type: 'late-entries', count })
    if (model.rebuildReasons.isReported)
      this.#init.post({ type: 'rebuild-facts', facts: model.rebuildReasons.facts() })
  }

  #handledOf(batches: readonly Batch[], index: number): ReturnType<typeof handledOf> {
    return handledOf(batches, index, this.#init.query.definition?.filter)
  }

  runOn(model: ReadModel): Run {
    const { query, budget, parkedMax, time } = this.#init
    return { query, model, budget, parkedMax, time }
  }

  /** Always runs between batches, because a batch of the full form is synchronous. */
  handleMessage({ id, message }: Extract<ToRunner, { type: 'message' }>): void {
    const { form, definition } = this.#init.query
    const model = this.#init.model.current
    if (form === 'function' || model === undefined) {
      const error = toErrorText(new Error('its read model is not open'))
      this.#init.post({ type: 'message-done', id, isRepeated: false, error })
      return
    }
    const end = this.#init.begin({ batch: null, ask: null, isMessage: true })
    const applied = applyMessage({ definition, model }, JSON.parse(message) as QueryMessage)
    end()
    if (typeof applied === 'string') {
      this.#init.post({ type: 'message-done', id, isRepeated: applied === 'repeated', error: null })
      return
    }
    this.#init.post({ type: 'message-done', id, isRepeated: false, error: toErrorText(applied.error) })
    this.#init.model.repair(applied.error)
  }

  failAt(partition: number, failure: BatchFailure): void {
    this.fail(partition, failure)
    this.#init.model.repair(failure.error)
  }

  fail(
    partition: number,
    { by, error, entryIndex }: Omit<BatchFailure, 'by'> & { readonly by: BatchFailure['by'] | 'source' },
  ): void {
    if (by === 'handler') reportToPreload(error)
    this.#init.partitions.backOff(partition)
    if (by === 'read-model' && !(error instanceof ParkedLimitError)) this.#init.onUnwritable(partition)
    const cause = this.#mayDependOnOrder(error) ? { violatesConstraint: true as const } : {}
    if (by === 'handler' && !this.#mayDependOnOrder(error)) this.#init.onEventFailed(partition)
    const found = by === 'handler' ? toErrorText(error) : this.#init.diagnose(error)
    const isUnread = by === 'source' && (found.fault === undefined || found.fault === 'timeout')
    const text = isUnread ? { ...found, fault: 'source' as const } : found
    this.#init.post({
      type: 'failed',
      partition,
      by,
      error: text,
      ...cause,
      ...(entryIndex !== undefined && { entryIndex }),
    })
  }

  reportParked(note: string | null = null): void {
    this.#reportLate()
    const model = this.#init.model.current
    if (model?.db.open === true) this.#init.post({ type: 'parked', counts: model.parked.counts(), note })
  }
}
