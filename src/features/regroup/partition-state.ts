// Folds the aggregates that describe one partition: its checkpoint, marks, parked events and retention progress.
import type { StoredEvent } from '../../core/events/record.ts'
import { changeParked, parkedType, parseParkedListId } from '../../readers/dead-letters/parked-events.ts'
import { doneKey, doneType, markedType, marksKey } from '../../readers/reactions/backlogs/done-records.ts'
import type { StoredMarks } from '../../readers/reactions/backlogs/known-marks.ts'
import {
  applyChange,
  type Checkpoint,
  type CheckpointChange,
  checkpointType,
  emptyCheckpoint,
} from '../../readers/reactions/checkpoint/checkpoint-aggregate.ts'
import type { DeferredEvent } from '../../readers/reactions/concurrent/deferred-list.ts'
import { type RetentionState, retentionAggregate } from '../retention/index.ts'

export const stateTypes: readonly string[] = [checkpointType, doneType, parkedType, retentionAggregate.type]

export class PartitionState {
  readonly partition: number
  /** By the checkpoint key of the owner. */
  readonly parked = new Map<string, readonly DeferredEvent[]>()
  retention = retentionAggregate.emptyState as RetentionState
  /** The last complete part. The first one needs no initial state. */
  #whole = { part: 1, state: emptyCheckpoint() }
  #begun: { readonly part: number; readonly state: Checkpoint } | undefined
  /** By checkpoint key: the index of the entry that last changed the value. */
  readonly #changedAt = new Map<string, number>()
  /** By aggregate id. */
  readonly #marks = new Map<string, StoredMarks[number][]>()

  constructor(partition: number) {
    this.partition = partition
  }

  get checkpoint(): Checkpoint {
    return this.#whole.state
  }

  changedAt(key: string): number {
    return this.#changedAt.get(key) ?? 0
  }

  /** Returns the records that still count. */
  marksOf(reaction: string): StoredMarks {
    const after = this.checkpoint.positions[marksKey(reaction)] ?? Number.POSITIVE_INFINITY
    const records = this.#marks.get(doneKey(reaction, this.partition).id) ?? []
    return records.filter(([sequence]) => sequence > after)
  }

  /** Takes the events of {@link stateTypes} in log order. */
  take({ aggregateType, aggregateId: id, sequence, type, version, index, data: text }: StoredEvent): void {
    const data = JSON.parse(text)
    if (aggregateType === checkpointType) this.#change(Number(id.split('.')[1]), data, index)
    else if (aggregateType === parkedType) {
      const { owner } = parseParkedListId(id)
      this.parked.set(owner, changeParked(this.parked.get(owner) ?? [], data))
    } else if (aggregateType === retentionAggregate.type)
      this.retention = retentionAggregate.apply(this.retention, { type, version, data }) as RetentionState
    else if (type === markedType) {
      const records = this.#marks.getOrInsert(id, [])
      records.push([sequence, data])
    }
  }

  #change(part: number, change: CheckpointChange, index: number): void {
    for (const [key, value] of Object.entries(change.positions ?? {}))
      if (this.checkpoint.positions[key] !== value) this.#changedAt.set(key, index)
    if (part === this.#whole.part) applyChange(this.checkpoint, change)
    if (part <= this.#whole.part) return
    if (this.#begun?.part !== part) this.#begun = { part, state: emptyCheckpoint() }
    applyChange(this.#begun.state, change)
    if (this.#begun.state.isWhole) this.#whole = this.#begun
  }
}
