// Follows the checkpoints of handlers and process managers while the log is read.
import type { StoredEvent } from '../../core/events/record.ts'
import type { CheckpointChange } from '../../readers/reactions/checkpoint/checkpoint-aggregate.ts'
import type { CheckpointPositions } from '../../readers/reactions/checkpoint/checkpoint-keys.ts'
import { ownersOf, processKeys } from '../../readers/reactions/names.ts'
import { type ProcessStart, processStartsIn } from '../../readers/reactions/partition/first-seen.ts'

export class CheckpointFold {
  /** The last part that has begun in each partition. */
  readonly #parts = new Map<
    number,
    { readonly id: string; positions: CheckpointPositions; isWhole: boolean }
  >()
  readonly #positions = new Map<number, CheckpointPositions>()
  #starts: ReadonlyMap<string, ProcessStart> | undefined

  /** Takes the checkpoint events of each partition in log order. */
  add({ partition, aggregateId, data }: StoredEvent): void {
    const { positions, whole } = JSON.parse(data) as CheckpointChange
    let part = this.#parts.get(partition)
    if (part?.id !== aggregateId) {
      part = { id: aggregateId, positions: {}, isWhole: aggregateId.endsWith('.1') }
      this.#parts.set(partition, part)
    }
    part.positions = { ...part.positions, ...positions }
    part.isWhole ||= whole === true
    // Until the initial entries of a part are complete, the previous part is authoritative.
    if (part.isWhole) this.#positions.set(partition, part.positions)
  }

  /** The handlers and process managers that have a checkpoint, such as `handler mail`. */
  owners(): ReadonlySet<string> {
    return new Set([...this.#positions.values()].flatMap(ownersOf))
  }

  /** Call it after the last `add`. Returns undefined for a process manager that is new, or has run only on release 0.12.0. */
  startOf(process: string): ProcessStart | undefined {
    this.#starts ??= new Map(this.#positions.values().flatMap(processStartsIn))
    return this.#starts.get(process)
  }

  /** Returns, by partition, the index up to which the process manager has sent its commands. */
  sentThrough(process: string): ReadonlyMap<number, number> {
    const key = processKeys(process).out
    return new Map([...this.#positions].map(([partition, positions]) => [partition, positions[key] ?? 0]))
  }
}
