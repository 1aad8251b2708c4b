// Copies a large list only if the code uses its items. `{ ...state, title }` merely passes the list on.
import { copyState } from './own-state.ts'

/** Every trap through which code can reach or change an item. Reading `length` does neither. */
const traps = ['getOwnPropertyDescriptor', 'defineProperty', 'deleteProperty', 'preventExtensions'] as const

export class LentList {
  readonly proxy: object
  /** Tells the loan to copy this list at once in later calls, because a list is slow to search through a proxy. */
  readonly noteUse: () => void
  readonly #source: readonly unknown[]
  /** Has the source's items until the first use, so that `console.log` shows them. */
  readonly #target: unknown[]
  #isUsed = false

  constructor(source: readonly unknown[], noteUse: () => void) {
    this.noteUse = noteUse
    this.#source = source
    this.#target = source.slice()
    const handler: ProxyHandler<unknown[]> = {
      get: (target, key) => (key === 'length' ? target.length : Reflect.get(this.#use(), key)),
    }
    for (const trap of traps)
      handler[trap] = (...parameters: unknown[]) => {
        this.#use()
        return Reflect.apply(Reflect[trap], undefined, parameters)
      }
    this.proxy = new Proxy(this.#target, handler)
  }

  /** Returns the list with the code's changes. */
  end(takeBack: (value: unknown) => unknown): unknown {
    return this.#isUsed ? takeBack(this.#target) : this.#source
  }

  #use(): unknown[] {
    if (!this.#isUsed) {
      this.#isUsed = true
      this.noteUse()
      Object.assign(this.#target, copyState(this.#source, true))
    }
    return this.#target
  }
}
