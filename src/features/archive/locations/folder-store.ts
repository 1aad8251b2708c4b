// The object store adapter for a folder on another disk or another machine (NFS).
import { randomUUID } from 'node:crypto'
import { type FileHandle, link, mkdir, open, readdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import { removeAfterFailure, removeFile } from '../../../machine/remove-file.ts'
import { systemClock } from '../../../platform/system-clock.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { nameSeparator, reachesPast } from './folder-names.ts'
import { createFolderReader } from './folder-reader.ts'
import { deletionForbidden, type ListedObject, type ListOptions, type ObjectStore } from './object-store.ts'

/** Objects are written here first, so that a name never refers to a partial object. */
const temporaryFolder = '.new'
/** An older temporary file was left behind by a node that was killed. */
const temporaryMsMax = 24 * 60 * 60 * 1000
const chunkBytes = 256 * 1024
const deniedCodes = ['EACCES', 'EPERM', 'EROFS']
/** Every path that glyn-node writes has a cluster id in it. */
const ownFolder = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/

/** The start of the names of a key object's temporary files. Null for other objects. */
function keyPrefixOf(objectName: string): string | null {
  const [cluster, folder] = objectName.split('/')
  return folder === 'keys' ? `${cluster}.keys.` : null
}

const hasCode = (error: unknown, ...codes: readonly string[]): boolean =>
  codes.includes((error as NodeJS.ErrnoException).code ?? '')

/** For `catch`: turns the given errors into null. */
const nullFor =
  (...codes: readonly string[]) =>
  (error: unknown): null => {
    if (hasCode(error, ...codes)) return null
    throw error
  }

export function openFolderStore(url: URL, clock: Clock = systemClock): ObjectStore {
  const root = fileURLToPath(url)
  /** Objects never change, so each size is read once, and all listings share the names. */
  const objects = new Map<string, ListedObject>()
  const readFolder = createFolderReader(clock)
  let isCleared = false

  /** The root is never created: if nothing is mounted there, the archive would fill the disk of the machine. */
  async function checkRoot(): Promise<void> {
    const found = await stat(root).catch(nullFor('ENOENT'))
    if (found?.isDirectory() === true) return
    throw new GlynError('INVALID_ARGUMENT', `there is no folder ${root}: mount it or create it`)
  }

  async function clearTemporaryFiles(): Promise<void> {
    const folder = join(root, temporaryFolder)
    for (const name of await readdir(folder)) {
      const path = join(folder, name)
      // Its writer may remove it meanwhile.
      const found = await stat(path).catch(nullFor('ENOENT', 'ESTALE'))
      if (found !== null && Date.now() - found.mtimeMs > temporaryMsMax) await removeTemporaryFile(path)
    }
  }

  /** A killed writer can leave keys in a temporary file. They are deleted with the next key object of their cluster, whatever their age. */
  async function clearTemporaryKeys(objectName: string): Promise<void> {
    const prefix = keyPrefixOf(objectName)
    if (prefix === null) return
    const folder = join(root, temporaryFolder)
    for (const name of (await readdir(folder).catch(nullFor('ENOENT'))) ?? [])
      if (name.startsWith(prefix)) await removeFile(join(folder, name))
  }

  /** `folder` is empty for the root, and otherwise ends with a slash. */
  async function slicesIn(
    folder: string,
    prefix: string,
    options: Required<ListOptions>,
  ): Promise<readonly string[]> {
    try {
      return await readFolder({ path: join(root, folder), folder, ...options })
    } catch (error) {
      // The root of a volume can have folders that only the system may read. Skipping one of ours would hide history.
      const isForeign = !prefix.startsWith(folder) && !ownFolder.test(folder)
      if (hasCode(error, 'ENOENT') || (isForeign && hasCode(error, ...deniedCodes))) return []
      throw error
    }
  }

  /** The object is gone if it was just merged with others. */
  async function readSize(name: string): Promise<ListedObject | null> {
    const found = await stat(join(root, name)).catch(nullFor('ENOENT'))
    if (found === null) return null
    // Without the copy, the name would keep its whole slice in memory.
    const object = { name: Buffer.from(name).toString(), bytes: found.size }
    objects.set(object.name, object)
    return object
  }

  const store: ObjectStore = {
    location: url.href,
    async list(prefix, signal, { after = '', mayBeStale = false, onProgress } = {}) {
      await checkRoot()
      const found: ListedObject[] = []
      // One call at a time: a file system that hangs then blocks one thread of this process, not all of them.
      async function visit(folder: string): Promise<void> {
        for (const [index, slice] of (await slicesIn(folder, prefix, { after, mayBeStale })).entries()) {
          if (index > 0) await nextTurn(clock)
          onProgress?.()
          for (const name of slice.split(nameSeparator)) {
            signal.throwIfAborted()
            if (!name.startsWith(prefix) || name.startsWith('.') || !reachesPast(name, after)) continue
            if (name.endsWith('/')) await visit(name)
            else {
              const object = objects.get(name) ?? (await readSize(name).finally(onProgress))
              if (object !== null) found.push(object)
            }
          }
        }
      }
      await visit(prefix.slice(0, prefix.lastIndexOf('/') + 1))
      return found
    },
    async create(name, bytes) {
      await checkRoot()
      const path = join(root, name)
      const temporary = join(root, temporaryFolder, `${keyPrefixOf(name) ?? ''}${randomUUID()}`)
      await makeFolder(dirname(temporary))
      await makeFolder(dirname(path))
      if (!isCleared) await clearTemporaryFiles()
      isCleared = true
      const handle = await open(temporary, 'wx', 0o600)
      try {
        try {
          await handle.writeFile(bytes)
          await handle.sync()
        } finally {
          await handle.close()
        }
        // Only one writer can create the link, and the file is complete by then.
        await link(temporary, path)
        objects.delete(name)
        await syncFolder(dirname(path))
      } catch (error) {
        await removeAfterFailure(temporary, error)
        if (hasCode(error, 'EEXIST')) return false
        if (hasCode(error, 'EPERM', 'ENOTSUP', 'ENOSYS', 'EOPNOTSUPP', 'EMLINK'))
          throw new GlynError(
            'INVALID_ARGUMENT',
            `the file system of ${root} has no hard links, so two nodes could overwrite each other's files. Use a file system that has them, such as ext4, XFS, ZFS or NFS`,
            { cause: error },
          )
        throw error
      }
      await removeTemporaryFile(temporary)
      return true
    },
    async read(name, signal, { bytesMax = Number.POSITIVE_INFINITY, onProgress } = {}) {
      const handle = await open(join(root, name), 'r').catch(nullFor('ENOENT'))
      if (handle === null) {
        await checkRoot()
        return null
      }
      try {
        return await readStart(handle, bytesMax, () => {
          signal.throwIfAborted()
          onProgress?.()
        })
      } finally {
        await handle.close()
      }
    },
    async remove(name) {
      try {
        await clearTemporaryKeys(name)
        await removeFile(join(root, name))
      } catch (error) {
        throw hasCode(error, ...deniedCodes) ? deletionForbidden((error as Error).message, error) : error
      }
      objects.delete(name)
    },
  }

  /** Calls that their callers gave up on. A file system call cannot be cancelled, and each occupies one of Node's four threads. */
  const abandoned = new Set<Promise<unknown>>()

  async function guarded<Result>(signal: AbortSignal, action: () => Promise<Result>): Promise<Result> {
    if (abandoned.size > 0) await Promise.allSettled(abandoned)
    signal.throwIfAborted()
    const running = action()
    const abandon = (): void => void abandoned.add(running)
    signal.addEventListener('abort', abandon)
    try {
      return await running
    } catch (error) {
      if (error instanceof Error && hasCode(error, 'EACCES'))
        error.message += `. The files in ${root} are private to the user that wrote them. Run all nodes and commands with the same user id, and make that user the owner of the folder.`
      throw error
    } finally {
      signal.removeEventListener('abort', abandon)
      abandoned.delete(running)
    }
  }

  return {
    location: store.location,
    list: (prefix, signal, options) => guarded(signal, () => store.list(prefix, signal, options)),
    create: (name, bytes, signal) => guarded(signal, () => store.create(name, bytes, signal)),
    read: (name, signal, options) => guarded(signal, () => store.read(name, signal, options)),
    remove: (name, signal) => guarded(signal, () => store.remove(name, signal)),
  }
}

async function readStart(handle: FileHandle, bytesMax: number, onChunk: () => void): Promise<Buffer> {
  const buffer = Buffer.alloc(Math.min(bytesMax, (await handle.stat()).size))
  let length = 0
  while (length < buffer.length) {
    const { bytesRead } = await handle.read(
      buffer,
      length,
      Math.min(chunkBytes, buffer.length - length),
      length,
    )
    if (bytesRead === 0) break
    length += bytesRead
    onChunk()
  }
  return buffer.subarray(0, length)
}

/** In an append-only folder the file stays. It is a second link to the object, so it takes no extra space. */
const removeTemporaryFile = (path: string): Promise<unknown> =>
  removeFile(path).catch(nullFor(...deniedCodes))

async function syncFolder(path: string): Promise<void> {
  const handle = await open(path, 'r')
  try {
    // Some network file systems refuse this, and make names durable on their own.
    await handle.sync().catch(nullFor('EPERM', 'EINVAL'))
  } finally {
    await handle.close()
  }
}

/** Creates the folder and its parents durably. */
async function makeFolder(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode: 0o700 })
  if (first === undefined) return
  for (let made = path; made.length >= first.length; made = dirname(made)) await syncFolder(dirname(made))
}
