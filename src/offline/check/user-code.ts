// Runs application code with a deadline, and discards what it prints, because that may be the data of events.
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { createContext, Script } from 'node:vm'
import { abandonReplay } from '../../core/code/replayed.ts'
import { abandonContext } from '../../readers/query/thread/guards/transaction-guard.ts'
import { type CheckName, finding, type ReleaseFinding, type Subject } from './finding.ts'

/** Three times what a node allows a query for one batch, because CI machines are slow. */
export const stallMsDefault = 30_000
/** The deadline starts again after this much work, and signals and progress get their turn. */
const sliceMs = 50

/** Application code did not return within the deadline. */
export class CodeStalled extends Error {}

/** Runs one check, and turns {@link CodeStalled} into its failure. */
export async function unlessStalled(
  check: CheckName,
  subject: Subject,
  run: () => Promise<readonly ReleaseFinding[]>,
): Promise<readonly ReleaseFinding[]> {
  try {
    return await run()
  } catch (error) {
    if (!(error instanceof CodeStalled)) throw error
    return [finding('failed', check, subject, error.message, 'Look for an endless loop.')]
  }
}

const insideUserCode = new AsyncLocalStorage<true>()

/** Marks work as application code, including the callbacks that it schedules. */
export const asUserCode = <Result>(work: () => Result): Result => insideUserCode.run(true, work)

/** Discards the output of application code until the returned function is called. */
export function muteUserCode(): () => void {
  const restorers = [process.stdout, process.stderr].map(stream => {
    const { write } = stream
    stream.write = (...values: unknown[]): boolean => {
      if (insideUserCode.getStore() === undefined) return Reflect.apply(write, stream, values) as boolean
      const done = values.at(-1)
      if (typeof done === 'function') queueMicrotask(() => done())
      return true
    }
    return () => {
      stream.write = write
    }
  })
  return () => {
    for (const restore of restorers) restore()
  }
}

export interface UserCode {
  /** Runs synchronous work. Throws {@link CodeStalled}. */
  run(work: () => void): void
  /** Awaits asynchronous work, and returns its error or {@link CodeStalled}, or null. Throws the reason of the signal. */
  attempt(work: () => Promise<unknown>): Promise<{ readonly error: unknown } | null>
  /**
   * Visits all items, or those up to the first for which `visit` returns false. The first page may need a long sort, and
   * does not count towards the deadline. Throws {@link CodeStalled}, which names the item, and the reason of the signal.
   */
  each<Item>(
    pages: Iterable<readonly Item[]>,
    nameOf: (item: Item) => string,
    visit: (item: Item) => boolean | undefined,
  ): Promise<void>
}

export function createUserCode({
  signal,
  stallMs,
}: {
  readonly signal: AbortSignal
  readonly stallMs: number
}): UserCode {
  // The timeout of a script is the only way to interrupt an endless loop on the same thread.
  const script = new Script('work()')
  const context = createContext({})

  function run(work: () => void, where = (): string => ''): void {
    context['work'] = work
    try {
      asUserCode(() => script.runInContext(context, { timeout: stallMs, displayErrors: false }))
    } catch (error) {
      if ((error as NodeJS.ErrnoException | null)?.code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
      abandonReplay()
      abandonContext()
      throw new CodeStalled(`does not return within ${stallMs / 1000} s${where()}`)
    }
  }

  async function attempt(work: () => Promise<unknown>): Promise<{ readonly error: unknown } | null> {
    const settled = new AbortController()
    const expire = async (): Promise<never> => {
      await sleep(stallMs, undefined, { signal: AbortSignal.any([signal, settled.signal]) })
      throw new CodeStalled(`does not return within ${stallMs / 1000} s`)
    }
    try {
      await Promise.race([asUserCode(work), expire()])
      return null
    } catch (error) {
      signal.throwIfAborted()
      return { error }
    } finally {
      settled.abort()
    }
  }

  async function each<Item>(
    pages: Iterable<readonly Item[]>,
    nameOf: (item: Item) => string,
    visit: (item: Item) => boolean | undefined,
  ): Promise<void> {
    const items = itemsOf(pages)
    try {
      let step = items.next()
      // A slice spans many pages, because each deadline costs a thread.
      const slice = (): void => {
        const untilMs = performance.now() + sliceMs
        do step = step.done === true || visit(step.value) === false ? items.return() : items.next()
        while (step.done !== true && performance.now() < untilMs)
      }
      while (step.done !== true) {
        run(slice, () => (step.done === true ? '' : ` at ${nameOf(step.value)}`))
        await turn()
        signal.throwIfAborted()
      }
    } finally {
      items.return()
    }
  }

  return { run, attempt, each }
}

/** Reads the pages outside of application code, so that the progress that they report is not discarded. */
function* itemsOf<Item>(pages: Iterable<readonly Item[]>): Generator<Item, void, undefined> {
  const iterator = pages[Symbol.iterator]()
  const read = (): IteratorResult<readonly Item[]> => insideUserCode.exit(() => iterator.next())
  try {
    for (let page = read(); page.done !== true; page = read()) yield* page.value
  } finally {
    iterator.return?.()
  }
}
