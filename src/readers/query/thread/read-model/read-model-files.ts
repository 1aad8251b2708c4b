// The files of read models, and how a rebuilt one replaces the old one. `<name>.db` is the serving read model, and
// `<name>.next.db` is the one being built. The swap takes effect when the old `<name>.db` is gone. A crash leaves both
// files, only the next one, or the new one under the final name, and the next start recovers from each of these states.
import { existsSync, readdirSync, renameSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type Sqlite from 'better-sqlite3'
import { removeFileSync } from '../../../../machine/remove-file.ts'
import { openDatabase } from '../../../../store/open-database.ts'
import { syncDirectory } from '../../../../store/sync-directory.ts'
import { readMark } from './building-mark.ts'
import { type KeyUse, readKeyUse } from './read-keys.ts'
import {
  differenceOf,
  isDamage,
  type ReadModel,
  type ReadModelIdentity,
  readIdentity,
  removeFiles,
} from './read-model.ts'

export interface ReadModelPaths {
  readonly path: string
  readonly nextPath: string
}

/** Query names contain no dots, so `<name>.next.db` cannot belong to another query. */
export const readModelPaths = (folder: string, name: string): ReadModelPaths => ({
  path: join(folder, `${name}.db`),
  nextPath: join(folder, `${name}.next.db`),
})

/**
 * Lists the names of the read models in a folder, including those that are only being built. Empty if the folder does
 * not exist.
 */
export function listReadModels(folder: string): readonly string[] {
  if (!existsSync(folder)) return []
  const names = readdirSync(folder).flatMap(
    file => /^([a-z0-9][a-z0-9_-]*)(?:\.next)?\.db$/.exec(file)?.[1] ?? [],
  )
  return [...new Set(names)]
}

/** Deletes both read models of a name, with their SQLite side files. */
export function removeReadModels({ path, nextPath }: ReadModelPaths): void {
  removeFiles(nextPath)
  removeFiles(path)
}

/**
 * Recovers from an interrupted build, before the read model with this identity is opened at `path`. The file at
 * `nextPath` is deleted if it has another identity, and replaces the old file if only it has this identity. Returns
 * true if both files have this identity, which means that a rebuild was in progress. Throws SQLite and file system
 * errors, except for corruption.
 */
export function settleReadModels(found: ReadModelPaths & { readonly identity: ReadModelIdentity }): boolean {
  const { path, nextPath, identity } = found
  if (path === ':memory:' || !existsSync(nextPath)) return false
  if (!hasIdentity(nextPath, identity)) {
    removeFiles(nextPath)
    return false
  }
  if (hasIdentity(path, identity)) return true
  const db = openDatabase(nextPath, { fileMustExist: true })
  try {
    emptyWal(db, nextPath)
  } finally {
    db.close()
  }
  replaceFile({ from: nextPath, to: path })
  return false
}

/**
 * Closes the read model and moves its file over the old one. No other connection may have the old one open for writing.
 */
export function moveReadModel(model: ReadModel, paths: { readonly from: string; readonly to: string }): void {
  emptyWal(model.own, paths.from)
  model.close()
  replaceFile(paths)
}

function hasIdentity(path: string, identity: ReadModelIdentity): boolean {
  const found = inspectReadModel(path)
  return found !== null && differenceOf(found.identity, identity) === null
}

/** Describes a read model that no runner has open. Returns null if it is missing, empty or damaged. */
export function inspectReadModel(
  path: string,
): { readonly identity: ReadModelIdentity; readonly isBuilding: boolean } | null {
  if (!existsSync(path)) return null
  let db: Sqlite.Database | undefined
  try {
    db = openDatabase(path, { fileMustExist: true })
    const identity = readIdentity(db)
    return identity === null ? null : { identity, isBuilding: readMark(db) !== null }
  } catch (error) {
    if (isDamage(error)) return null
    throw error
  } finally {
    db?.close()
  }
}

/** Looks for keys in a read model that no runner has open. Throws the errors of SQLite. */
export function inspectKeys(path: string, keys: readonly string[]): KeyUse {
  const db = openDatabase(path, { fileMustExist: true })
  try {
    return readKeyUse(db, keys)
  } finally {
    db.close()
  }
}

/** Makes all commits durable. A checkpoint would skip the fsync while another connection reads, so this commits a page. */
export function syncReadModel(db: Sqlite.Database): void {
  const [level, version] = ['synchronous', 'user_version'].map(name => db.pragma(name, { simple: true }))
  db.pragma('synchronous = full')
  try {
    db.pragma(`user_version = ${version}`)
  } finally {
    db.pragma(`synchronous = ${level}`)
  }
}

/** Checkpoints the write-ahead log, because only the database file is moved. */
function emptyWal(db: Sqlite.Database, path: string): void {
  const [result] = db.pragma('main.wal_checkpoint(truncate)') as { readonly busy: number }[]
  if (result?.busy !== 0)
    throw new Error(`${path} is being read by another program; the read model will be replaced later`)
}

function replaceFile(paths: { readonly from: string; readonly to: string }): void {
  try {
    replace(paths)
  } catch (cause) {
    const { code = '' } = cause as NodeJS.ErrnoException
    if (!['EBUSY', 'EPERM', 'EACCES'].includes(code)) throw cause
    const text = `${paths.to} cannot be replaced (${code}): Windows does not allow that while another program has the file open`
    throw new Error(`${text}. Close that program; the read model is then replaced automatically`, {
      cause,
    })
  }
}

function replace({ from, to }: { readonly from: string; readonly to: string }): void {
  // A write-ahead log next to the wrong database would corrupt it. If the old database left its log behind because
  // another program still reads it, delete the database and then its log. Otherwise the rename replaces the database
  // atomically.
  if (existsSync(`${to}-wal`)) {
    removeFileSync(to)
    syncDirectory(dirname(to))
    removeFiles(to)
    syncDirectory(dirname(to))
  }
  renameSync(from, to)
  // Programs that still read the database may have left its side files behind.
  removeFiles(from)
  syncDirectory(dirname(to))
}
