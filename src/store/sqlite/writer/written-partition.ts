// The writer's view of one partition: what is durable, and how much of it is folded into the log.
import { emptyHardState, type StoredPartition } from '../../check-write.ts'

export interface WrittenPartition extends StoredPartition {
  /** The last index in the log and the number of events up to it, as stored in the partition's row. */
  foldedIndex: number
  foldedEvents: number
  /** The entries after `foldedIndex`, oldest first. Each has consecutive tail ids from `firstId` on. */
  tail: TailEntry[]
}

export interface TailEntry {
  readonly index: number
  readonly firstId: number
  readonly rows: number
  readonly events: number
  readonly bytes: number
}

export const newPartition = (): WrittenPartition => ({
  hardState: emptyHardState,
  lastIndex: 0,
  foldedIndex: 0,
  foldedEvents: 0,
  tail: [],
})
