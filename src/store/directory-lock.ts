// One process per data directory: a lock of the operating system, held through SQLite. It dies with the process, however
// that ends, and is kept while the process is stopped (SIGSTOP).
import { randomInt } from 'node:crypto'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { GlynError } from '../core/errors.ts'
import { makeDirectory } from './make-directory.ts'

export interface DirectoryLock {
  readonly directory: string
  /** The file that is locked. Once it is, another process may hold it, too, with a lock for reading: either keeps others out. */
  readonly path: string
  /**
   * Takes the lock again: something else in this process may have closed the file, and so ended it. Throws ALREADY_RUNNING if
   * anybody else has had the directory since.
   */
  renew(): void
  /** Idempotent. */
  release(): void
}

/** How often the lock is tried when others come and go at the same moment. */
const attemptsMax = 5
/** The second process that held the lock of a node which was killed ends as soon as it notices. */
const secondHolderMsMax = 3000

/** A connection that nobody refers to is closed by the garbage collector, and its lock with it. */
const heldHere = new Set<Database.Database>()

/**
 * Takes `<directory>/lock`, and makes the directory if it is missing. Throws ALREADY_RUNNING, which names the process
 * that holds it, STORE_READ_ONLY, STORE_FULL, EVENT_STORE_ERROR.
 *
 * The holder keeps a write transaction open (SQLite's RESERVED lock), in which nothing is written: so others can still
 * read who it is, and nothing is rolled back after a crash.
 */
export function lockDirectory(directory: string): DirectoryLock {
  const path = join(directory, 'lock')
  let database: Database.Database | null = null
  let asTaken: string
  makeDirectory(directory, { what: 'the data directory', mode: 0o700 })
  try {
    database = new Database(path, { timeout: 0 })
    asTaken = hold(database)
  } catch (error) {
    if (database?.inTransaction === true) database.exec('rollback')
    const failure = explain(error, {
      directory,
      path,
      holder: database === null ? null : readHolder(database),
    })
    database?.close()
    throw failure
  }
  const held = database
  heldHere.add(held)
  return {
    directory,
    path,
    renew: () => renew(held, { directory, path, asTaken }),
    release() {
      heldHere.delete(held)
      held.close()
    },
  }
}

/** Writes who holds the lock, then holds it. Another may slip in between the two: then it starts over. Returns what the file says. */
function hold(database: Database.Database): string {
  for (let attempt = 1; ; attempt += 1) {
    database.exec('begin immediate')
    database.exec('create table if not exists holder (pid integer not null) strict; delete from holder')
    // Process ids repeat, between containers above all. Other releases read the first row alone.
    const token = -randomInt(1, 2 ** 47)
    const insert = database.prepare('insert into holder (pid) values (?)')
    for (const value of [process.pid, token]) insert.run(value)
    database.pragma(`busy_timeout = ${secondHolderMsMax}`)
    database.exec('commit')
    database.pragma('busy_timeout = 0')
    database.exec('begin immediate')
    const rows = readRows(database)
    if (rows === [process.pid, token].join() || attempt === attemptsMax) return rows
    database.exec('rollback')
  }
}

const readRows = (database: Database.Database): string =>
  database.prepare('select pid from holder order by rowid').pluck().all().join()

function renew(
  database: Database.Database,
  context: { readonly directory: string; readonly path: string; readonly asTaken: string },
): void {
  const { directory, path, asTaken } = context
  try {
    if (database.inTransaction) database.exec('rollback')
    database.exec('begin immediate')
    if (readRows(database) === asTaken) return
  } catch (error) {
    if (!isBusy(error)) throw explain(error, { directory, path, holder: null })
  }
  const holder = readHolder(database)
  throw new GlynError(
    'ALREADY_RUNNING',
    `data directory ${directory} was taken by ${whoIs(holder)}, because something in this process had closed its lock file (a copy ` +
      'of the folder, for example): this node ends. Start one node for each directory, and copy it with: glyn-node backup',
    { details: { directory, pid: holder } },
  )
}

const isBusy = (error: unknown): boolean =>
  String((error as { code?: unknown } | null)?.code).startsWith('SQLITE_BUSY')

const whoIs = (holder: number | null): string =>
  holder === null ? 'another process' : `the process ${holder}`

function readHolder(database: Database.Database): number | null {
  try {
    return database.prepare<[], number>('select pid from holder').pluck().get() as number | null
  } catch (error) {
    // Not written yet, or just being written: the lock is held all the same, only by whom is not known.
    if (error instanceof Database.SqliteError) return null
    throw error
  }
}

function explain(
  error: unknown,
  context: { readonly directory: string; readonly path: string; readonly holder: number | null },
): GlynError {
  const { directory, path, holder } = context
  const code = String((error as { code?: unknown } | null)?.code)
  const text = error instanceof Error ? error.message : String(error)
  if (isBusy(error)) {
    const message = `data directory ${directory} is in use by ${whoIs(holder)}; stop it, or use another --data-dir`
    return new GlynError('ALREADY_RUNNING', message, { cause: error, details: { directory, pid: holder } })
  }
  if (['SQLITE_NOTADB', 'SQLITE_CORRUPT'].some(prefix => code.startsWith(prefix))) {
    return new GlynError(
      'STORE_CORRUPT',
      `lock file ${path} is damaged (${code}: ${text}); it holds no data: make sure that no node runs here, then remove it`,
      { cause: error },
    )
  }
  if (/^(SQLITE_READONLY|SQLITE_CANTOPEN|SQLITE_PERM|EACCES|EPERM|EROFS)/.test(code)) {
    const message = `data directory ${directory} cannot be written (${code}: ${text})`
    return new GlynError('STORE_READ_ONLY', message, { cause: error })
  }
  // What the linker of an old system says when it is to load SQLite.
  const [, library] = /version [`'](GLIBC_[\d.]+)' not found/.exec(text) ?? []
  if (library !== undefined) {
    const message = `this Linux is too old for glyn-node: SQLite needs ${library.replace('_', ' ')}; allowed: Debian 12, Ubuntu 22.04, RHEL 9 and newer, or a container with one of them`
    return new GlynError('EVENT_STORE_ERROR', message, { cause: error })
  }
  if (/^(SQLITE_FULL|ENOSPC)/.test(code)) {
    return new GlynError('STORE_FULL', `data directory ${directory}: the disk is full (${code}: ${text})`, {
      cause: error,
    })
  }
  return new GlynError('EVENT_STORE_ERROR', `data directory ${directory}: ${code}: ${text}`, { cause: error })
}
