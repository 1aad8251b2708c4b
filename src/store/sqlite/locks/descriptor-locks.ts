// Finds out whether a process locks a file, from the descriptors of that process. Reading `/proc/locks` instead would block
// the file locks of every program on the machine.
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs'

/** A process may have thousands of sockets, so they are searched only this often while the lock stays missing. */
const searchIntervalMs = 10_000

/**
 * Returns a function that reports whether the process has any lock on the file. It returns undefined if the OS does not
 * show the descriptors of the process, as Linux does not after `setcap` or `setuid`.
 */
export function watchDescriptorLocks(pid: number, path: string): () => boolean | undefined {
  /** The descriptors that referred to the file at the last search. */
  let descriptors: readonly string[] = []
  let nextSearchAtMs = 0
  const file = realpathSync(path)

  const isOfFile = (descriptor: string): boolean =>
    unlessClosed(() => readlinkSync(`/proc/${pid}/fd/${descriptor}`) === file)
  const hasLock = (descriptor: string): boolean =>
    isOfFile(descriptor) &&
    unlessClosed(() => /^lock:/m.test(readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'utf8')))

  function isLocked(): boolean {
    if (descriptors.some(hasLock)) return true
    if (performance.now() < nextSearchAtMs) return false
    descriptors = readdirSync(`/proc/${pid}/fd`).filter(isOfFile)
    return descriptors.some(hasLock)
  }

  return () => {
    try {
      const result = isLocked()
      if (result) nextSearchAtMs = 0
      else if (performance.now() >= nextSearchAtMs) nextSearchAtMs = performance.now() + searchIntervalMs
      return result
    } catch {
      return undefined
    }
  }
}

/** The process can close a descriptor at any moment. */
function unlessClosed(read: () => boolean): boolean {
  try {
    return read()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
