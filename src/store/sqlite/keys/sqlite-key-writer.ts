// Writes and overwrites keys. After a crash at any step, the next start can finish the work.
import { closeSync, fdatasyncSync, fstatSync, openSync, readSync, writeSync } from 'node:fs'
import type Database from 'better-sqlite3'
import { GlynError } from '../../../core/errors.ts'
import { type KnownKeys, type SubjectKey, subjectsToForget } from '../../key-store.ts'
import { openDatabase } from '../../open-database.ts'
import { keyBytes } from '../../sealing-key.ts'
import { syncDirectory } from '../../sync-directory.ts'
import { syncCommits } from '../reader/sqlite-connection.ts'
import { keyApplicationId, keyBytesPath, keyDatabasePath, keyFormat, keySchema } from './key-files.ts'

/** The changes of one batch, for updating fingerprints and counts. */
export interface KeyChanges {
  readonly added: readonly { readonly id: string; readonly isDestroyed: boolean }[]
  /** The keys that were live before this batch. */
  readonly destroyed: readonly SubjectKey[]
  readonly forgotten: readonly string[]
}

/** The number of slots per read. */
const blockSlots = 4096

export const noKeyChanges: KeyChanges = { added: [], destroyed: [], forgotten: [] }

export interface SqliteKeyWriter {
  /** When it returns, the keys are durable and destroyed ones are overwritten. Throws SQLite and file system errors. */
  join(known: readonly KnownKeys[]): KeyChanges
  markRecorded(ids: readonly string[]): void
  close(): void
}

