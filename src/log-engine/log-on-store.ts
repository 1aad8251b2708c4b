// Lets a custom store commit the log.
import type { Clock } from '../core/clock.ts'
import type { Store } from '../store/row-store.ts'
import type { LogStoreChoice } from './log-choice.ts'
import { createRowLogStore } from './rows/row-log-store.ts'
import { type Rows, rowsOf } from './rows/rows.ts'

/** Closing these rows leaves the store open, because the log, the keys and a second attempt to start may share it. */
export const borrowRows = (store: Store, clock: Clock): Rows =>
  rowsOf(
    {
      location: store.location,
      read: (range, options) => store.read(range, options),
      write: (changes, options) => store.write(changes, options),
      async close() {},
    },
    clock,
  )

/** The caller closes the store, with {@link closeStores}. */
export const logOnStore = (store: Store): LogStoreChoice => ({
  kind: 'log',
  open: async ({ clock }) => createRowLogStore(borrowRows(store, clock)),
})

/** Returns each custom store once. */
export const customStoresOf = (...stores: readonly (Store | string | undefined)[]): readonly Store[] =>
  [...new Set(stores)].filter(store => typeof store === 'object')

export async function closeStores(stores: readonly Store[], clock: Clock): Promise<void> {
  await Promise.all(stores.map(store => rowsOf(store, clock).close()))
}
