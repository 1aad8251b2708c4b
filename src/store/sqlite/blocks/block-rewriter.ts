// Reclaims the space of removed events by rewriting blocks while the writer is idle, one block per transaction. The
// `removed` entries keep the hash chain intact (see `removed-entry.ts`). Offloaded blocks have no space to reclaim. For
// rows, the packer does the same when it turns them into a block.
import type { Database } from 'better-sqlite3'
import { InvariantError } from '../../../core/assert.ts'
import { GlynError } from '../../../core/errors.ts'
import { toStoredEvents } from '../../../core/events/record.ts'
import { genesisHash } from '../../../raft/entry.ts'
import { checkBlock, encodeBlock } from '../../block.ts'
import { hashEntry } from '../../hash-entry.ts'
import { decodeRecord } from '../../record-codec.ts'
import { sqliteCodeOf } from '../sqlite-errors.ts'
import type { Removals } from '../tables/removals.ts'
import { type LockWaiting, prepareTransaction, unsynced } from '../writer/write-transaction.ts'
import type { BlockReader } from './block-reader.ts'
import type { BlockWriter } from './block-writer.ts'
import { hasRoom, isDamage } from './packer.ts'

interface BlockRange {
  readonly number: number
  readonly partition: number | null
  readonly firstIndex: number
  readonly lastIndex: number
}

/** Returns a function that rewrites the next block, or returns false if it can rewrite none. */
export function createBlockRewriter(components: {
  readonly database: Database
  readonly reader: BlockReader
  readonly writer: BlockWriter
  readonly removals: Removals
  readonly waiting: LockWaiting
  /** False while older releases, which cannot read `removed` entries, may still open this database or receive them. */
  readonly isAllowed: () => boolean
}): () => boolean {
  const { database, reader, writer, removals, isAllowed } = components
  const readNext = database.prepare<[], BlockRange>(
    `select block as number, partition, first_idx as firstIndex, last_idx as lastIndex
     from block_rewrites indexed by block_rewrites_due left join blocks on number = block
     where is_due = 1 order by block limit 1`,
  )
  const removeNote = database.prepare<[number]>('delete from block_rewrites where block = ?')
  const isArchived = database.prepare<[number]>('select 1 from archived_blocks where block = ?')
  const markStuck = database.prepare<[number]>('update block_rewrites set is_due = 2 where block = ?')
  const giveUp = prepareTransaction(
    database,
    (number: number) => void markStuck.run(number),
    components.waiting,
  )

  const rewrite = prepareTransaction(
    database,
    ({ number, partition, firstIndex, lastIndex }: BlockRange) => {
      if (partition === null) {
        removeNote.run(number)
        return
      }
      const before = [...reader.entries(partition, { from: firstIndex, to: lastIndex })]
      const entries = [...removals.entriesLeft(before)]
      const previousHash = firstIndex === 1 ? genesisHash : reader.hash(partition, firstIndex - 1)
      const block = encodeBlock(entries, Number.POSITIVE_INFINITY)
      const range = { partition, afterIndex: 0, throughIndex: lastIndex }
      const checked =
        block === null || previousHash === undefined
          ? null
          : checkBlock(block, { entries, previousHash, hashEntry })
      if (block === null || checked === null || checked.fault !== null || previousHash === undefined) {
        const text = `partition ${partition}: the entries ${firstIndex} to ${lastIndex} cannot be written without removed events`
        throw new GlynError('STORE_CORRUPT', text)
      }
      const { opened } = checked
      const rewritten = {
        partition,
        block,
        entries: opened.entries(previousHash, hashEntry),
        events: opened.events(range),
      }
      const eventsBefore = before.flatMap(({ kind, index, payload }) =>
        kind === 'command' ? toStoredEvents(decodeRecord(payload), { partition, index }) : [],
      )
      writer.rewrite(number, rewritten, eventsBefore)
    },
    components.waiting,
  )

  return () => {
    const next = readNext.get()
    if (next === undefined || !isAllowed() || !hasRoom(database)) return false
    if (isArchived.get(next.number) !== undefined) {
      unsynced(database, () => giveUp(next.number))
      return true
    }
    try {
      unsynced(database, () => rewrite(next))
    } catch (error) {
      const isOfDatabase = sqliteCodeOf(error) !== null || error instanceof InvariantError
      if (isOfDatabase && !isDamage(error)) throw error
      // The block is damaged or not local. It stays unchanged, and reads still filter out the removed events.
      unsynced(database, () => giveUp(next.number))
    }
    return true
  }
}
