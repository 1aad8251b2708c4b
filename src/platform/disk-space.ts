// Reports the free and total space of the disk that holds a folder.
import { existsSync, statfsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

export interface DiskSpace {
  readonly path: string
  readonly freeBytes: number
  readonly totalBytes: number
}

/** The free space that a node needs to start, and that builds leave to the log. A small disk needs less. */
export const workingBytesOn = ({ totalBytes }: DiskSpace): number => Math.min(32 * 1024 ** 2, totalBytes / 16)

/** Returns null for a node in memory, or if the system does not report the space. */
export function diskOf(path: string | null): DiskSpace | null {
  if (path === null) return null
  try {
    const { bsize, blocks, bavail } = statfsSync(path)
    return blocks === 0 ? null : { path, freeBytes: bsize * bavail, totalBytes: bsize * blocks }
  } catch {
    return null
  }
}

/** Like `diskOf`, for a folder that may not exist yet. */
export function diskUnder(path: string): DiskSpace | null {
  let folder = resolve(path)
  while (!existsSync(folder) && dirname(folder) !== folder) folder = dirname(folder)
  const disk = diskOf(folder)
  return disk && { ...disk, path }
}
