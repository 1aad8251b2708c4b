// Divides a sequence in the causal order into the stages of a cut. Stamps only grow, so one stage usually holds it all.
// Times can fall, and a reader that lacks the event before a fall would merge differently, so each fall ends a stage.
import { mergeKeyOf } from '../../core/history/causal-order.ts'
import type { Reach, Stage } from '../../core/history/event-order.ts'
import type { EventPage } from '../../store/event-page.ts'

export class CutStages {
  readonly #closed: Stage[] = []
  #closedReaches = 0
  /** The last index and merge key of each partition in the open stage. */
  readonly #open = new Map<number, { readonly index: number; readonly key: number }>()

  /** The number of reaches in all stages. */
  get size(): number {
    return this.#closedReaches + this.#open.size
  }

  /** Takes the next run of the merge. */
  add({ partition, events, throughIndex: index }: EventPage & { readonly partition: number }): void {
    let key = this.#open.get(partition)?.key ?? Number.NEGATIVE_INFINITY
    const falls = events.some(event => {
      const before = key
      key = mergeKeyOf(event)
      return key < before
    })
    if (falls) this.#close()
    this.#open.set(partition, { index, key })
    // A stage of one partition is read in the order of its log.
    if (falls) this.#close()
  }

  finish(): readonly Stage[] {
    this.#close()
    return this.#closed
  }

  #close(): void {
    if (this.#open.size === 0) return
    this.#closed.push([...this.#open].map(([partition, { index }]): Reach => [partition, index]))
    this.#closedReaches += this.#open.size
    this.#open.clear()
  }
}
