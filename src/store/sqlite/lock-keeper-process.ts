// The helper process that also holds the locks of a node's databases (see lock-keeper.ts). It exits whenever the node
// does.
import Database from 'better-sqlite3'
import { messageOf } from '../../core/errors.ts'
import { watchDescriptorLocks } from './locks/descriptor-locks.ts'
import { processesThatLock } from './locks/lock-holders.ts'
import type { FromKeeper, ToKeeper } from './locks/lock-keeper.ts'
import { createLockWatch } from './locks/lock-watch.ts'

/** The interval for checking that the node still has its own locks. */
const pollIntervalMs = 1000
/** The busy timeout, for when the node checkpoints or a second node is being refused. */
const busyMs = 10_000

/** Keeps the connections reachable, because the garbage collector would close them. */
const databases = new Map<string, Database.Database>()
const lockChecks = new Map<string, () => void>()

const send = (message: FromKeeper): void => void process.send?.(message)

function hold(path: string): void {
  const database = new Database(path, { readonly: true, fileMustExist: true, timeout: busyMs })
  databases.set(path, database)
  database.exec('begin')
  database.prepare('select count(*) from sqlite_schema').get()
  // In WAL mode the connection keeps its lock anyway, and an open transaction would prevent WAL resets.
  if (database.pragma('journal_mode', { simple: true }) === 'wal') database.exec('commit')
  lockChecks.set(
    path,
    createLockWatch({
      nodePid: process.ppid,
      keeperPid: process.pid,
      readHolders: createHolderReader(path),
      report: type => send({ type, path }),
    }),
  )
}

/** Reads the machine's list of locks only if the OS hides the descriptors of the node. */
function createHolderReader(path: string): () => ReadonlySet<number> {
  const nodeHasLock = watchDescriptorLocks(process.ppid, path)
  const keeperHasLock = watchDescriptorLocks(process.pid, path)
  return () => {
    const hasLock = nodeHasLock()
    if (hasLock === undefined) return processesThatLock(path)
    if (hasLock) return new Set([process.ppid])
    return new Set(keeperHasLock() === true ? [process.pid] : [])
  }
}

function checkLocks(): void {
  for (const check of lockChecks.values()) check()
}

process.on('message', (path: ToKeeper) => {
  try {
    hold(path)
    send({ type: 'held', path })
  } catch (error) {
    const why = `${path}: ${messageOf(error)}`
    process.send?.({ type: 'failed', why } satisfies FromKeeper, () => process.exit(1))
  }
})
// The node was killed and may restart immediately. Nothing here needs a clean shutdown.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
// These signals are meant for the node, whose shutdown may take a while.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => {})
setInterval(checkLocks, pollIntervalMs)
