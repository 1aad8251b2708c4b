// Creates a small file that is complete and durable, or else absent.
import { open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { removeAfterFailure } from '../machine/remove-file.ts'
import { syncDirectory } from '../store/sync-directory.ts'

/** Returns false, and changes nothing, if the file exists. Throws the errors of the file system. */
export async function writeNewFile(
  path: string,
  content: string | Uint8Array,
  mode = 0o666,
): Promise<boolean> {
  const handle = await open(path, 'wx', mode).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'EEXIST') return null
    throw error
  })
  if (handle === null) return false
  try {
    await handle.writeFile(content)
    await handle.sync()
  } catch (error) {
    await handle.close()
    // The next attempt would take a truncated file for a complete one.
    await removeAfterFailure(path, error)
    throw error
  }
  await handle.close()
  syncDirectory(dirname(path))
  return true
}