/** Creates missing files and finishes work that a crash interrupted. Throws STORE_FORMAT. */
export function openSqliteKeyWriter(directory: string): SqliteKeyWriter {
  const path = keyDatabasePath(directory)
  const database = openDatabase(path)
  const file = openSync(keyBytesPath(directory), 'a+', 0o600)
  // Reopen the file, because positioned writes are ignored in append mode.
  closeSync(file)
  const bytes = openSync(keyBytesPath(directory), 'r+')
  syncDirectory(directory)
  database.pragma('journal_mode = wal')
  syncCommits(database)
  checkFormat(database, path)

  const isKnown = database.prepare<[string]>('select 1 from keys where id = ?').pluck()
  const isForgotten = database.prepare<[string]>('select 1 from forgotten where subject = ?').pluck()
  const insertForgotten = database.prepare<[string]>('insert into forgotten (subject) values (?)')
  const insertKey = database.prepare(
    'insert into keys (id, subject, aggregate_type, aggregate_id, slot, destroyed, told) values (?, ?, ?, ?, ?, ?, 0)',
  )
  const liveOf = database.prepare<[string], KeyRow>(
    'select id, subject, aggregate_type as type, aggregate_id as aggregateId from keys where subject = ? and destroyed = 0',
  )
  const liveWithId = database.prepare<[string], KeyRow>(
    'select id, subject, aggregate_type as type, aggregate_id as aggregateId from keys where id = ? and destroyed = 0',
  )
  const destroy = database.prepare<[subject: string, id: string]>(
    'update keys set destroyed = 1, subject = ? where id = ?',
  )
  const toWipe = database.prepare<[], { readonly id: string; readonly slot: number }>(
    'select id, slot from keys where destroyed = 1 and slot is not null',
  )
  const usedFrom = database
    .prepare<[number], number>('select slot from keys where slot is not null and slot >= ?')
    .pluck()
  const forgetSlot = database.prepare<[string]>('update keys set slot = null where id = ?')
  const setRecorded = database.prepare<[string]>('update keys set told = 1 where id = ?')

  /**
   * Changes that are committed but unreported, because overwriting failed. The next call overwrites and reports them.
   */
  let unreported = noKeyChanges

  const slotsOfFile = (): number => Math.ceil(fstatSync(bytes).size / keyBytes)

  /** The bytes are written before the rows, so that no row refers to a missing key. */
  function writeBytes(keys: readonly Uint8Array[]): number {
    const firstSlot = slotsOfFile()
    if (keys.length === 0) return firstSlot
    writeAll(bytes, Buffer.concat(keys), firstSlot * keyBytes)
    fdatasyncSync(bytes)
    return firstSlot
  }

  /**
   * Overwrites slots that no row refers to, left by a crash or a failed transaction. They would outlive their key's
   * destruction. Throws STORE_CORRUPT if rows point beyond the file.
   */
  function wipeUnused(fromSlot: number): void {
    const { size } = fstatSync(bytes)
    const slots = slotsOfFile()
    // A bit for each slot: a Set holds at most 2^24 numbers, and takes hundreds of times the memory.
    const used = new Uint8Array(Math.ceil(Math.max(0, slots - fromSlot) / 8))
    const isUsed = (slot: number): boolean =>
      ((used[(slot - fromSlot) >>> 3] ?? 0) & (1 << ((slot - fromSlot) & 7))) !== 0
    for (const slot of usedFrom.iterate(fromSlot)) {
      if ((slot + 1) * keyBytes > size) throw bytesMissing(directory)
      const offset = slot - fromSlot
      used[offset >>> 3] = (used[offset >>> 3] ?? 0) | (1 << (offset & 7))
    }
    const zeros = Buffer.alloc(keyBytes)
    const block = Buffer.alloc(blockSlots * keyBytes)
    let hasWiped = false
    for (let first = fromSlot; first < slots; first += blockSlots) {
      block.fill(0)
      readSync(bytes, block, 0, block.length, first * keyBytes)
      for (let slot = first; slot < Math.min(slots, first + blockSlots); slot += 1) {
        if (isUsed(slot)) continue
        const start = (slot - first) * keyBytes
        if (block.compare(zeros, 0, keyBytes, start, start + keyBytes) === 0) continue
        writeAll(bytes, zeros, slot * keyBytes)
        hasWiped = true
      }
    }
    if (hasWiped) fdatasyncSync(bytes)
  }

  /** Rows are marked `destroyed` before this runs, so that the next start can finish overwriting after a crash. */
  function wipe(): void {
    const rows = toWipe.all()
    if (rows.length === 0) return
    const zeros = new Uint8Array(keyBytes)
    for (const { slot } of rows) writeAll(bytes, zeros, slot * keyBytes)
    fdatasyncSync(bytes)
    database.transaction(() => {
      for (const { id } of rows) forgetSlot.run(id)
    })()
  }

  function join(known: readonly KnownKeys[]): KeyChanges {
    const forgotten = [...new Set(known.flatMap(subjectsToForget))].filter(
      subject => isForgotten.get(subject) === undefined,
    )
    const goneSubjects = new Set(forgotten)
    const isGone = ({ subject, key }: SubjectKey): boolean =>
      key === null || goneSubjects.has(subject) || isForgotten.get(subject) !== undefined
    const fresh = new Map<string, SubjectKey>()
    const all = known.flatMap(({ keys }) => keys)
    const gone = all.filter(({ key }) => key === null)
    for (const key of [...gone, ...all]) {
      if (isKnown.get(key.id) === undefined && !fresh.has(key.id)) fresh.set(key.id, key)
    }
    const live = [...fresh.values()].filter(key => !isGone(key))
    const slotsBefore = slotsOfFile()
    try {
      return record({ forgotten, gone, fresh, live })
    } catch (error) {
      wipeUnused(slotsBefore)
      throw error
    }
  }

  function record({
    forgotten,
    gone,
    fresh,
    live,
  }: {
    readonly forgotten: readonly string[]
    /** The keys that other nodes have destroyed. */
    readonly gone: readonly SubjectKey[]
    /** The keys that are new to this node. */
    readonly fresh: ReadonlyMap<string, SubjectKey>
    readonly live: readonly SubjectKey[]
  }): KeyChanges {
    let slot = writeBytes(live.flatMap(({ key }) => (key === null ? [] : [key])))
    const destroyed: SubjectKey[] = []
    const added: { readonly id: string; readonly isDestroyed: boolean }[] = []
    const destroyKey = ({ id, type, aggregateId }: KeyRow, subject: string): void => {
      destroy.run(subject, id)
      destroyed.push({ id, subject, aggregate: { type, id: aggregateId }, key: null })
    }
    database
      .transaction(() => {
        for (const subject of forgotten) {
          insertForgotten.run(subject)
          for (const row of liveOf.all(subject)) destroyKey(row, subject)
        }
        // A key that is still live here belongs to another subject, which means that it was declared lost.
        for (const { id, subject } of gone) {
          const row = liveWithId.get(id)
          if (row !== undefined) destroyKey(row, subject)
        }
        const slots = new Map(live.map(({ id }) => [id, slot++]))
        for (const { id, subject, aggregate } of fresh.values()) {
          const own = slots.get(id)
          insertKey.run(id, subject, aggregate.type, aggregate.id, own ?? null, own === undefined ? 1 : 0)
          added.push({ id, isDestroyed: own === undefined })
        }
      })
      .immediate()
    const changes = {
      added: [...unreported.added, ...added],
      destroyed: [...unreported.destroyed, ...destroyed],
      forgotten: [...unreported.forgotten, ...forgotten],
    }
    unreported = changes
    wipe()
    unreported = noKeyChanges
    return changes
  }

  wipeUnused(0)
  wipe()
  return {
    join,
    markRecorded(ids) {
      database.transaction(() => {
        for (const id of ids) setRecorded.run(id)
      })()
    },
    close() {
      database.close()
      closeSync(bytes)
    },
  }
}

const bytesMissing = (directory: string): GlynError =>
  new GlynError(
    'STORE_CORRUPT',
    `keys ${keyBytesPath(directory)}: the file is missing, or shorter than keys.db expects. Restore ` +
      'the two files from the same copy. If the cluster has other nodes, which keep all keys, this node ' +
      'can instead rejoin with an empty directory',
  )

interface KeyRow {
  readonly id: string
  readonly type: string
  readonly aggregateId: string
}

function checkFormat(database: Database.Database, path: string): void {
  const isEmpty = database.prepare('select 1 from sqlite_schema limit 1').get() === undefined
  const found = Number(database.pragma('user_version', { simple: true }))
  const isOurs = Number(database.pragma('application_id', { simple: true })) === keyApplicationId
  if (!isEmpty && !(isOurs && found === keyFormat)) {
    throw new GlynError(
      'STORE_FORMAT',
      `keys ${path}: ${isOurs ? `it has format ${found}` : 'it is not a file of glyn-node'}; allowed: ${keyFormat}`,
    )
  }
  if (!isEmpty) return
  database.transaction(() => {
    database.exec(keySchema)
    database.pragma(`application_id = ${keyApplicationId}`)
    database.pragma(`user_version = ${keyFormat}`)
  })()
}

function writeAll(file: number, content: Uint8Array, position: number): void {
  let done = 0
  while (done < content.length) done += writeSync(file, content, done, content.length - done, position + done)
}
