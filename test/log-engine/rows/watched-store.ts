// A store in memory whose calls a test can count and disturb.
import { rowsOf } from '../../../src/log-engine/rows/rows.ts'
import { sharedMemoryStore } from '../../../src/store/memory/shared-memory-store.ts'
import type { RowChange, Store } from '../../../src/store/row-store.ts'

const noDeadline = { after: () => () => {} }

export function createWatchedStore() {
  const memory = sharedMemoryStore()
  const counts = { reads: 0, rows: 0, largestRead: 0 }
  const writes: (readonly RowChange[])[] = []
  const store: Store = {
    ...memory,
    async read(range) {
      const rows = await memory.read(range)
      counts.reads += 1
      counts.rows += rows.length
      counts.largestRead = Math.max(counts.largestRead, JSON.stringify(rows).length)
      return rows
    },
    write(changes) {
      writes.push(changes)
      return memory.write(changes)
    },
  }
  const all = (prefix = '') => memory.read({ from: prefix, to: `${prefix}~`, limit: 1e9 })
  return {
    store,
    writes,
    all,
    connect: (replaced: Partial<Store> = {}) => rowsOf({ ...store, ...replaced }, noDeadline),
    /** Returns the calls that the action makes. */
    async cost(action: () => Promise<unknown>) {
      Object.assign(counts, { reads: 0, rows: 0, largestRead: 0 })
      const before = writes.length
      await action()
      return { ...counts, writes: writes.length - before }
    },
    /** Returns a function that restores the rows as they are now. */
    async backUp(): Promise<() => Promise<void>> {
      const backup = await all()
      return async () => {
        await memory.write((await all()).map(({ key }) => ({ key, value: null })))
        await memory.write(backup)
      }
    },
    /** Delivers every earlier write once more, and returns the keys of the rows that this has changed. */
    async changedByRepeats(): Promise<readonly string[]> {
      const changed: string[] = []
      for (const changes of writes) {
        const before = new Map((await all()).map(({ key, value }) => [key, value]))
        if (await memory.write(changes))
          changed.push(
            ...changes.filter(({ key, value }) => (before.get(key) ?? null) !== value).map(({ key }) => key),
          )
      }
      return changed
    },
  }
}
