// The SQLite store without threads: after each write, all that may be packed is in blocks before anybody reads.

import { inflateSync } from 'node:zlib'
import type { Database } from 'better-sqlite3'
import { GlynError } from '../../src/core/errors.ts'
import { HistoryOffloaded } from '../../src/core/history/history-offloaded.ts'
import { oldestLevel } from '../../src/core/level.ts'
import type { ArchivableBlocks, BlockText } from '../../src/store/archivable.ts'
import { levelSetting } from '../../src/store/check-write.ts'
import { openReadConnection } from '../../src/store/sqlite/reader/sqlite-connection.ts'
import { createSqliteReader } from '../../src/store/sqlite/reader/sqlite-reader.ts'
import { toStoreError } from '../../src/store/sqlite/sqlite-errors.ts'
import {
  openSqliteWriter,
  type SqliteWriter,
  type SqliteWriterOptions,
} from '../../src/store/sqlite/writer/sqlite-writer.ts'
import type { LocalStore } from '../../src/store/store.ts'

/** What the cluster of this database has reached lets it have blocks. */
export function allowBlocks(writer: SqliteWriter): void {
  writer.commit({ writes: [], snapshots: [], settings: [[levelSetting, String(oldestLevel)]] })
}

/** The function of `sqlite3` that the view `events` needs. */
export function unpackFor(connection: Database): void {
  connection.function('sqlar_uncompress', (text, bytes) => {
    const unpacked = inflateSync(text as Buffer)
    if (unpacked.length !== Number(bytes)) throw new Error(`${unpacked.length} bytes, not ${bytes}`)
    return unpacked
  })
}

export function packAll(writer: SqliteWriter): void {
  while (writer.foldStep(1) || writer.eraseStep() || writer.packStep());
}

/** `commandBits`: of the hashes that lead to commands; with few, most are those of others, too. */
export function openPackedStore(
  path: string,
  options: Pick<SqliteWriterOptions, 'packing' | 'commandBits' | 'packsAll'> & {
    /** What is written stays in the tail. */
    readonly isBusy?: boolean
    /** After each write, what is in blocks rests elsewhere only, and whoever reads it has it fetched. */
    readonly leaves?: boolean
  },
): LocalStore & { readonly archivable: ArchivableBlocks } {
  const writer = openSqliteWriter(path, options)
  allowBlocks(writer)
  const connection = openReadConnection(path)
  const reader = createSqliteReader(connection, path, options)
  let failure: Error | null = null
  let isClosed = false
  let commits = 0
  let fetching: Parameters<ArchivableBlocks['fetchWith']>[0] | undefined
  const archivable: ArchivableBlocks = {
    ends: reader.archived.ends,
    entriesLeft: reader.entriesLeft,
    hadCommand: reader.archived.hadCommand,
    lastArchived: reader.archived.last,
    offload: async blocks => writer.offloadBlocks(blocks),
    keep: async blocks => writer.keepFetched(blocks),
    fetchWith(fetch) {
      fetching = fetch
    },
  }

  const texts = new Map<number, BlockText>()
  function leaveAll(): void {
    const rows = connection
      .prepare<[], BlockText & { readonly number: number; readonly hash: Buffer }>(
        `select number, hash, text_bytes as textBytes, lines_bytes as linesBytes, text from blocks
         where number not in (select block from archived_blocks)`,
      )
      .all()
    for (const { number, ...text } of rows) texts.set(number, text)
    writer.offloadBlocks(rows.map(({ number, hash }) => ({ number, hash, series: 1, increment: 1 })))
  }
  /** At once, where others wait. */
  function whole<Result>(read: () => Result): Result {
    for (;;) {
      try {
        return read()
      } catch (error) {
        if (options.leaves !== true || !(error instanceof HistoryOffloaded)) throw error
        writer.keepFetched(
          error.blocks.flatMap(({ number }) => {
            const text = texts.get(number)
            return text === undefined ? [] : [{ number, ...text }]
          }),
        )
      }
    }
  }

  return {
    ...reader,
    log(partition) {
      const log = reader.log(partition)
      return {
        entries: (from, to, bytesMax) => whole(() => log.entries(from, to, bytesMax)),
        term: index => log.term(index),
        hash: index => whole(() => log.hash(index)),
      }
    },
    readBlocks: (partition, range) => whole(() => reader.readBlocks(partition, range)),
    readAggregate: (aggregate, range) => whole(() => reader.readAggregate(aggregate, range)),
    readCommand: (aggregate, command) => whole(() => reader.readCommand(aggregate, command)),
    readPartition: (partition, range) => whole(() => reader.readPartition(partition, range)),
    aggregates: filter => whole(() => reader.aggregates(filter)),
    archivable,
    fetch: async blocks => await fetching?.(blocks),
    storageId: writer.storageId,
    location: path,
    async write(batch) {
      if (failure !== null) throw failure
      if (isClosed) throw new GlynError('SHUTTING_DOWN', 'it is closed')
      try {
        const { partitions: writes, snapshots, settings } = batch
        writer.commit({ writes, snapshots, settings: Object.entries(settings) })
        commits += 1
        if (options.isBusy !== true) packAll(writer)
        if (options.leaves === true) leaveAll()
      } catch (error) {
        failure = toStoreError(error, path)
        throw failure
      }
    },
    async removeEvents(partition, removals) {
      // What cannot be read stays counted.
      const all = { partition, fromSequence: 1, throughIndex: Number.MAX_SAFE_INTEGER, limit: 1e6 }
      if (options.leaves === true)
        for (const { aggregate } of removals) whole(() => reader.readAggregate(aggregate, all))
      writer.removeEvents(partition, removals)
      if (options.isBusy !== true) packAll(writer)
    },
    takeBlocks: async (partition, blocks) => writer.takeBlocks(partition, blocks),
    takeEntries: async (partition, sent) => writer.takeEntries(partition, sent),
    settings: () => new Map([...reader.settings()].filter(([name]) => name !== levelSetting)),
    statistics: () => ({ ...reader.statistics(), commits }),
    problems: () => [],
    async close() {
      if (isClosed) return
      isClosed = true
      connection.close()
      writer.close()
    },
  }
}
