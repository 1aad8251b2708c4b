// Decides whether one of the node's own rebuilds would lose the rows of events that have left the history.
//
// Each read model records the deletions and the erased events that it has only passed. If the new one has passed more of
// them, the serving one may have handled their events. Its query may have kept the amounts or deleted everything, and only a
// comparison with a replay shows which.
import { messageOf } from '../../../core/errors.ts'
import type { Positions } from '../../../core/history/position.ts'
import { handlesDeletions } from '../query-declaration.ts'
import type { QuerySupervisor } from './query-supervisor.ts'

export interface LossCheckInit {
  readonly serving: QuerySupervisor
  readonly next: QuerySupervisor
  /** See `needsLostEvents` of the verifier. */
  compare(): Promise<boolean>
  onCompared(): void
}

export class LossCheck {
  readonly #init: LossCheckInit
  /** The events of a deleted aggregate vanish before the build reaches its `glyn.Removed`, which lies within these heads. */
  readonly #heads: Positions
  /** The comparison that was started last, and the number of losses in the history that it covers. */
  #comparison: { readonly covers: number; isRunning: boolean; loss?: string } | undefined

  /** Create it when the build has nearly caught up. */
  constructor(init: LossCheckInit) {
    this.#init = init
    this.#heads = new Map(this.#mayKeepDeleted() ? init.next.replaySource()?.source.heads() : [])
  }

  /** Whether `loss` is known. Starts the comparison if it takes one. */
  isDecided(): boolean {
    const { next } = this.#init
    const reached = next.positions()
    if (this.#heads.entries().some(([partition, index]) => (reached.get(partition) ?? 0) < index))
      return false
    if (this.#comparison?.isRunning === true) return false
    const doubt = this.#findDoubt()
    if (doubt === undefined || this.#comparison?.loss !== undefined) return true
    void this.#compare(doubt)
    return false
  }

  /** Completes a sentence that ends with "because". Undefined if the rebuild loses nothing. */
  loss(): string | undefined {
    return this.#comparison?.loss ?? this.#findDoubt()
  }

  async #compare(doubt: string): Promise<void> {
    const covers = this.#countLosses()
    this.#comparison = { covers, isRunning: true }
    const loss = await this.#init.compare().then(
      isNeeded => (isNeeded ? doubt : undefined),
      error => `${doubt}, and they could not be compared with a replay (${messageOf(error)})`,
    )
    this.#comparison = { covers, isRunning: false, ...(loss !== undefined && { loss }) }
    this.#init.onCompared()
  }

  #findDoubt(): string | undefined {
    const { serving, next } = this.#init
    const [before, after] = [serving.reports.rebuildFacts, next.reports.rebuildFacts]
    if (this.#comparison?.covers === this.#countLosses()) return undefined
    if (before === undefined || after === undefined) return 'what it was made from is not known'
    if (after.inputs.erased > before.inputs.erased)
      return 'its rows may be the only copy of events that were erased'
    const hasNewDeletions =
      (after.missedDeletions ?? Number.POSITIVE_INFINITY) > (before.missedDeletions ?? 0)
    return hasNewDeletions && this.#mayKeepDeleted()
      ? 'its rows may be the only copy of events that were deleted'
      : undefined
  }

  #countLosses(): number {
    const { inputs, missedDeletions = 0 } = this.#init.next.reports.rebuildFacts ?? {}
    return (inputs?.erased ?? 0) + missedDeletions
  }

  /** Any other query has asked to lose the rows of a deleted aggregate. */
  #mayKeepDeleted(): boolean {
    const { declaration } = this.#init.serving.identity
    return declaration !== null && handlesDeletions(declaration) && declaration.needsEnded !== false
  }
}
