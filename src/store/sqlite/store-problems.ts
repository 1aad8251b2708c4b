// Tracks store problems for the log and for `status`, such as those that other programs cause by using a node's
// database. The writer thread detects them, but only an operator can fix them.
import type { Log } from '../../core/log.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import type { StoreProblem } from '../store.ts'
import type { PackingFault } from './blocks/packer.ts'

export type StoreTrouble =
  /** Another program holds the write lock. Repeated while it lasts. */
  | { readonly type: 'locked'; readonly forMs: number; readonly by: readonly string[] }
  | { readonly type: 'unlocked'; readonly forMs: number }
  /** A long read transaction keeps the write-ahead log (WAL) from being reused. Repeated while it grows. */
  | { readonly type: 'wal-grows'; readonly bytes: number; readonly by: readonly string[] }
  | { readonly type: 'wal-released' }
  /** A block did not match the log when it was read back. The partition is not packed until the next start. */
  | ({ readonly type: 'not-packed' } & PackingFault)
  /** The log of a replica that moved away is kept, because SQLite cannot delete damaged pages. */
  | { readonly type: 'not-deleted'; readonly partition: number }
  /** Derived tables were damaged. Commits wait from the first of these messages to the second. */
  | { readonly type: 'rebuilding' | 'rebuilt'; readonly tables: readonly string[] }

export interface StoreProblems {
  record(trouble: StoreTrouble): void
  /** Returns the current problems. */
  list(): readonly StoreProblem[]
}

export function createStoreProblems({
  path,
  log,
}: {
  readonly path: string
  readonly log: Log
}): StoreProblems {
  let lock: Extract<StoreTrouble, { type: 'locked' }> | undefined
  let wal: Extract<StoreTrouble, { type: 'wal-grows' }> | undefined
  /** A problem is logged again when its duration or size has doubled. */
  let loggedMs = 0
  let loggedBytes = 0
  /** Keyed by partition, because packing is retried after a truncation. */
  const faults = new Map<number, PackingFault>()
  const notDeleted = new Set<number>()
  let rebuilding: readonly string[] = []
  const rebuilt = new Set<string>()
  return {
    record(trouble) {
      switch (trouble.type) {
        case 'locked':
          lock = trouble
          if (trouble.forMs < 2 * loggedMs) return
          loggedMs = trouble.forMs
          log.warn(
            { store: path, forMs: Math.round(trouble.forMs), by: trouble.by },
            lockedText(path, trouble),
          )
          return
        case 'unlocked':
          lock = undefined
          loggedMs = 0
          log.info({ store: path, forMs: Math.round(trouble.forMs) }, 'the store can be written again')
          return
        case 'wal-grows':
          wal = trouble
          if (trouble.bytes < 2 * loggedBytes) return
          loggedBytes = trouble.bytes
          log.warn({ store: path, bytes: trouble.bytes, by: trouble.by }, walText(path, trouble))
          return
        case 'wal-released':
          wal = undefined
          loggedBytes = 0
          log.info(
            { store: path },
            'the write-ahead log of the store is no longer blocked by a long read transaction',
          )
          return
        case 'not-packed':
          faults.set(trouble.partition, trouble)
          log.error({ store: path, ...trouble }, faultText(path, trouble))
          return
        case 'rebuilding':
          rebuilding = trouble.tables
          log.error({ store: path, tables: rebuilding }, rebuildingText(path, rebuilding))
          return
        case 'rebuilt':
          rebuilding = []
          for (const table of trouble.tables) rebuilt.add(table)
          log.warn({ store: path, tables: trouble.tables }, rebuiltText(path, trouble.tables))
          return
        case 'not-deleted':
          notDeleted.add(trouble.partition)
          log.error({ store: path, partition: trouble.partition }, notDeletedText(path, trouble.partition))
      }
    },
    list: () => [
      ...(lock === undefined ? [] : [{ text: lockedText(path, lock), stopsWrites: true }]),
      ...[...faults.values()].map(fault => ({ text: faultText(path, fault), stopsWrites: false })),
      ...[...notDeleted].map(partition => ({ text: notDeletedText(path, partition), stopsWrites: false })),
      ...(rebuilding.length === 0 ? [] : [{ text: rebuildingText(path, rebuilding), stopsWrites: true }]),
      ...(rebuilt.size === 0 ? [] : [{ text: rebuiltText(path, [...rebuilt]), stopsWrites: false }]),
      ...(wal === undefined ? [] : [{ text: walText(path, wal), stopsWrites: false }]),
    ],
  }
}

const whoOf = (by: readonly string[], otherwise: string): string =>
  by.length === 0 ? otherwise : by.join(', ')

const lockedText = (
  path: string,
  { forMs, by }: { readonly forMs: number; readonly by: readonly string[] },
): string =>
  `${whoOf(by, 'an unidentified program')} has kept ${path} locked for ${Math.round(forMs / 1000)} s: this node acknowledges nothing until the lock is released. Stop that program or end its transaction, and give it a copy: sqlite3 ${quoted(path)} "vacuum into 'copy.db'"`

const walText = (
  path: string,
  { bytes, by }: { readonly bytes: number; readonly by: readonly string[] },
): string =>
  `${path}-wal has grown to ${Math.round(bytes / 1024 ** 2)} MiB, because ${whoOf(by, 'an unidentified program')} reads the database in one long transaction. End the transaction before the disk is full; the file then shrinks automatically`

const faultText = (path: string, { partition, index }: PackingFault): string =>
  `${path}: compression of partition ${partition} has stopped: entry ${index} does not match its ` +
  'hash, or could not be read back from its block. Nothing was deleted. Run `glyn-node doctor ' +
  '--deep` to check whether the entry itself is damaged'

const notDeletedText = (path: string, partition: number): string =>
  `${path}: the log of partition ${partition}, whose replica moved away, cannot be deleted: the file ` +
  'is damaged there. Nothing is lost, but the disk space is not freed. To fix this, remove the node, ' +
  'and let it join again with an empty data directory'

const rebuildingText = (path: string, tables: readonly string[]): string =>
  `${path}: damage was found in ${tables.join(', ')}, which this node is rebuilding. It acknowledges nothing until that is done`

const rebuiltText = (path: string, tables: readonly string[]): string =>
  `${path}: damage was found in ${tables.join(', ')}, which this node has rebuilt. No event was lost. Check the disk. Then stop the node, ` +
  `run sqlite3 ${quoted(path)} vacuum to remove the abandoned pages, and check the rest of the file with \`glyn-node doctor --deep\``
