// Binds and reaches a node's control socket at a path of any length, and replaces stale sockets. On Windows, binding a
// path fails with EACCES. The node then listens on a named pipe, and writes the pipe's name to a file at the socket's
// path.
import { randomBytes } from 'node:crypto'
import { chmod, lstat, mkdtemp, readFile, rename, stat, symlink, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { GlynError } from '../../core/errors.ts'
import { removeFile, removeScratch } from '../../machine/remove-file.ts'

export const controlSocketName = 'control.sock'

/** `sun_path` holds 108 bytes on Linux and 104 on macOS and the BSDs, the final zero included. */
export const socketPathBytesMax = 103
const probeMsMax = 1000
/** A larger file at the socket's path is not a pipe name. */
const pipeNameBytesMax = 4096
const pipePrefix = String.raw`\\.\pipe\glyn-node-`

export interface ReachableSocket {
  /** An alias of the socket that is short enough for the operating system. */
  readonly path: string
  /** Removes the alias. */
  release(): Promise<void>
}

/** Resolves `socketPath` to a path that can be connected to. The result may change when the node restarts. */
export async function reachSocket(socketPath: string): Promise<ReachableSocket> {
  const pipe = await pipeAt(socketPath)
  return pipe?.startsWith(pipePrefix) ? { path: pipe, release: async () => {} } : shorten(pipe ?? socketPath)
}

/**
 * Returns a path of at most {@link socketPathBytesMax} bytes for the socket. A longer path is reached through a
 * symbolic link to its directory, created in the temporary directory.
 */
async function shorten(socketPath: string): Promise<ReachableSocket> {
  const path = resolve(socketPath)
  // Windows uses a pipe instead, and lets few users create links.
  if (process.platform === 'win32' || Buffer.byteLength(path) <= socketPathBytesMax)
    return { path, release: async () => {} }
  const temporary = Buffer.byteLength(tmpdir()) <= 60 ? tmpdir() : '/tmp'
  const folder = await mkdtemp(join(temporary, 'glyn-'))
  await symlink(dirname(path), join(folder, 'd'), 'dir')
  return {
    path: join(folder, 'd', basename(path)),
    release: async () => void removeScratch(folder),
  }
}

/**
 * Binds to a temporary path, sets mode 0600 and renames atomically, so that no client sees an unprotected or foreign
 * socket. Returns a function that removes the socket. Throws ALREADY_RUNNING if a process is listening there, and
 * INVALID_ARGUMENT if the path is not a socket.
 */
export async function bindSocket(
  socketPath: string,
  listen: (path: string) => Promise<void>,
): Promise<() => Promise<void>> {
  await refuseIfTaken(socketPath)
  const socket = await shorten(socketPath)
  try {
    const temporary = join(dirname(socket.path), `.${process.pid % 100_000}.sock`)
    await removeFile(temporary)
    await listen(temporary).catch(async (error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error
      // On systems without named pipes, this is a socket in the working directory.
      const pipe = pipePrefix + randomBytes(16).toString('hex')
      // If EACCES meant that the directory is read-only, this write fails too.
      await writeFile(temporary, resolve(pipe))
      await listen(pipe)
    })
    await chmod(temporary, 0o600)
    await rename(temporary, socket.path)
    const { ino } = await stat(socketPath)
    return async () => {
      const found = await stat(socketPath).catch(() => null)
      if (found?.ino === ino) await removeFile(socketPath)
    }
  } finally {
    await socket.release()
  }
}

/** Returns the pipe name stored in the file at `path`, or null if it is not such a file. */
async function pipeAt(path: string): Promise<string | null> {
  const found = await lstat(path).catch(() => null)
  if (found?.isFile() !== true || found.size > pipeNameBytesMax) return null
  const text = await readFile(path, 'utf8')
  return text.includes(pipePrefix) ? text : null
}

async function refuseIfTaken(shown: string): Promise<void> {
  const found = await lstat(shown).catch(() => null)
  if (found === null) return
  const { path, release } = await reachSocket(shown)
  try {
    if (!found.isSocket() && (await pipeAt(shown)) === null) {
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${shown} is not a socket; move it away, because the node needs this path for its control socket`,
      )
    }
    if (await isListening(path)) {
      throw new GlynError(
        'ALREADY_RUNNING',
        `another process is listening at ${shown}; stop it or use another --data-dir`,
      )
    }
  } finally {
    await release()
  }
}

const isListening = (path: string): Promise<boolean> =>
  new Promise(resolve => {
    const socket = connect(path)
    const end = (isAlive: boolean): void => {
      socket.destroy()
      resolve(isAlive)
    }
    socket.setTimeout(probeMsMax, () => end(true))
    socket.once('connect', () => end(true))
    socket.once('error', () => end(false))
  })
