// Decides which files of the static folder are public, and refuses a folder that must not be served.
import type { Stats } from 'node:fs'
import { realpath, stat } from 'node:fs/promises'
import { isAbsolute, join, relative, resolve, sep } from 'node:path'
import { GlynError, messageOf } from '../../core/errors.ts'

export interface StaticFolder {
  readonly folder: string
  /** What the folder must not hold, by description. */
  readonly privatePaths: Readonly<Record<string, unknown>>
}

export interface PublicFile {
  /** The static folder, without symbolic links. */
  readonly root: string
  /** Relative to `root`, with slashes, and without symbolic links. */
  readonly name: string
  readonly stats: Stats
}

/** Changes whenever a file is written or replaced. */
export const versionOf = ({ ino, size, ctimeMs }: Stats): string => `${ino} ${size} ${ctimeMs}`

export const isMissing = (error: unknown): boolean =>
  ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP'].includes((error as NodeJS.ErrnoException).code ?? '')

/** Dotfiles and `_headers` are private, but the top-level folder `.well-known` (RFC 8615) is not. */
export const isPublicName = (name: string): boolean =>
  !/(^|\/)\./.test(name.replace(/^\.well-known\//, '')) && !/^_headers(\.br|\.gz)?$/i.test(name)

/** Follows symbolic links only to other public files. */
export async function findFile(folder: string, wanted: string): Promise<PublicFile | undefined> {
  try {
    // The folder itself may be a link that each deployment changes.
    const root = await realpath(folder)
    const file = await realpath(join(root, wanted))
    const name = relative(root, file).replaceAll(sep, '/')
    if (isAbsolute(name) || !isPublicName(name)) return undefined
    const stats = await stat(file)
    return stats.isFile() ? { root, name, stats } : undefined
  } catch (error) {
    if (isMissing(error)) return undefined
    throw error
  }
}

/** Throws INVALID_CONFIGURATION. */
export async function checkFolder({ folder, privatePaths }: StaticFolder): Promise<void> {
  const refuse = (why: string): never => {
    throw new GlynError('INVALID_CONFIGURATION', `web-static ${folder} ${why}`)
  }
  const root = await realpath(folder).catch(error =>
    refuse(`cannot be read: ${messageOf(error)}. Build the page first`),
  )
  if (!(await stat(root)).isDirectory()) refuse('is not a folder; allowed: the folder with index.html')
  const holds = (outer: string, inner: string): boolean => join(inner, sep).startsWith(join(outer, sep))
  for (const [what, path] of Object.entries(privatePaths)) {
    if (typeof path !== 'string') continue
    // A path that does not exist yet is compared as it is written.
    const real = await realpath(path).catch(() => resolve(path))
    const isInData = what === 'the data directory' && holds(real, root)
    if (isInData || holds(root, real) || holds(folder, resolve(path)))
      refuse(
        `${isInData ? 'is inside' : 'holds'} ${what} (${path}), which would become public. Use a folder with only the built page, such as dist`,
      )
  }
}
