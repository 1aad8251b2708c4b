// Runs a read that may need offloaded events. It fetches them and retries the read.
import { GlynError } from '../core/errors.ts'
import { HistoryOffloaded } from '../core/history/history-offloaded.ts'
import type { LocalStore } from './store.ts'

/**
 * Each fetch gets all blocks that the read needs at that point. More fetches than this mean that other readers keep
 * evicting them.
 */
const fetchesMax = 100

type Fetching = Pick<LocalStore, 'fetch'>

/**
 * Returns synchronously if `read` does and all events are local. Fails with the errors of `read`, or with UNAVAILABLE
 * while the archive cannot be read.
 */
export function readWithFetch<Result>(
  store: Fetching,
  read: () => Result | Promise<Result>,
): Result | Promise<Result> {
  try {
    const result = read()
    return result instanceof Promise ? result.catch(error => fetchAndRead(store, read, error)) : result
  } catch (error) {
    if (!(error instanceof HistoryOffloaded) || store.fetch === undefined) throw error
    return fetchAndRead(store, read, error)
  }
}

async function fetchAndRead<Result>(
  store: Fetching,
  read: () => Result | Promise<Result>,
  first: unknown,
): Promise<Result> {
  let last = first
  for (let fetches = 0; fetches < fetchesMax; fetches += 1) {
    if (!(last instanceof HistoryOffloaded) || store.fetch === undefined) throw last
    await store.fetch(last.blocks)
    try {
      return await read()
    } catch (error) {
      last = error
    }
  }
  throw new GlynError(
    'UNAVAILABLE',
    `${(last as Error).message}; other reads keep evicting the fetched events from the cache`,
    {
      cause: last,
    },
  )
}
