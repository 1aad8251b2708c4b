// SQLite's locks belong to the process, and POSIX releases them as soon as any code in it closes the file, such as a
// query that opens glyn.db with another SQLite, or a copy of the directory. A small helper process that never closes
// the files therefore holds the locks too.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type Database from 'better-sqlite3'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { withDiagnosis } from '../../../machine/diagnose-file.ts'
import { helperEnvironment } from '../../../threads/inherited-options.ts'
import { startTimer } from '../../../time/waiting.ts'
import { openDatabase } from '../../open-database.ts'
import type { StoreProblem } from '../../store.ts'

export interface LockKeeper {
  /**
   * Resolves when the helper also holds the locks of this open database. If that fails, it still resolves and reports a
   * problem, so that the node can start.
   */
  keep(path: string): Promise<void>
  problems(): readonly StoreProblem[]
  /** Must be called after all other code in this process has closed the databases. It checkpoints all but `failed`. */
  close(failed?: string): Promise<void>
}

/** The path of a database to lock. */
export type ToKeeper = string

export type FromKeeper =
  | { readonly type: 'held'; readonly path: string }
  /** The node has lost its own locks on the database. */
  | { readonly type: 'dropped'; readonly path: string }
  /** The node has its own locks on the database. This withdraws an earlier `dropped`, also of an earlier helper. */
  | { readonly type: 'intact'; readonly path: string }
  /** The last message. */
  | { readonly type: 'failed'; readonly why: string }

/** Allows the helper to start and open a database on a very busy machine. */
const answerMsMax = 20_000
const restartMsMin = 100
const restartMsMax = 60_000

const script = fileURLToPath(entryPointUrl('store/sqlite/lock-keeper-process'))

/**
 * Starts the helper. `directory` is used in messages. `onAlone` is called when the helper exits unexpectedly. Until it
 * has restarted, only this process holds the locks, if it still does.
 */
export function startLockKeeper(options: {
  readonly directory: string
  readonly log: Log
  readonly onAlone: () => void
}): LockKeeper {
  const { directory, log, onAlone } = options
  /** The databases to lock. Each promise resolves when the lock is held or the attempt has failed. */
  const wanted = new Map<string, PromiseWithResolvers<void>>()
  const held = new Set<string>()
  const dropped = new Set<string>()
  let child: ChildProcess | null = null
  let restart: NodeJS.Timeout | undefined
  let restartMs = restartMsMin
  let whyAlone: string | null = null
  let isClosed = false

  function start(): void {
    let reportedFailure: string | undefined
    let started: ChildProcess
    try {
      started = spawn(process.execPath, [script, directory], {
        // This directory is never removed or unmounted.
        cwd: '/',
        env: helperEnvironment(),
        // Ctrl-C and Ctrl-Z in a terminal must reach only the node.
        detached: true,
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      })
    } catch (error) {
      ended(messageOf(error))
      return
    }
    child = started
    started.unref()
    started.channel?.unref()
    started.on('message', (message: FromKeeper) => {
      if (message.type === 'failed') reportedFailure = message.why
      else onMessage(message)
    })
    const onExit = (why: string): void => {
      if (child === started) ended(why)
    }
    started.on('error', error => onExit(error.message))
    started.on('exit', (code, signal) =>
      onExit(reportedFailure ?? `it exited with ${signal ?? `code ${code}`}`),
    )
    for (const path of wanted.keys()) requestLock(path)
  }

  /** Errors are ignored, because the next helper receives all paths again. Without file descriptors, `send` is missing. */
  const requestLock = (path: ToKeeper): void => void child?.send?.(path, () => {})

  function onMessage({ type, path }: Exclude<FromKeeper, { type: 'failed' }>): void {
    if (type === 'dropped') {
      if (!dropped.has(path)) log.warn({ path }, droppedText([path]))
      dropped.add(path)
      return
    }
    if (type === 'intact') {
      if (dropped.delete(path)) log.info({ path }, `this process holds its lock on ${basename(path)} again`)
      return
    }
    held.add(path)
    wanted.get(path)?.resolve()
    if (whyAlone === null || held.size < wanted.size) return
    whyAlone = null
    restartMs = restartMsMin
    log.info({ directory }, 'a second process holds the locks of the data directory again')
  }

  function ended(why: string): void {
    child = null
    held.clear()
    for (const { resolve } of wanted.values()) resolve()
    if (isClosed) return
    // Log a recurring failure only once.
    if (why !== whyAlone) log.warn({ directory }, aloneText(directory, why))
    whyAlone = why
    restart = setTimeout(start, restartMs).unref()
    restartMs = Math.min(2 * restartMs, restartMsMax)
    onAlone()
  }

  if (process.platform === 'win32') return noLockKeeper
  start()
  return {
    async keep(inputPath) {
      // The helper has a different working directory.
      const path = resolve(inputPath)
      const answer = Promise.withResolvers<void>()
      wanted.set(path, answer)
      if (child === null) return
      requestLock(path)
      // An unresponsive helper is killed and restarted.
      const cancel = startTimer(answerMsMax, () => child?.kill('SIGKILL'))
      await answer.promise
      cancel()
    },
    problems: () => [
      ...(whyAlone === null ? [] : [{ text: aloneText(directory, whyAlone), stopsWrites: false }]),
      ...(dropped.size === 0 ? [] : [{ text: droppedText([...dropped]), stopsWrites: false }]),
    ],
    async close(failed) {
      isClosed = true
      clearTimeout(restart)
      // The last connection to close checkpoints the WAL. The helper is read-only, so it must exit first.
      const last = [...wanted.keys()]
        .filter(path => path !== failed && existsSync(path))
        .flatMap(path => openForClosing(path, log))
      if (child?.pid !== undefined) {
        const gone = once(child, 'exit')
        child.ref()
        child.kill('SIGKILL')
        await gone
      }
      for (const database of last) database.close()
    },
  }
}

function openForClosing(path: string, log: Log): readonly Database.Database[] {
  let database: Database.Database | undefined
  try {
    database = openDatabase(path, { fileMustExist: true })
    database.prepare('select count(*) from sqlite_schema').get()
    return [database]
  } catch (error) {
    database?.close()
    const { message, fault } = withDiagnosis(error, path)
    log.warn({ error: message, fault }, `${path} is not checkpointed until the next start`)
    return []
  }
}

/** For Windows, where each handle has its own locks, and for tools that run no user code. */
export const noLockKeeper: LockKeeper = {
  async keep() {},
  problems: () => [],
  async close() {},
}

const aloneText = (directory: string, why: string): string =>
  `the process that also holds the locks of ${directory} is not running (${why}), and is being ` +
  'restarted. Until it runs, no code in the process of this node may copy that folder or open its ' +
  'databases, because that would release their locks'

const droppedText = (paths: readonly string[]): string =>
  'code in the process of this node has opened and closed ' +
  `${paths.map(path => basename(path)).join(', ')}, which released the locks of this process. The ` +
  'cause may be a query or handler that reads the database, or a copy of the folder. Nothing is ' +
  'lost, because a second process also holds the locks, but the data that was read or copied may be ' +
  'inconsistent. Use the API of the node, copy with `glyn-node backup`, or read the file from a ' +
  'separate program. Restart the node to take the locks again'
