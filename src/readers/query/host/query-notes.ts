// Persistent state about queries outside their read models: which are paused, when the files of some were removed, and where
// each read model comes from.
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { GlynError, messageOf } from '../../../core/errors.ts'

/** Releases before 0.12.0 record none of this, and discard it when they write the notes. */
export interface ReadModelOrigin {
  /** The owner of the serving read model. See `ownerOf`. */
  readonly owner?: string | undefined
  /** Who has started the rebuild that is in progress. */
  readonly rebuiltBy?: 'node' | 'operator' | undefined
  /** The wall time before which the node starts no further rebuild of its own. See `due-rebuilds.ts`. */
  readonly restsUntilMs?: number
  /** The return of the node for which the read model has passed `returning-check.ts`. */
  readonly checkedReturn?: string | undefined
}

export interface QueryNotes {
  originOf(name: string): ReadModelOrigin
  /** Changes the fields of `change`. If the write fails, this throws, and the change lasts until a restart. */
  setOrigin(name: string, change: ReadModelOrigin): void
  isPaused(name: string): boolean
  setPaused(name: string, isPaused: boolean): void
  /** The wall time in milliseconds at which each query's file was found missing, by query name. */
  retired(): ReadonlyMap<string, number>
  retire(name: string, timeMs: number): void
  /** Call this when the file is back or the read model was deleted. */
  unretire(name: string): void
}

/** Query names contain no dots, so this name cannot collide with a read model. */
const fileName = 'notes.json'

interface Content {
  readonly paused: readonly string[]
  readonly retired: Readonly<Record<string, string>>
  readonly origins: Readonly<Record<string, ReadModelOrigin>>
}

/**
 * Opens `<folder>/notes.json`, or keeps the notes in memory if `folder` is null. Throws EVENT_STORE_ERROR if the file
 * is damaged.
 */
export function openQueryNotes(folder: string | null): QueryNotes {
  const path = folder === null ? null : join(folder, fileName)
  const { paused: pausedNames, retired: retiredTimes, origins: stored } = read(path)
  const origins = new Map(Object.entries(stored))
  const paused = new Set(pausedNames)
  const retired = new Map(Object.entries(retiredTimes).map(([name, time]) => [name, Date.parse(time)]))

  const write = (): void => {
    if (folder === null || path === null) return
    mkdirSync(folder, { recursive: true })
    const content: Content = {
      paused: [...paused].sort(),
      retired: Object.fromEntries(
        [...retired].map(([name, timeMs]) => [name, new Date(timeMs).toISOString()]),
      ),
      origins: Object.fromEntries(
        [...origins].filter(([, one]) => (one.owner ?? one.rebuiltBy ?? one.checkedReturn) !== undefined),
      ),
    }
    writeFileSync(`${path}.new`, `${JSON.stringify(content, null, 2)}\n`, { flush: true })
    renameSync(`${path}.new`, path)
  }

  return {
    originOf: name => origins.get(name) ?? {},
    setOrigin(name, change) {
      const before = origins.get(name) ?? {}
      const after = { ...before, ...change }
      if (JSON.stringify(after) === JSON.stringify(before)) return
      origins.set(name, after)
      write()
    },
    isPaused: name => paused.has(name),
    setPaused(name, isPaused) {
      if (paused.has(name) === isPaused) return
      const set = (value: boolean): void => void (value ? paused.add(name) : paused.delete(name))
      set(isPaused)
      try {
        write()
      } catch (error) {
        // Roll back, so that a repeated call does not report success without writing.
        set(!isPaused)
        throw error
      }
    },
    retired: () => retired,
    retire(name, timeMs) {
      retired.set(name, timeMs)
      write()
    },
    unretire(name) {
      if (retired.delete(name)) write()
    },
  }
}

function read(path: string | null): Content {
  const nothing: Content = { paused: [], retired: {}, origins: {} }
  if (path === null) return nothing
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return nothing
    throw error
  }
  try {
    const { paused, retired, origins } = JSON.parse(text) as Partial<Content>
    if (!Array.isArray(paused) || typeof retired !== 'object' || retired === null) {
      throw new Error('the fields paused and retired are missing')
    }
    return { paused, retired, origins: origins ?? {} }
  } catch (cause) {
    const why = messageOf(cause)
    const what = 'which queries are paused, and which no longer have a file'
    throw new GlynError(
      'EVENT_STORE_ERROR',
      `${path} is damaged (${why}). It records ${what}. Correct or remove it`,
      {
        cause,
      },
    )
  }
}
