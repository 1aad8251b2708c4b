// Notices every change that can give a path new contents. A watcher of the operating system follows one inode, so this watches the
// folders on the way to a path, through all symbolic links, and replaces a watcher when its folder is replaced.
import { type FSWatcher, realpathSync, watch } from 'node:fs'
import { readlink, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve, sep } from 'node:path'

/** Absolute paths, which need not exist. */
export interface WatchedPaths {
  /** All entries of these folders matter. */
  readonly folders: readonly string[]
  readonly files: readonly string[]
}

export interface PathWatchers {
  /** Updates the watchers to match the current folders. */
  follow(paths: WatchedPaths): Promise<void>
  close(): void
}

interface WantedFolder {
  readonly identity: string
  /** The names that matter in this folder, or null for all. */
  names: Set<string> | null
}

/** Linux follows this many links in one path. */
const linksMax = 40

export function createPathWatchers(init: { onEvent(): void; onTrouble(error: unknown): void }): PathWatchers {
  const { onEvent, onTrouble } = init
  const watchers = new Map<string, FSWatcher>()
  let wanted = new Map<string, WantedFolder>()
  let isClosed = false

  function open(path: string): void {
    try {
      // Some Windows builds abort the process when they watch a short name such as ALEXAN~1 (libuv/libuv#5010).
      const isShort = process.platform === 'win32' && /~\d/.test(path)
      const watcher = watch(isShort ? realpathSync.native(path) : path, (type, name) =>
        onChange(path, type, name),
      )
      watchers.set(path, watcher)
      watcher.on('error', error => {
        forget(path)
        // On Windows, this is how the deletion of a watched folder is reported.
        if (codeOf(error) === 'EPERM') onEvent()
        else onTrouble(error)
      })
    } catch (error) {
      // A folder on the way may allow passage but no listing, as home directories often do.
      if (['EACCES', 'EPERM'].includes(codeOf(error)) && wanted.get(path)?.names !== null) return
      if (!['ENOENT', 'ENOTDIR'].includes(codeOf(error))) {
        onTrouble(error)
        return
      }
    }
    // Scan for changes that happened before the watcher was opened.
    onEvent()
  }

  function onChange(path: string, type: string, name: string | null): void {
    // Events for the folder itself carry its own name.
    const isSelf = name === basename(path)
    if (name !== null && !isSelf && wanted.get(path)?.names?.has(name) === false) return
    // A folder that is deleted and created again often gets the same inode number, but its watcher is dead.
    if (name !== null && type === 'rename') forget(isSelf ? path : join(path, name))
    onEvent()
  }

  function forget(folder: string): void {
    for (const [path, watcher] of watchers) {
      if (path !== folder && !path.startsWith(folder + sep)) continue
      watcher.close()
      watchers.delete(path)
    }
  }

  return {
    async follow(paths) {
      const next = await foldersToWatch(paths)
      if (isClosed) return
      for (const [path, { identity }] of wanted) if (next.get(path)?.identity !== identity) forget(path)
      wanted = next
      for (const path of wanted.keys()) if (!watchers.has(path)) open(path)
    },
    close() {
      isClosed = true
      for (const path of watchers.keys()) forget(path)
    },
  }
}

/** Returns the folders by their real paths. */
async function foldersToWatch({ folders, files }: WatchedPaths): Promise<Map<string, WantedFolder>> {
  const wanted = new Map<string, WantedFolder>()
  const realPaths = new Map<string, string | null>()
  const [first = ''] = folders
  const project = dirname(dirname(await realpath(first).catch(() => first)))

  async function add(folder: string, name: string | null): Promise<void> {
    let known = wanted.get(folder)
    if (known === undefined) {
      // If the folder has just gone, the next scan finds that.
      const found = await stat(folder).catch(() => null)
      if (found?.isDirectory() !== true) return
      known = { identity: `${found.dev}:${found.ino}`, names: new Set() }
      wanted.set(folder, known)
    }
    if (name === null) known.names = null
    else known.names?.add(name)
  }

  /** Adds the way to a path, and returns the real path, or null if it does not exist. */
  async function walk(path: string, links = 0): Promise<string | null> {
    if (dirname(path) === path) return path
    if (links > linksMax || realPaths.has(path)) return realPaths.get(path) ?? null
    const folder = await walk(dirname(path), links)
    if (folder === null) return null
    const entry = join(folder, basename(path))
    const realPath = await readlink(entry).then(
      target => walk(resolve(folder, target), links + 1),
      (error: unknown) => (['ENOENT', 'ENOTDIR'].includes(codeOf(error)) ? null : entry),
    )
    // The folders above the project are busy, so they are watched only for a link or a missing entry.
    if (realPath !== entry || !(project + sep).startsWith(entry + sep)) await add(folder, basename(path))
    realPaths.set(path, realPath)
    return realPath
  }

  for (const folder of folders) {
    const realPath = await walk(folder)
    if (realPath !== null) await add(realPath, null)
  }
  for (const file of files) await walk(file)
  return wanted
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? ''
