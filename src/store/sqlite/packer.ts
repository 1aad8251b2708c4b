// Moves old entries from the rows of `log` into blocks, in the pauses of the writer: the newest events stay in rows, where they are found
// faster. Each node does this by itself; replicas of one partition may have other blocks.
import { statfsSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Database, Statement } from 'better-sqlite3'
import { InvariantError } from '../../core/assert.ts'
import { hasCode } from '../../core/errors.ts'
import { controllerPartition } from '../../core/partition-of.ts'
import { type Entry, genesisHash } from '../../raft/entry.ts'
import { blockCharactersDefault, checkBlock, encodeBlock } from '../block.ts'
import { hashEntry } from '../hash-entry.ts'
import type { BlockReader } from './block-reader.ts'
import { showBlocks } from './block-tables.ts'
import type { BlockWriter, CheckedBlock } from './block-writer.ts'
import { corrupt, type EntryRow, entriesOfRows } from './log-entries.ts'
import type { Removals } from './removals.ts'
import { rowsBetween } from './row-id.ts'
import { sqliteCodeOf } from './sqlite-errors.ts'
import { rowColumnNames } from './sqlite-schema.ts'
import { type LockWaiting, prepareTransaction, unsynced } from './write-transaction.ts'
import type { WrittenPartition } from './written-partition.ts'

/** A history that is small on every disk stays in rows. */
const newestEventsDefault = 1_000_000
/** From so many times as many on, packing does not wait for pauses. */
const backlogFactor = 2
/** It then packs so many times what is appended. */
const pace = 1.4
/** Packing needs room for a while: less than this, or a share of a small disk, is left to commands. */
const freeBytesMin = 256 * 1024 ** 2
const freeShareMin = 1 / 16
/** A partition that filled no block is looked at again when it has grown by so many entries. */
const growthMin = 32

export interface PackingOptions {
  /** Events that stay in rows, of all partitions together. */
  readonly newestEvents?: number
  /** Of the text of a block. */
  readonly charactersMin?: number
  /** Of blocks that came back from an archive. */
  readonly fetchedBytesMax?: number
}

export interface PackingFault {
  readonly partition: number
  /** The first entry that is not in the block as it is in the log. */
  readonly index: number
}

export interface Packer {
  /** Says that so many rows were appended to the history. */
  appended(rows: number): void
  /** To be called between commits: does something only where pauses are too few. */
  keepUp(isBusy: () => boolean): void
  /** To be called in a pause: at most so many blocks in one transaction, which share the pages that they change. False: there was nothing to do. */
  packOn(blocksMax: number): boolean
  /** What is known of the partition's oldest rows does not hold any more. */
  truncated(partition: number): void
}

