// A bounded cache of the latest contiguous entries that gossip delivered, for partitions without a local replica.
import type { Entry } from '../raft/entry.ts'

/** The limits apply per partition. A reader that lags further fetches from a replica. */
const entriesMax = 1000
const bytesMax = 1024 * 1024

interface Run {
  entries: Entry[]
  bytes: number
}

export class RecentEntries {
  readonly #runs = new Map<number, Run>()

  /** Ignores known entries, and starts a new run after a gap. */
  add(partition: number, entries: readonly Entry[]): void {
    const run = this.#runs.get(partition) ?? { entries: [], bytes: 0 }
    this.#runs.set(partition, run)
    for (const entry of entries) {
      const last = run.entries.at(-1)
      if (last !== undefined && entry.index <= last.index) continue
      if (last !== undefined && entry.index !== last.index + 1) {
        run.entries = []
        run.bytes = 0
      }
      run.entries.push(entry)
      run.bytes += entry.payload.length
    }
    while (run.entries.length > entriesMax || (run.bytes > bytesMax && run.entries.length > 1)) {
      run.bytes -= run.entries.shift()?.payload.length ?? 0
    }
  }

  /** Returns the entries that directly follow `afterIndex`. Empty if the first of them is not cached. */
  after(partition: number, afterIndex: number): readonly Entry[] {
    const entries = this.#runs.get(partition)?.entries ?? []
    const first = entries[0]
    if (first === undefined || first.index > afterIndex + 1) return []
    return entries.slice(afterIndex + 1 - first.index)
  }
}
