// Adopts another replica's blocks, on the writer connection. They follow the last local block and replace the rows that
// they cover, so blocks still hold the start of the log and `log` the rest.
import type { Database, Statement } from 'better-sqlite3'
import { GlynError } from '../../../core/errors.ts'
import { decodeConfiguration } from '../../../raft/configuration.ts'
import { type Entry, genesisHash, isKnownHash } from '../../../raft/entry.ts'
import type { CommittedEnd } from '../../../raft/raft.ts'
import { hardStateAfter, openSentBlock } from '../../sent-blocks.ts'
import type { SentBlock } from '../../store.ts'
import type { KindsOfLog } from '../tables/event-kinds.ts'
import { rowId } from '../tables/row-id.ts'
import { prepareNoteStamps } from '../tables/row-stamps.ts'
import { type LockWaiting, prepareTransaction } from '../writer/write-transaction.ts'
import { newPartition, type WrittenPartition } from '../writer/written-partition.ts'
import type { BlockReader } from './block-reader.ts'
import { showBlocks } from './block-tables.ts'
import type { BlockWriter, CheckedBlock } from './block-writer.ts'

interface Checked extends CheckedBlock {
  /** True if the log already has all of the block's entries as rows. */
  readonly isHere: boolean
}

export type TakeBlocks = (partition: number, blocks: readonly SentBlock[]) => CommittedEnd

/**
 * The returned function throws STORE_CORRUPT without writing if the blocks do not match. After any other error, the
 * writer must not be used again.
 */
export function createTakeBlocks(components: {
  readonly database: Database
  readonly partitions: Map<number, WrittenPartition>
  readonly reader: BlockReader
  readonly writer: BlockWriter
  readonly kinds: KindsOfLog
  readonly waiting: LockWaiting
  /** Truncates the log and the tail, including committed entries. */
  readonly truncate: (partition: number, written: WrittenPartition, from: number) => void
  readonly writePartition: (partition: number, written: WrittenPartition) => void
  /** Folds until all of the partition's rows are in the log. */
  readonly foldAll: (written: WrittenPartition) => void
}): TakeBlocks {
  const { database, partitions, reader, writer, kinds } = components
  const noteStamps = prepareNoteStamps(database)
  const readHash = database
    .prepare<[number, number], Buffer | null>(`select hash from log where id = ${rowId('?', '?', '0')}`)
    .pluck() as Statement<[number, number], Buffer | null>

  const localHash = (partition: number, index: number): Uint8Array | undefined =>
    index === 0 ? genesisHash : (reader.hash(partition, index) ?? readHash.get(partition, index) ?? undefined)

  const isSame = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
    a !== undefined && b !== undefined && Buffer.compare(a, b) === 0

  /**
   * Returns whether the last entry with a known hash differs from the local one. Hashes of removed entries may be
   * unknown.
   */
  function hasDiverged(partition: number, entries: readonly Entry[]): boolean {
    for (const { index, hash } of [...entries].reverse()) {
      const here = isKnownHash(hash) ? localHash(partition, index) : undefined
      if (here !== undefined && isKnownHash(here)) return !isSame(here, hash)
    }
    return false
  }

  /** Verifies the blocks before anything changes. */
  function check(
    partition: number,
    written: WrittenPartition,
    blocks: readonly SentBlock[],
  ): readonly Checked[] {
    let after = reader.lastIndex(partition)
    let previousHash = localHash(partition, after)
    const refuse = (why: string): never => {
      throw new GlynError(
        'STORE_CORRUPT',
        `partition ${partition}: blocks of another replica cannot be used: ${why}`,
      )
    }
    return blocks.map(block => {
      if (block.firstIndex !== after + 1 || previousHash === undefined)
        return refuse(`${block.firstIndex} does not follow ${after}`)
      const { opened, entries } = openSentBlock(partition, block, previousHash)
      const known = Math.min(written.hardState.commit, block.lastIndex)
      if (hasDiverged(partition, entries.slice(0, Math.max(0, known - after))))
        return refuse(`entry ${known} differs from the entry that is committed here`)
      const isHere =
        block.lastIndex <= written.lastIndex && isSame(localHash(partition, block.lastIndex), block.hash)
      after = block.lastIndex
      previousHash = block.hash
      const events = opened.events({ partition, afterIndex: 0, throughIndex: after })
      return { partition, block, entries, events, isHere }
    })
  }

  const take = prepareTransaction(
    database,
    ({
      partition,
      written,
      blocks,
    }: {
      readonly partition: number
      readonly written: WrittenPartition
      readonly blocks: readonly Checked[]
    }) => {
      showBlocks(database)
      for (const block of blocks) {
        const last = block.entries.at(-1)
        const { firstIndex, lastIndex } = block.block
        if (block.isHere) {
          kinds.replacing(partition, { after: firstIndex - 1, through: lastIndex }, block.events)
          writer.replaceRows(block)
        } else {
          const before = reader.lastIndex(partition)
          if (written.lastIndex > before) components.truncate(partition, written, before + 1)
          writer.addBlock(block)
          noteStamps(block.events)
          kinds.added(partition, block.events)
          written.lastIndex = lastIndex
          written.foldedIndex = written.lastIndex
          written.foldedEvents = writer.events(partition)
        }
        if (last !== undefined) written.hardState = hardStateAfter(written.hardState, last)
      }
      components.writePartition(partition, written)
    },
    components.waiting,
  )

  return (partition, sent) => {
    const written = partitions.get(partition) ?? newPartition()
    components.foldAll(written)
    const blocks = check(partition, written, sent)
    partitions.set(partition, written)
    take({ partition, written, blocks })
    const { lastIndex, hardState } = written
    const fresh = blocks.filter(({ isHere }) => !isHere)
    const configurations = fresh
      .flatMap(({ entries }) => entries)
      .filter(({ kind }) => kind === 'config')
      .map(({ index, payload }) => ({ index, configuration: decodeConfiguration(payload) }))
    return { newFrom: fresh[0]?.block.firstIndex ?? lastIndex + 1, lastIndex, hardState, configurations }
  }
}