export function createPacker(components: {
  readonly database: Database
  readonly partitions: ReadonlyMap<number, WrittenPartition>
  readonly reader: BlockReader
  readonly writer: BlockWriter
  /** What is removed goes into no block. */
  readonly removals: Removals
  readonly waiting: LockWaiting
  readonly options: PackingOptions
  /** Older releases that may still open this database cannot read blocks. */
  readonly isAllowed: () => boolean
  /** The last entry that may be packed: in the log, and committed. */
  readonly endOf: (written: WrittenPartition) => number
  /** Nothing of the partition is packed any more, and nothing was deleted. */
  readonly onFault: (fault: PackingFault) => void
}): Packer {
  const { database, partitions, reader, writer, removals, isAllowed, endOf, onFault } = components
  const { newestEvents = newestEventsDefault, charactersMin = blockCharactersDefault } = components.options
  const readRows = database.prepare<[number, number, number, number], EntryRow>(
    `select ${rowColumnNames} from log where ${rowsBetween} order by id`,
  )
  const readFirstTime = database
    .prepare<[number, number, number, number], number>(
      `select time_ms from log where ${rowsBetween} and time_ms is not null order by id limit 1`,
    )
    .pluck() as Statement<[number, number, number, number], number>
  /** When the oldest event in rows was made. */
  const oldest = new Map<number, number>()
  /** Partitions that fill no block until their log ends at this index. */
  const notBefore = new Map<number, number>()
  /** Events in blocks. */
  const packed = new Map<number, number>()
  let owedEvents = 0

  function eventsInRows(): number {
    let events = 0
    for (const [partition, { foldedEvents }] of partitions) {
      let inBlocks = packed.get(partition)
      if (inBlocks === undefined) {
        inBlocks = writer.events(partition)
        packed.set(partition, inBlocks)
      }
      events += foldedEvents - inBlocks
    }
    return events
  }

  /** The partition whose rows are the oldest. */
  function next(): number | undefined {
    let chosen: number | undefined
    let chosenMs = Number.POSITIVE_INFINITY
    for (const [partition, written] of partitions) {
      const end = endOf(written)
      if (partition === controllerPartition || end < (notBefore.get(partition) ?? 1)) continue
      let timeMs = oldest.get(partition)
      if (timeMs === undefined) {
        const after = reader.lastIndex(partition)
        try {
          timeMs = readFirstTime.get(partition, after, partition, end)
        } catch (error) {
          if (!isDamage(error)) throw error
          fail(partition, after + 1)
          continue
        }
        // Nothing but entries without events: they wait for the next one.
        if (timeMs === undefined) notBefore.set(partition, end + growthMin)
        else oldest.set(partition, timeMs)
      }
      if (timeMs === undefined || timeMs >= chosenMs) continue
      chosen = partition
      chosenMs = timeMs
    }
    return chosen
  }

  /** The next block of the partition after the entry `after`, compared with its rows. Null when they fill none. */
  function prepare(partition: number, after: number, previousHash: Uint8Array): CheckedBlock | null {
    const written = partitions.get(partition)
    if (written === undefined) return null
    const entries: Entry[] = []
    function* taken(rows: Iterable<Entry>): Generator<Entry, void, void> {
      for (const entry of removals.entriesLeft(rows)) {
        const expected = after + 1 + entries.length
        if (entry.index !== expected)
          throw corrupt(database.name, `partition ${partition}: index ${expected} is missing`)
        entries.push(entry)
        yield entry
      }
    }
    const end = endOf(written)
    try {
      const rows = readRows.iterate(partition, after, partition, end)
      const place = { location: database.name, partition }
      const block = encodeBlock(taken(entriesOfRows(rows, place)), charactersMin)
      if (block === null) {
        notBefore.set(partition, end + growthMin)
        return null
      }
      const checked = checkBlock(block, { entries, previousHash, hashEntry })
      if (checked.fault === null && block.firstIndex === after + 1) {
        const { opened } = checked
        return {
          partition,
          block,
          entries: opened.entries(previousHash, hashEntry),
          events: opened.events({ partition, afterIndex: 0, throughIndex: block.lastIndex }),
        }
      }
      fail(partition, checked.fault ?? after + 1)
    } catch (error) {
      if (!isDamage(error)) throw error
      const last = entries.at(-1)?.index ?? after
      fail(partition, hasCode(error, 'INVALID_ARGUMENT') ? last : last + 1)
    }
    return null
  }

  function fail(partition: number, index: number): void {
    notBefore.set(partition, Number.POSITIVE_INFINITY)
    onFault({ partition, index })
  }

  const replaceRows = prepareTransaction(
    database,
    (checked: readonly CheckedBlock[]) => {
      showBlocks(database)
      for (const block of checked) writer.replaceRows(block)
    },
    components.waiting,
  )

  /** Looks at one partition. Returns how many events it has packed, or what took as long; 0 when there was nothing to do. */
  function pack(blocksMax: number): number {
    const partition = next()
    if (partition === undefined) return 0
    const blocks: CheckedBlock[] = []
    let after = reader.lastIndex(partition)
    let hash = reader.hash(partition, after) ?? genesisHash
    while (blocks.length < blocksMax) {
      const block = prepare(partition, after, hash)
      if (block === null) break
      blocks.push(block)
      after = block.block.lastIndex
      hash = block.entries.at(-1)?.hash ?? hash
    }
    // Others may have enough. With a thousand partitions, commits would wait for seconds until all are looked at.
    if (blocks.length === 0) return owedMin
    try {
      unsynced(database, () => replaceRows(blocks))
    } catch (error) {
      // It was rolled back: all rows are there.
      const isRefused =
        error instanceof InvariantError || sqliteCodeOf(error)?.startsWith('SQLITE_CONSTRAINT') === true
      if (isRefused || isDamage(error)) {
        fail(partition, blocks[0]?.block.firstIndex ?? after)
        return 1
      }
      throw error
    }
    oldest.delete(partition)
    packed.delete(partition)
    // A block may have none: something was done all the same.
    return Math.max(
      1,
      blocks.reduce((sum, { events }) => sum + events.length, 0),
    )
  }

  return {
    appended(rows) {
      owedEvents += rows * pace
    },
    keepUp(isBusy) {
      if (owedEvents < owedMin) return
      if (!isAllowed() || eventsInRows() < backlogFactor * newestEvents || !hasRoom(database)) {
        owedEvents = 0
        return
      }
      while (owedEvents > 0 && (!isBusy() || owedEvents > owedMax)) {
        const done = pack(1)
        if (done === 0) owedEvents = 0
        owedEvents -= done
      }
    },
    packOn(blocksMax) {
      if (!isAllowed() || eventsInRows() <= newestEvents || !hasRoom(database)) return false
      return pack(blocksMax) > 0
    },
    truncated(partition) {
      oldest.delete(partition)
      notBefore.delete(partition)
      packed.delete(partition)
    },
  }
}

/**
 * Rows that are no entry, or cannot be read. They may have been so for years, and commands do not need them: the node works on, which it would
 * not if this ended the writer.
 */
export const isDamage = (error: unknown): boolean =>
  hasCode(error, 'STORE_CORRUPT') ||
  hasCode(error, 'INVALID_ARGUMENT') ||
  /^SQLITE_(CORRUPT|IOERR_(SHORT_)?READ)/.test(sqliteCodeOf(error) ?? '')

/** Events of about one block, and of so many that a commit waits for it. */
const owedMin = 256
const owedMax = 8 * owedMin

/** For what a node writes to be smaller or faster: the rest of a full disk is for commands. */
export function hasRoom(database: Database): boolean {
  const { bavail, blocks, bsize } = statfsSync(dirname(database.name))
  return bavail * bsize >= Math.min(freeBytesMin, blocks * bsize * freeShareMin)
}
