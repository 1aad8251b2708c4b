// Moves the restore markers. The last marker before an event is part of its idempotency key (`restores.ts`). After a
// failover of the database, each old partition has a number of its own, so a marker may have to be written several times.
import type { CommandRecord } from '../../core/events/record.ts'
import { restoredKey } from '../../readers/reactions/restores.ts'
import type { NewLogs } from './new-logs.ts'

/** A leader reads all markers of its partition, and searches them for each event. */
const markersMax = 2000

export class MovedRestores {
  readonly #logs: NewLogs
  /** By old partition: the markers that precede its next entry, and its last one. */
  readonly #sources = new Map<number, { readonly due: CommandRecord[]; readonly last: CommandRecord }>()
  /** By new partition: the number of its markers, and the restore number of its next entry. */
  readonly #targets = new Map<number, { readonly count: number; readonly restore: number }>()
  readonly #written = new Set<number>()

  constructor(logs: NewLogs) {
    this.#logs = logs
  }

  take(source: number, marker: CommandRecord): void {
    this.#sources.set(source, { due: [...(this.#sources.get(source)?.due ?? []), marker], last: marker })
  }

  /** Every new partition gets each restore, before the first entry that followed it. */
  writeDue(source: number): void {
    for (const marker of this.#sources.get(source)?.due.splice(0) ?? []) {
      if (this.#written.has(marker.timeMs)) continue
      this.#written.add(marker.timeMs)
      for (const partition of this.#logs.partitions) this.#write(partition, marker)
    }
  }

  end(): void {
    for (const source of this.#sources.keys()) this.writeDue(source)
  }

  /** Whether the next entry of an old partition would keep its restore number in this new one. */
  isKept(source: number, partition: number): boolean {
    return this.#sources.get(source)?.last.timeMs === this.#targets.get(partition)?.restore
  }

  /** Lets that entry keep its number, unless it has none or the partition has too many markers. */
  keep(source: number, partition: number): void {
    const last = this.#sources.get(source)?.last
    if (last !== undefined && (this.#targets.get(partition)?.count ?? 0) < markersMax)
      this.#write(partition, last)
  }

  #write(partition: number, marker: CommandRecord): void {
    const count = (this.#targets.get(partition)?.count ?? 0) + 1
    this.#targets.set(partition, { count, restore: marker.timeMs })
    const commandId = `${marker.commandId.replace(/#\d+$/, '')}#${count}`
    this.#logs.add(partition, {
      ...marker,
      aggregate: restoredKey(partition),
      commandId,
      firstSequence: count,
    })
  }
}
