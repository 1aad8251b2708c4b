// Deletes files and folders, and checks the result. The lint rules forbid Node's own calls elsewhere in `src`: on Windows,
// `rmSync` of some releases ignores a path that is not ASCII (nodejs/node#61067), and old rows or erased data would remain.
// Close a file before deleting it, because Windows refuses to delete one that SQLite has open.
import { lstatSync, readdirSync, rmdirSync, type Stats, unlinkSync } from 'node:fs'
import { lstat, rm, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { messageOf } from '../core/errors.ts'

/** Deletes a file, which may be missing. Throws the error of the file system, or EIO if the file is still there. */
export async function removeFile(path: string): Promise<void> {
  await removeChecked(path, unlink)
}

/** Like {@link removeFile}, for a folder with its contents. Links are not followed. */
export async function removeFolder(path: string): Promise<void> {
  await removeChecked(path, () => rm(path, { recursive: true }))
}

export function removeFileSync(path: string): void {
  removeCheckedSync(path, unlinkSync)
}

export function removeFolderSync(path: string): void {
  removeCheckedSync(path, (_, found) => {
    if (!found.isDirectory()) return unlinkSync(path)
    for (const name of readdirSync(path)) removeFolderSync(join(path, name))
    rmdirSync(path)
  })
}

/** Deletes the incomplete file of an operation that has failed with `error`. It never throws: a failure is added to that error's message. */
export async function removeAfterFailure(path: string, error: unknown): Promise<void> {
  try {
    await removeFile(path)
  } catch (failure) {
    const note = `The incomplete ${path} could not be removed (${messageOf(failure)}). Delete it`
    // The message of a `DOMException` has no setter.
    if (error instanceof Error)
      Reflect.defineProperty(error, 'message', { value: `${error.message}. ${note}` })
  }
}

/** Deletes a scratch file or folder that does no harm if it stays, and returns false if it does. It never throws, so it is safe in `finally`. */
export function removeScratch(path: string): boolean {
  try {
    removeFolderSync(path)
    return true
  } catch {
    return false
  }
}

async function removeChecked(path: string, remove: (path: string) => Promise<void>): Promise<void> {
  try {
    const before = await lstat(path)
    await remove(path)
    refuseSurvivor(path, before, await lstat(path))
  } catch (error) {
    if (!isMissing(error)) throw error
  }
}

function removeCheckedSync(path: string, remove: (path: string, found: Stats) => void): void {
  try {
    const before = lstatSync(path, { throwIfNoEntry: false })
    if (before === undefined) return
    remove(path, before)
    refuseSurvivor(path, before, lstatSync(path, { throwIfNoEntry: false }))
  } catch (error) {
    if (!isMissing(error)) throw error
  }
}

const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'ENOENT'

/** A new file that another process has just created under the same name is no failure. */
function refuseSurvivor(path: string, before: Stats, after: Stats | undefined): void {
  if (after?.ino !== before.ino || after.ctimeMs !== before.ctimeMs) return
  const text = `${path} still exists after its deletion. Close the programs that use it, and delete it`
  throw Object.assign(new Error(text), { code: 'EIO', syscall: 'unlink', path })
}
