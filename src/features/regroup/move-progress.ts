// Translates the progress of one reader. One position cannot describe a joined partition: the lowest would repeat finished
// calls, and the highest would skip work. So the position precedes the first unfinished entry, and marks name the finished
// entries beyond it.
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { StoredConsumer } from '../../readers/consumer/consumer.ts'
import { checkpointOf } from '../../readers/consumer/consumer-start.ts'
import { doneKey, markedType, marksKey, toRecords } from '../../readers/reactions/backlogs/done-records.ts'
import type { OldEntry } from './merge-history.ts'
import type { NewLogs } from './new-logs.ts'
import type { PartitionProgress, ReaderProgress } from './reader-progress.ts'

/** Sets a value in the checkpoint of a new partition. */
export type NoteValue = (partition: number, key: string, value: number) => void

/** A new partition in which the reader has an unfinished entry. */
interface Unfinished {
  readonly position: number
  readonly marks: Map<EventFilter, [from: number, through: number][]>
  /** The filter under which the previous entry was finished. Its run can be extended. */
  previous: EventFilter | undefined
}

export class MovedProgress implements ReaderProgress {
  readonly key: string
  readonly consumer?: StoredConsumer
  readonly partitions: readonly PartitionProgress[]
  /** The number of entries of which it has finished nothing. */
  unfinishedEntries = 0
  readonly #unfinished: (Unfinished | undefined)[] = []

  constructor({ key, consumer, partitions }: ReaderProgress) {
    this.key = key
    this.partitions = partitions
    if (consumer !== undefined) this.consumer = consumer
  }

  /** Takes an entry that the reader may want, with its new position. Returns whether it is finished. */
  take(entry: OldEntry, partition: number, index: number): boolean {
    const old = this.partitions[entry.partition - 1] as PartitionProgress
    const under = old.finishedUnder(entry.index, entry.record)
    let unfinished = this.#unfinished[partition]
    if (unfinished === undefined) {
      if (under === old.filter) return true
      unfinished = { position: index - 1, marks: new Map(), previous: undefined }
      this.#unfinished[partition] = unfinished
    }
    if (under === undefined) this.unfinishedEntries += 1
    else mark(unfinished, under, index)
    unfinished.previous = under
    return under !== undefined
  }

  /** `end` returns the last index of a partition's history. */
  write(logs: NewLogs, note: NoteValue, end: (partition: number) => number): void {
    for (const partition of logs.partitions) {
      const { home, key } =
        this.consumer === undefined
          ? { home: partition, key: this.key }
          : checkpointOf(this.consumer, partition)
      const { position = end(partition), marks = [] } = this.#unfinished[partition] ?? {}
      note(home, key, position)
      for (const [filter, runs] of marks) {
        note(home, marksKey(key), 0)
        for (const data of toRecords({ filter }, runs))
          logs.write(home, doneKey(key, home), { type: markedType, data })
      }
    }
  }
}

function mark({ marks, previous }: Unfinished, filter: EventFilter, index: number): void {
  const runs = marks.get(filter) ?? []
  const last = previous === filter ? runs.at(-1) : undefined
  if (last !== undefined) last[1] = index
  else marks.set(filter, runs).get(filter)?.push([index, index])
}
