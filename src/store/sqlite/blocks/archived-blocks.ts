// Tracks offloaded blocks. Their rows in `blocks` keep the hash, the terms and the events that the node itself needs,
// and all indexes stay, so only reading an old event needs the archive. Fetched blocks are cached in a table, which all
// threads share.
import type { Database, Statement } from 'better-sqlite3'
import { invariant } from '../../../core/assert.ts'
import type {
  ArchivableBlocks,
  ArchivedBlockLocation,
  BlockEnd,
  BlockText,
  FetchedBlock,
  OffloadableBlock,
} from '../../archivable.ts'
import { type Block, blockCharactersDefault } from '../../block.ts'
import { localPartOf } from '../../block-local-part.ts'
import { plainBytes } from '../tables/log-entries.ts'
import { allEvents, commandBitsDefault, hashOfDigest } from './block-tables.ts'

/** `increment` is the archive increment that holds the block's first entry. */
export const archivedBlocksTables = `
create table if not exists archived_blocks (
  block integer primary key,
  partition integer not null,
  last_idx integer not null,
  series integer not null,
  increment integer not null
) strict;

create index if not exists archived_by_place on archived_blocks (partition, last_idx);

create table if not exists fetched_blocks (
  number integer primary key autoincrement,
  block integer not null unique,
  text_bytes integer not null,
  lines_bytes integer not null,
  text blob not null
) strict;
`

/**
 * A query over all events must fail instead of silently missing offloaded ones. SQLite names the table that it cannot
 * find, so that name serves as the error message. `showBlocks` looks for the word `blocks` in the SQL comment.
 */
const eventsHere = `
drop view events;
create view events as /* blocks */ select * from
  "of all events. The oldest rest in the archive. See events_here for those on this node, or use glyn-node export";
create view events_here as ${allEvents};
`

/** Must be called in a transaction. */
function showArchived(database: Database): void {
  const shown = database.prepare("select 1 from sqlite_schema where name = 'events_here'").get()
  if (shown === undefined) database.exec(eventsHere)
}

/** The compressed size of the cache. The lower limit applies on a nearly full disk. */
const fetchedBytesMax = 256 * 1024 ** 2
const fetchedBytesMin = 32 * 1024 ** 2
/** Eviction frees more than needed, because measuring the cache is slow. */
const fetchedShareLeft = 31 / 32

export const cacheBytesOf = (hasRoom: boolean, bytesMax = fetchedBytesMax): number =>
  hasRoom ? bytesMax : Math.min(fetchedBytesMin, bytesMax)

export interface ArchivedBlocks {
  /**
   * Returns how many blocks of one partition fit its share of the cache. A merge reads all partitions side by side, and
   * larger fetches would evict each other's blocks before they are read. Half of the cache is left for uneven progress.
   */
  blocksPerPartition(cacheBytes: number): number
  /** Returns undefined if the block is not offloaded. */
  locationOf(block: number): ArchivedBlockLocation | undefined
  /** Returns the cached content of an offloaded block. */
  fetched(block: number): BlockText | undefined
  /** See `ArchivableBlocks.lastArchived`. */
  last: ArchivableBlocks['lastArchived']
  /** See `ArchivableBlocks.ends`. */
  ends(...range: Parameters<ArchivableBlocks['ends']>): readonly BlockEnd[]
  hadCommand: ArchivableBlocks['hadCommand']
}

export function readArchivedBlocks(database: Database, commandBits = commandBitsDefault): ArchivedBlocks {
  const readLocation = database.prepare<[number], ArchivedBlockLocation>(
    'select series, increment from archived_blocks where block = ?',
  )
  const readFetched = database.prepare<[number], BlockText>(
    'select text_bytes as textBytes, lines_bytes as linesBytes, text from fetched_blocks where block = ?',
  )
  const readLast = database.prepare<[number], ArchivedBlockLocation & { readonly lastIndex: number }>(
    `select last_idx as lastIndex, series, increment from archived_blocks
     where partition = ? order by last_idx desc limit 1`,
  )
  const readEnds = database.prepare<
    [number, number, number, number],
    Omit<BlockEnd, 'isArchived'> & { readonly isArchived: number }
  >(
    `select number, first_idx as firstIndex, blocks.last_idx as lastIndex, hash, block is not null as isArchived
     from blocks left join archived_blocks on block = number
     where blocks.partition = ? and blocks.last_idx > ? and blocks.last_idx <= ? order by blocks.last_idx limit ?`,
  )
  const readCommand = database.prepare<[number, number]>(
    'select 1 from block_commands where hash = ? and block = ?',
  )
  const readRoundBytes = database
    .prepare<[], number>(
      `select (select count(*) from partitions) * coalesce(avg(bytes), ${blockCharactersDefault})
       from (select length(text) as bytes from fetched_blocks order by number desc limit 64)`,
    )
    .pluck()
  return {
    blocksPerPartition: cacheBytes => Math.floor(cacheBytes / 2 / (readRoundBytes.get() as number)),
    hadCommand: (block, { payload }) =>
      readCommand.get(hashOfDigest(payload, commandBits), block) !== undefined,
    locationOf: block => readLocation.get(block),
    fetched: block => readFetched.get(block),
    last: partition => readLast.get(partition),
    ends: (partition, { afterIndex, throughIndex, limit }) =>
      readEnds
        .all(partition, afterIndex, throughIndex, limit)
        .map(end => ({ ...end, hash: plainBytes(end.hash), isArchived: end.isArchived === 1 })),
  }
}

