// A rejection that waits behind a parked event is delivered by sending its command again, with the restore number of its step.
// Under another number, the target would disown its stored outcome, and the instance would never learn of the rejection.

import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { CommandRecord } from '../../core/events/record.ts'
import { readableWithoutKey } from '../../core/events/sealed-data.ts'
import { processOf, type Reacted, reactedType } from '../../readers/process/process-aggregate.ts'

/** Tracks the queued rejections whose steps get another restore number. */
export class QueuedRejections {
  /** By instance: the step that queued the last one. */
  readonly #last = new Map<string, { readonly process: string; readonly step: number }>()

  /** The original names of the processes in which such a rejection still waits. */
  get processes(): readonly string[] {
    return [...this.#last.values()].map(({ process }) => process)
  }

  take({ aggregate, events, firstSequence }: CommandRecord, keepsRestore: boolean): void {
    const process = keepsRestore && this.#last.size === 0 ? undefined : processOf(aggregate.type)
    if (process === undefined) return
    const name = aggregateName(aggregate)
    for (const [offset, { type, data }] of events.entries()) {
      if (type !== reactedType) continue
      const { waits, next } = JSON.parse(readableWithoutKey(data)) as Reacted
      if (waits?.type === 'rejection' && !keepsRestore)
        this.#last.set(name, { process, step: firstSequence + offset })
      else if (next === null || (next?.step ?? 0) > (this.#last.get(name)?.step ?? 0)) this.#last.delete(name)
    }
  }
}
