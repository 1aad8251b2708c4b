// Isolates the function of a run while it takes a turn: it pins the clock and `Math.random`, refuses `fetch` and secure
// random values, and notices rejected promises that nobody awaits. Other code on the thread behaves as before.
import { AsyncLocalStorage } from 'node:async_hooks'
import { promiseHooks } from 'node:v8'
import type { ReplayedValues } from '../../../core/code/replaced-globals.ts'
import { replacedGlobals, setAsyncReplay } from '../../../core/code/replayed.ts'

interface Tracked {
  readonly context: RunContext
  readonly parent: Tracked | undefined
  /** The number of `await`s and `then`s on the promise. */
  continuations: number
  isSettled: boolean
}

const current = new AsyncLocalStorage<RunContext>()
const tracked = new WeakMap<Promise<unknown>, Tracked>()

export class RunContext {
  readonly values: ReplayedValues
  /** Called instead of `fetch`. */
  readonly onFetch: () => void
  /** The promises that have settled since the last `drain`. */
  readonly settled: Promise<unknown>[] = []
  readonly #rejected: { readonly promise: Tracked; readonly error: unknown }[] = []

  constructor(values: ReplayedValues, onFetch: () => void) {
    this.values = values
    this.onFetch = onFetch
  }

  /** False in the code of a step, and in that of another run. */
  get isCurrent(): boolean {
    return current.getStore() === this
  }

  run<Result>(code: () => Result): Result {
    return current.run(this, code)
  }

  /** Resolves when the function has gone as far as it can. Call it within {@link isolate}. */
  async drain(): Promise<void> {
    // Node.js runs a tick only when no promise job is left, and reports unhandled rejections only when no tick is left.
    await new Promise(resolve => queueMicrotask(() => process.nextTick(resolve)))
    for (const promise of this.settled.splice(0)) {
      const own = tracked.get(promise)
      if (own?.continuations === 0)
        promise.then(undefined, error => this.#rejected.push({ promise: own, error }))
    }
  }

  /** Returns the errors of the rejected promises that have never been awaited. */
  unhandled(): readonly unknown[] {
    return this.#rejected.flatMap(({ promise, error }) => (promise.continuations === 0 ? [error] : []))
  }
}

function init(promise: Promise<unknown>, parentPromise: Promise<unknown> | undefined): void {
  const context = current.getStore()
  if (context === undefined) return
  const parent = parentPromise && tracked.get(parentPromise)
  if (parent !== undefined) parent.continuations += 1
  tracked.set(promise, { context, parent, continuations: 0, isSettled: false })
}

function settled(promise: Promise<unknown>): void {
  const own = tracked.get(promise)
  if (own === undefined) return
  own.isSettled = true
  // V8 also names an async function as the parent of a value that it awaits. No continuation settles before its parent.
  if (own.parent?.isSettled === false) own.parent.continuations -= 1
  if (own.continuations === 0) own.context.settled.push(promise)
}

function guardFetch(): () => void {
  const original = globalThis.fetch
  const guarded: typeof fetch = (...input) => {
    const context = current.getStore()
    if (context === undefined) return original(...input)
    context.onFetch()
    // A rejection would let `catch` compensate for a call that was never made.
    return new Promise(() => {})
  }
  globalThis.fetch = guarded
  return () => {
    if (globalThis.fetch === guarded) globalThis.fetch = original
  }
}

let turns = 0
let undo: readonly (() => void)[] = []

/** Also reaches a function that continues outside of its turns, and saves the swap. Only for our own threads and processes. */
export function isolateForGood(): void {
  isolate()
}

/** Changes the thread's globals until the result is disposed of. The turns of several runs may overlap. */
export function isolate(): Disposable {
  turns += 1
  if (turns === 1) {
    setAsyncReplay(() => current.getStore()?.values)
    undo = [replacedGlobals.hold(), guardFetch(), promiseHooks.createHook({ init, settled }) as () => void]
  }
  return {
    [Symbol.dispose]() {
      turns -= 1
      if (turns === 0) for (const restore of undo) restore()
    },
  }
}