/**
 * Also returns null for a damaged block, which must not stop the writer. The block stays unchanged, and its readers get
 * the error.
 */
function localPartIfIntact(block: Block): Block | null {
  try {
    return localPartOf(block)
  } catch {
    return null
  }
}

export interface ArchivedBlocksWriter {
  /** Must be called in a transaction. */
  offload(blocks: readonly OffloadableBlock[]): void
  /** Caches the blocks, replacing earlier copies and evicting the oldest others. Must be called in a transaction. */
  keepFetched(blocks: readonly FetchedBlock[]): void
}

export function writeArchivedBlocks(
  database: Database,
  { fetchedMax, hasRoom }: { readonly fetchedMax?: number | undefined; readonly hasRoom: () => boolean },
): ArchivedBlocksWriter {
  const readBlock = database.prepare<
    [number],
    BlockText & { readonly partition: number; readonly lastIndex: number; readonly hash: Buffer }
  >(
    'select partition, last_idx as lastIndex, hash, text_bytes as textBytes, lines_bytes as linesBytes, text from blocks where number = ?',
  )
  const shorten = database.prepare<[number, number, Uint8Array, number]>(
    'update blocks set text_bytes = ?, lines_bytes = ?, text = ? where number = ?',
  )
  const insertArchived = database.prepare<[number, number, number, number, number]>(
    'insert into archived_blocks (block, partition, last_idx, series, increment) values (?, ?, ?, ?, ?)',
  )
  const isArchived = database.prepare<[number]>('select 1 from archived_blocks where block = ?')
  const insertFetched = database.prepare<[number, number, number, Uint8Array]>(
    'insert or replace into fetched_blocks (block, text_bytes, lines_bytes, text) values (?, ?, ?, ?)',
  )
  const readBytes = database
    .prepare<[], number>('select coalesce(sum(length(text)), 0) from fetched_blocks')
    .pluck() as Statement<[], number>
  const removeOldest = database
    .prepare<[], number>(
      'delete from fetched_blocks where number = (select min(number) from fetched_blocks) returning length(text)',
    )
    .pluck() as Statement<[], number>
  /**
   * An upper bound, because other code also deletes cached blocks. It is computed lazily, so that a damaged cache page
   * cannot prevent a start.
   */
  let bytes: number | undefined

  return {
    offload(leaving) {
      for (const { number: block, hash, series, increment } of leaving) {
        const found = readBlock.get(block)
        // The block was discarded or replaced meanwhile.
        if (found === undefined || Buffer.compare(found.hash, hash) !== 0) continue
        if (isArchived.get(block) !== undefined) continue
        const rest = localPartIfIntact({ ...found, firstIndex: 0, terms: [] })
        if (rest === null) continue
        showArchived(database)
        shorten.run(rest.textBytes, rest.linesBytes, rest.text, block)
        insertArchived.run(block, found.partition, found.lastIndex, series, increment)
      }
    },
    keepFetched(blocks) {
      bytes ??= readBytes.get() ?? 0
      for (const { number: block, textBytes, linesBytes, text } of blocks) {
        if (isArchived.get(block) === undefined) continue
        insertFetched.run(block, textBytes, linesBytes, text)
        bytes += text.length
      }
      const max = cacheBytesOf(hasRoom(), fetchedMax)
      if (bytes <= max) return
      bytes = readBytes.get() ?? 0
      while (bytes > max * fetchedShareLeft) {
        const gone = removeOldest.get()
        invariant(gone !== undefined, () => `${bytes} bytes of fetched blocks, and there are none`)
        bytes -= gone
      }
    },
  }
}
