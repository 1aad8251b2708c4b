// The recent batches of a live tail, numbered in order. The oldest ones are evicted when a limit is reached.
import type { FeedBatch } from './feed-batch.ts'

/** The number of recent batches that keep their cached representations. A later reader recomputes them. */
const withFormsMax = 20
/** The limits of the batches that are kept for lagging followers. At least one batch is always kept. */
const batchesMax = 500
const bytesMax = 8 * 1024 * 1024

export interface NewBatch {
  readonly bytes: number
  /** The names of the aggregates in the batch. Empty if no follower wanted a single aggregate. */
  readonly aggregates: ReadonlySet<string>
  /** Creates the batch without cached representations. */
  make(): FeedBatch
}

export class TailBatches {
  #kept: (NewBatch & { batch: FeedBatch })[] = []
  #bytes = 0
  #next = 0

  /** The number of the next batch. Numbers are never reused. */
  get next(): number {
    return this.#next
  }

  /** The number of the oldest batch that is kept. */
  get #first(): number {
    return this.#next - this.#kept.length
  }

  /** Returns the number of the new batch. */
  add(batch: NewBatch): number {
    const kept = this.#kept
    kept.push({ ...batch, batch: batch.make() })
    const old = kept.at(-withFormsMax)
    if (old !== undefined) old.batch = old.make()
    this.#bytes += batch.bytes
    while (kept.length > 1 && (kept.length > batchesMax || this.#bytes > bytesMax))
      this.#bytes -= kept.shift()?.bytes ?? 0
    return this.#next++
  }

  /** Discards all batches and skips one number, which it returns. A follower that asks for it finds it evicted. */
  clear(): number {
    this.#kept = []
    this.#bytes = 0
    return this.#next++
  }

  /** Returns undefined if the batch was evicted or does not exist yet. */
  get(number: number): FeedBatch | undefined {
    return this.#kept[number - this.#first]?.batch
  }

  /** Returns the number of the first batch, starting at `from`, that may have events of the aggregate. */
  findFor(aggregate: string, from: number): number | undefined {
    const first = this.#first
    // An evicted batch may have had events of this aggregate.
    if (from < first) return from
    const offset = this.#kept.findIndex(
      ({ aggregates }, at) => first + at >= from && aggregates.has(aggregate),
    )
    return offset === -1 ? undefined : first + offset
  }
}
