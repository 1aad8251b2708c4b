import { closeSync, fsyncSync, openSync } from 'node:fs'

/** Makes file creations, deletions and renames in a directory durable, in their order. */
export function syncDirectory(path: string): void {
  const folder = openSync(path, 'r')
  try {
    fsyncSync(folder)
  } catch (error) {
    // Windows journals directory changes itself and returns EPERM. Some network file systems return EINVAL.
    if (!['EPERM', 'EINVAL'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
  } finally {
    closeSync(folder)
  }
}
