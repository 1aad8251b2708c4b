// The directory for temporary databases whose durability is not under test. In memory, SQLite's sync after each commit
// costs nothing.
import { existsSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'

const sharedMemory = '/dev/shm'
/** Containers often have only 64 MB of shared memory. */
const freeBytesMin = 1024 ** 3

export function scratchRoot(): string {
  if (process.platform !== 'linux' || !existsSync(sharedMemory)) return tmpdir()
  const { bavail, bsize } = statfsSync(sharedMemory)
  return bavail * bsize >= freeBytesMin ? sharedMemory : tmpdir()
}
