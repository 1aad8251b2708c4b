// Whether the files that the writer has open still have their names. What goes into a file without a name is synced, and gone when
// the process ends.
import { closeSync, existsSync, fstatSync, openSync, readlinkSync, statfsSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { GlynError } from '../../core/errors.ts'
import type { Wal } from './wal.ts'

/** The others are deleted by people alone. The log is looked at after each sync, because SQLite itself deletes it. */
const othersMs = 1000
/** For readers to leave the log. */
const moveMsMax = 10_000
const movePauseMs = 10

export interface OpenFiles {
  /**
   * To be called after each sync, before anybody is answered, and now and then. Null: all is as it was. An error: the log was
   * deleted, and everything in it is in the database file now, so whoever waits can be answered; after that nothing may be written.
   * Throws EVENT_STORE_ERROR when what was written last may be lost.
   */
  check(): GlynError | null
  close(): void
}

/** `path`: a database that is open here in WAL mode, and was written to. */
export function watchOpenFiles({ path, wal }: { readonly path: string; readonly wal: Wal }): OpenFiles {
  const log = `${path}-wal`
  const index = `${path}-shm`
  const inodes = new Map([path, log, index].map(file => [file, statSync(file).ino]))
  const isSame = (file: string): boolean =>
    statSync(file, { throwIfNoEntry: false })?.ino === inodes.get(file)
  const name = watchName(log)
  const folder = watchFolder(dirname(path))
  const isLogKept = (): boolean => folder?.isUnchanged() === true || name?.isKept() === true || isSame(log)
  let othersAt = 0

  return {
    close() {
      name?.close()
      folder?.close()
    },
    check() {
      const now = performance.now()
      if (now < othersAt && isLogKept()) return null
      othersAt = now + othersMs
      folder?.look()
      const isWhole = isSame(log)
      if (!isSame(path))
        throw failure(path, 'was deleted, moved or replaced while the node runs', replacedAdvice)
      if (isWhole && isSame(index)) return null
      const lost = isWhole ? index : log
      const isWritten = !isWhole && (statSync(log, { throwIfNoEntry: false })?.size ?? 0) > 0
      if (isWritten || !moveAll(wal)) {
        const why = isWritten ? 'another program has written to the database since' : 'somebody reads in it'
        throw failure(lost, `was deleted while the node runs, and ${why}`, writtenAdvice)
      }
      return failure(lost, 'was deleted while the node runs', movedAdvice)
    },
  }
}

/**
 * Whether a file keeps its name, told without `stat`. After a `stat`, Linux (since 6.13) gives the next write a time of its own, and
 * the next sync has to write the inode: three writes to the disk for a commit instead of two. Undefined where `/proc` does not tell.
 * Not for a file with locks, which end when any descriptor of the process is closed; SQLite has none on the log.
 */
function watchName(file: string): { isKept(): boolean; close(): void } | undefined {
  const descriptor = openSync(file, 'r')
  const link = `/proc/self/fd/${descriptor}`
  let name: string
  try {
    name = readlinkSync(link)
  } catch {
    closeSync(descriptor)
    return undefined
  }
  return {
    // To look the file up makes a file system that others change, too, find out what they did.
    isKept: () => existsSync(file) && readlinkSync(link) === name,
    close: () => closeSync(descriptor),
  }
}

/** As `statfs` of Linux names ext4, XFS, Btrfs and ZFS: only this kernel changes them, and their times are exact to a second at least. */
const localFileSystems: readonly number[] = [0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1]

/**
 * Whether no name in a folder has come or gone since the last `look`, told by its time of change. That needs no path, and two paths looked up
 * after each sync make a single command 5 % slower (measured). Undefined where that time may be out of date.
 */
function watchFolder(folder: string): { isUnchanged(): boolean; look(): void; close(): void } | undefined {
  if (process.platform !== 'linux' || !localFileSystems.includes(statfsSync(folder).type)) return undefined
  const descriptor = openSync(folder, 'r')
  const changedMs = (): number => fstatSync(descriptor).ctimeMs
  let seenMs: number | undefined
  /** Two looks, which are a second apart, have seen this time: the next change gets another one, however coarse the clock is. */
  let isSettled = false
  return {
    isUnchanged: () => isSettled && changedMs() === seenMs,
    look() {
      const foundMs = changedMs()
      isSettled = foundMs === seenMs
      seenMs = foundMs
    },
    close: () => closeSync(descriptor),
  }
}

const failure = (file: string, what: string, advice: string): GlynError =>
  new GlynError('EVENT_STORE_ERROR', `store: ${file} ${what}. ${advice}`)

const movedAdvice =
  'Nothing is lost: all that it contained is in the database file. Start the node again, and find out what deletes its files'
const writtenAdvice =
  'The last commands may be missing here; other nodes have them. End that program and start the node again'
const replacedAdvice =
  'What was written since is not in the folder. Put the right file there and start the node again; or start it with an empty ' +
  'directory: other nodes have its history'

/** True: nothing is left in the log that the database file lacks. */
function moveAll(wal: Wal): boolean {
  for (const until = performance.now() + moveMsMax; ; ) {
    wal.checkpoint()
    if (wal.state().left === 0) return true
    if (performance.now() >= until) return false
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, movePauseMs)
  }
}
