// The query databases on one simulated disk, in real in-memory SQLite. A crash may roll a database back to an earlier
// commit, because the newest transactions of a read model are not fsynced.
import Sqlite, { type Database } from 'better-sqlite3'
import { hasTable, readMark } from '../../../readers/query/thread/read-model/building-mark.ts'
import type { ConnectReadModel } from '../../../readers/query/thread/read-model/read-model.ts'
import type { Dice } from './seeded-random.ts'

export interface SimulatedReadModels {
  readonly connect: ConnectReadModel
  /** Returns undefined for the database of a replay, which is not on the disk. */
  pathOf(database: Database): string | undefined
  /** Deletes a closed read model. Returns whether it was complete when it was closed. */
  remove(path: string): boolean
  /** Whether the read model has been complete, even if a crash has rolled that back. */
  hasCompleted(path: string): boolean
  /** Simulates the death of the process, which rolls back all open transactions. */
  crash(): void
}

/** The probability that a commit is saved as the state to which a crash may roll back. */
const saveProbability = 0.15

/** A verification must not see the tables of the simulator's checks, which record how the events have arrived. */
function withoutChecks(content: Buffer): Buffer {
  const copy = new Sqlite(content)
  const list = copy.prepare(`select name from sqlite_master where type = 'table' and name like 'simulated%'`)
  for (const name of list.pluck().all()) copy.exec(`drop table ${name}`)
  const rest = copy.serialize()
  copy.close()
  return rest
}

export function createSimulatedReadModels(dice: Dice): SimulatedReadModels {
  /** The content of each closed database, by path. */
  const saved = new Map<string, Buffer>()
  /** The content of each open database at an earlier commit. */
  const earlier = new Map<Database, Buffer>()
  const paths = new Map<Database, string>()
  /** Holds the read models that were complete at any close. The value says whether that was so at the last one. */
  const completed = new Map<string, boolean>()
  const isComplete = (database: Database): boolean =>
    database.open && hasTable(database, 'glyn_checkpoint') && readMark(database) === null

  /** Calls `committed` whenever a statement has run and no transaction is open. */
  function watchStatements(database: Database, committed: () => void): void {
    const prepare = database.prepare.bind(database)
    const watched = (source: string) => {
      const statement = prepare(source)
      const run = statement.run.bind(statement)
      statement.run = (...parameters: unknown[]) => {
        const result = run(...parameters)
        if (!database.inTransaction) committed()
        return result
      }
      return statement
    }
    database.prepare = watched as Database['prepare']
  }

  const move: NonNullable<ConnectReadModel['move']> = (model, { from, to }) => {
    model.close()
    saved.set(to, saved.get(from) as Buffer)
    saved.delete(from)
    if (completed.delete(from)) completed.set(to, true)
  }

  function connect(path: string): Database {
    const database = new Sqlite(saved.get(path) ?? ':memory:')
    const serialize = database.serialize.bind(database)
    database.serialize = () => withoutChecks(serialize())
    const close = database.close.bind(database)
    watchStatements(database, () => {
      if (dice.chance(saveProbability)) earlier.set(database, serialize())
    })
    const pragma = database.pragma.bind(database)
    database.pragma = (source, options) => {
      if (source === 'synchronous = full') earlier.set(database, serialize())
      return pragma(source, options)
    }
    database.close = () => {
      if (database.open) {
        if (database.inTransaction) database.exec('rollback')
        saved.set(path, serialize())
        if (completed.has(path) || isComplete(database)) completed.set(path, isComplete(database))
      }
      paths.delete(database)
      earlier.delete(database)
      return close()
    }
    paths.set(database, path)
    return database
  }

  return {
    connect: Object.assign(connect, { move }),
    pathOf: database => paths.get(database),
    remove(path) {
      const wasComplete = completed.get(path) === true
      saved.delete(path)
      completed.delete(path)
      return wasComplete
    },
    hasCompleted: path =>
      completed.has(path) || [...paths].some(([database, own]) => own === path && isComplete(database)),
    crash() {
      for (const [database, path] of [...paths]) {
        const kept = earlier.get(database)
        database.close()
        if (kept !== undefined && dice.chance(0.5)) saved.set(path, kept)
      }
    },
  }
}
