// The library's way to move a custom shared store of releases up to 0.12.0.
import { parseToken } from '../../core/history/token.ts'
import type { OldSharedStore } from './encode-shared-store.ts'

/** The options of {@link backUpSharedStore}. */
export interface SharedStoreMove {
  /** The backup to write. It must not exist. */
  readonly file: string
  /** The topic of the old cluster. */
  readonly topic: string
  /** The scope with which the store was opened. */
  readonly scope: string
  /** The number of partitions with which the store was opened. */
  readonly partitions: number
  /** Receives the number of log entries that are saved, and their total. */
  readonly onProgress?: (done: number, total: number) => void
  readonly signal?: AbortSignal
}

/**
 * Saves an open shared store of glyn-node 0.12.0 or earlier as an ordinary backup, for `glyn-node restore`. Every event
 * keeps its position. Returns what it has saved. The store is only read, and the caller closes it. Throws STORE_CORRUPT if it cannot be moved, and
 * ALREADY_RUNNING if it changes meanwhile.
 */
export async function backUpSharedStore(
  store: OldSharedStore,
  { file, onProgress, signal = new AbortController().signal, ...settings }: SharedStoreMove,
): Promise<{ readonly entries: number; readonly events: number }> {
  // Every thread of a query loads the library, and needs none of this.
  const { encodeSharedStore } = await import('./encode-shared-store.ts')
  const { saveBackup } = await import('./save-backup.ts')
  const { entries, events } = await saveBackup(encodeSharedStore(store, settings, signal), file, {
    signal,
    onProgress: ({ token }, done) =>
      onProgress?.(
        done,
        [...parseToken(token).values()].reduce((sum, index) => sum + index, 0),
      ),
  })
  return { entries, events }
}
