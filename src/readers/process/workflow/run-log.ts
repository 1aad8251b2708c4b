// Keeps the record of one run up to date with the log of its partition, and appends its turns.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { invariant } from '../../../core/assert.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { turnId } from '../derived-id.ts'
import type { Reacted } from '../instance-state.ts'
import { applyRow, readRun } from './replayed-turns.ts'
import { RunRecord, type StepRow } from './run-record.ts'
import type { RunScope } from './run-scope.ts'
import type { Turn } from './turns.ts'

const rowsPerRead = 1000
/** The assumed size of a turn that was not read as text. */
const turnBytesMin = 500

type Place = Pick<StepRow, 'sequence' | 'index'>

export class RunLog {
  readonly record = new RunRecord()
  /** An estimate of the memory that the record and the function's execution take. */
  bytes = 0
  readonly #scope: RunScope
  readonly #key: AggregateKey
  /** The newest step that is known to exist. */
  #latest: Place
  /** All turns so far, until the first replay has taken them. */
  #turns: Turn[] | undefined = []

  /** Unless the run `isNew`, it may have any number of steps. */
  constructor(scope: RunScope, key: AggregateKey, isNew: boolean) {
    this.#scope = scope
    this.#key = key
    this.#latest = { sequence: isNew ? 0 : Number.POSITIVE_INFINITY, index: 0 }
  }

  get isBehind(): boolean {
    return this.#latest.sequence > this.record.sequence
  }

  /** Applies the step if it is the next one, and otherwise remembers that it exists. */
  notice(row: StepRow, step: Reacted, bytes = turnBytesMin): void {
    const { sequence, index } = row
    this.#latest = {
      sequence: Math.max(sequence, this.#latest.sequence),
      index: Math.max(index, this.#latest.index),
    }
    if (sequence === this.record.sequence + 1) this.#keep(this.record.apply(row, step), bytes)
  }

  async catchUp(): Promise<void> {
    const before = this.#latest
    for await (const row of this.#read(this.record.sequence + 1))
      if (row.sequence > this.record.sequence) this.#keep(applyRow(this.record, row), row.data.length)
    // A step that was noticed meanwhile may lie beyond what was read.
    if (this.#latest === before) this.#latest = { sequence: this.record.sequence, index: before.index }
  }

  /** Returns all turns, ready for a replay. */
  async takeTurns(): Promise<readonly Turn[]> {
    const kept = this.#turns
    this.dropTurns()
    return kept ?? (await this.readTurns())
  }

  async readTurns(): Promise<readonly Turn[]> {
    return readRun(await Array.fromAsync(this.#read(1))).turns
  }

  /** Call it when the first execution begins, which needs no replay. */
  dropTurns(): void {
    this.#turns = undefined
  }

  /** Returns false if another turn has that number, or if an operator has ended the run. */
  async append(step: Reacted & { readonly turn: Turn }): Promise<boolean> {
    const { environment, partition, code } = this.#scope
    const outcome = await environment.execute(partition, {
      aggregate: this.#key,
      command: { type: 'Turn', data: step },
      commandId: turnId(code.workflow().name, this.#key.id, step.turn.number),
      metadata: this.record.metadata,
    })
    invariant(outcome.type === 'accepted', 'an instance rejects no command')
    const place = { sequence: outcome.sequence, index: outcome.position.index }
    const isStored = outcome.events.length > 0 && !outcome.replayed
    if (isStored) this.notice({ ...place, metadata: '{}' }, step)
    else
      this.#latest = { sequence: Number.POSITIVE_INFINITY, index: Math.max(place.index, this.#latest.index) }
    return isStored
  }

  #keep(turn: Turn | undefined, bytes: number): void {
    this.bytes += bytes
    if (turn !== undefined) this.#turns?.push(turn)
  }

  async *#read(fromSequence: number): AsyncGenerator<StoredEvent> {
    const { environment, partition, commitIndex } = this.#scope
    const throughIndex = Math.max(commitIndex(), this.#latest.index)
    for (let from = fromSequence; ;) {
      const range = { partition, throughIndex, fromSequence: from, limit: rowsPerRead }
      const rows = await environment.store.readAggregate(this.#key, range)
      yield* rows
      const last = rows.at(-1)
      if (last === undefined || rows.length < rowsPerRead) return
      from = last.sequence + 1
    }
  }
}
