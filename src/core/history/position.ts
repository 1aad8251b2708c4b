// Positions in the logs of partitions.

/** A position in the log of one partition. Indexes start at 1. */
export interface Position {
  /** @count */
  readonly partition: number
  /** @count */
  readonly index: number
}

/** A reader's progress: the last index that it has seen in each partition. A missing partition is at 0. */
export type Positions = ReadonlyMap<number, number>
