// Compares the keys that this node has destroyed with those that a runner's read model has recorded. Both sides are
// durable, and the host sends all keys whenever a read model opens, so the result needs no storage of its own.
import { isReadablePersonal } from '../../../core/events/personal-fields.ts'
import type { DestroyedKey } from '../query.ts'
import type { FromRunner } from '../runner-messages.ts'
import type { Batch } from './batch.ts'
import type { KeyUse } from './read-model/read-keys.ts'
import type { ReadModel } from './read-model/read-model.ts'

/** The question of `forget`, about keys that this node has destroyed. */
export interface KeyQuestion {
  readonly keys: readonly string[]
  /** Records them first, because an earlier release has handled their events. */
  readonly areRead?: boolean
}

export class DestroyedKeys {
  readonly #post: (message: FromRunner) => void
  /** The keys that were destroyed while the read model was open. Events on their way here may have been decrypted with them. */
  readonly #recent = new Set<string>()

  constructor(post: (message: FromRunner) => void) {
    this.#post = post
  }

  learn(
    model: ReadModel,
    keys: readonly DestroyedKey[],
    { areRecent }: { readonly areRecent: boolean },
  ): void {
    const { readKeys, rebuildReasons } = model
    let isHeld = false
    for (const { id, isLost } of keys) {
      if (areRecent) this.#recent.add(id)
      if (!readKeys.has(id)) continue
      rebuildReasons.holdKey({ id, isLost })
      isHeld = true
    }
    if (isHeld) this.#post({ type: 'rebuild-facts', facts: rebuildReasons.facts() })
  }

  /** No transaction may be open. */
  answer(model: ReadModel, { keys, areRead }: KeyQuestion): KeyUse {
    const { readKeys, transaction } = model
    if (areRead === true) {
      for (const key of keys) readKeys.add(key)
      try {
        transaction.begin()
        transaction.commit()
      } catch (error) {
        transaction.rollback()
        throw error
      }
    }
    const erased = keys.map(id => ({ id, isLost: false }))
    this.learn(model, erased, { areRecent: true })
    return readKeys.useOf(keys)
  }

  /** Whether the batches have values that are erased by now. Handling them would undo an erasure that `forget` has confirmed. */
  areIn(batches: readonly Batch[]): boolean {
    if (this.#recent.size === 0) return false
    return batches.some(({ events }) =>
      events.some(event => isReadablePersonal(event) && this.#recent.has(event.key)),
    )
  }
}
