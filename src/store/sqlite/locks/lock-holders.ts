// Identifies other processes that use the database, such as a browser with an uncommitted edit or a BI tool in a long
// transaction. It reads SQLite's locks, if the OS exposes them.
import { readFileSync, statSync } from 'node:fs'
import { basename } from 'node:path'

/**
 * Returns the other processes, formatted as `sqlite3 (process 4711)`, that hold the write lock or a read lock that pins
 * WAL pages. The result is empty if the OS does not expose locks. Linux does, for processes in the same container.
 */
export function lockHoldersOf(path: string, lock: 'write' | 'read'): readonly string[] {
  const wal = inodeOf(`${path}-shm`)
  const main = inodeOf(path)
  const pids = new Set<number>()
  for (const { kind, pid, inode, covers } of systemLocks()) {
    const isHeld =
      lock === 'write'
        ? kind === 'WRITE' &&
          ((inode === wal && covers(walWriteLock, walWriteLock)) ||
            (inode === main && covers(mainLock, mainLock + 2)))
        : kind === 'READ' && inode === wal && covers(walReadLocks.from, walReadLocks.to)
    if (isHeld && pid !== process.pid) pids.add(pid)
  }
  return [...pids].map(pid => `${nameOf(pid)} (process ${pid})`)
}

/** Returns the processes that hold any lock on this file, if the OS exposes locks. */
export function processesThatLock(path: string): ReadonlySet<number> {
  const file = inodeOf(path)
  return new Set(systemLocks().flatMap(({ inode, pid }) => (inode === file ? [pid] : [])))
}

interface SystemLock {
  readonly kind: 'READ' | 'WRITE'
  readonly pid: number
  readonly inode: string
  covers(from: number, to: number): boolean
}

function systemLocks(): readonly SystemLock[] {
  let locks: string
  try {
    locks = readFileSync('/proc/locks', 'utf8')
  } catch {
    return []
  }
  return locks.split('\n').flatMap(line => {
    // A line looks like `3: POSIX ADVISORY WRITE 14350 fe:00:2147729 120 120`. The device may differ from the one that
    // stat() reports.
    const found = /^\d+: \S+ +\S+ +(READ|WRITE) (\d+) [^:]+:[^:]+:(\d+) (\d+) (\d+|EOF)$/.exec(line)
    if (found === null) return []
    const [, kind, pid, inode = '', first, last] = found
    return [
      {
        kind: kind === 'READ' ? 'READ' : 'WRITE',
        pid: Number(pid),
        inode,
        covers: (from, to) => Number(first) <= to && (last === 'EOF' || Number(last) >= from),
      } satisfies SystemLock,
    ]
  })
}

/** The bytes of the `-shm` file that connections lock in WAL mode. See sqlite.org/walformat.html. */
const walWriteLock = 120
const walReadLocks = { from: 123, to: 127 }
/** The byte of the database file that is locked for exclusive access. */
const mainLock = 0x40000000

function inodeOf(path: string): string | undefined {
  return statSync(path, { throwIfNoEntry: false })?.ino.toString()
}

/** Omits the arguments, which may contain secrets. */
function nameOf(pid: number): string {
  try {
    const [program = ''] = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    return basename(program) || 'a program'
  } catch {
    return 'a program'
  }
}
