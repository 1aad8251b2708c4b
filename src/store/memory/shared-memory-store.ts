// A store in memory, which the nodes of one process share.
import type { Row, Store } from '../row-store.ts'

/**
 * Creates a store whose rows are lost when the process exits. Give the same object to every node of the cluster. It
 * outlives them: a node that stops does not close it.
 */
export function sharedMemoryStore(): Store {
  /** Sorted by key. Keys are ASCII, so `<` compares their bytes. */
  const rows: Row[] = []

  /** Returns the position of the first row whose key is not less. */
  function seek(key: string): number {
    let [low, high] = [0, rows.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((rows[middle] as Row).key < key) low = middle + 1
      else high = middle
    }
    return low
  }

  function get(key: string): string | null {
    const row = rows[seek(key)]
    return row?.key === key ? row.value : null
  }

  return {
    location: 'memory',
    async read({ from, to, limit }, options) {
      options?.signal?.throwIfAborted()
      const start = seek(from)
      return rows.slice(start, Math.min(seek(to), start + limit))
    },
    async write(changes, options) {
      options?.signal?.throwIfAborted()
      if (changes.some(({ key, expected }) => expected !== undefined && expected !== get(key))) return false
      for (const { key, value } of changes) {
        const at = seek(key)
        rows.splice(at, rows[at]?.key === key ? 1 : 0, ...(value === null ? [] : [{ key, value }]))
      }
      return true
    },
    async close() {},
  }
}
