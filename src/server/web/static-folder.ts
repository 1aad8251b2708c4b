// Decides which files of the static folder are public, and refuses a folder that must not be served.
import type { Stats } from 'node:fs'
import { realpath, stat } from 'node:fs/promises'
import { isAbsolute, join, relative, resolve, sep } from 'node:path'
import { GlynError, messageOf } from '../../core/errors.ts'
import { inCurrentVersion, mountedPath } from '../../machine/volume-versions.ts'

export interface StaticFolder {
  readonly folder: string
  /** What the folder must not hold, by description. */
  readonly privatePaths: Readonly<Record<string, unknown>>
}

export interface PublicFile {
  /** The static folder. Like `name`, it has no symbolic links, except those of a ConfigMap. */
  readonly root: string
  /** Relative to `root`, with slashes. */
  readonly name: string
  readonly realPath: string
  readonly stats: Stats
}

/** Changes whenever a file is written or replaced. */
export const versionOf = ({ dev, ino, size, ctimeMs }: Stats): string => `${dev} ${ino} ${size} ${ctimeMs}`

export const isMissing = (error: unknown): boolean =>
  ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP'].includes((error as NodeJS.ErrnoException).code ?? '')

/** Dotfiles and `_headers` are private, but the top-level folder `.well-known` (RFC 8615) is not. */
export const isPublicName = (name: string): boolean =>
  !/(^|\/)\./.test(name.replace(/^\.well-known\//, '')) && !/^_headers(\.br|\.gz)?$/i.test(name)

/** Turns the error of a missing file into undefined. */
export function unlessMissing(error: unknown): undefined {
  if (!isMissing(error)) throw error
}

/** Follows symbolic links only to other public files. */
export async function findFile(folder: string, wanted: string): Promise<PublicFile | undefined> {
  const find = () => followLinks(folder, wanted).catch(unlessMissing)
  // If a deployment has switched a link during the first attempt, the file seemed to be missing or private.
  return (await find()) ?? (await find())
}

async function followLinks(folder: string, wanted: string): Promise<PublicFile | undefined> {
  // The folder itself may be a link that each deployment changes.
  const root = asFolder(await realpath(folder))
  const realPath = await realpath(join(root, wanted))
  const mounted = mountedPath(realPath)
  const name = relative(root, mounted).replaceAll(sep, '/')
  if (isAbsolute(name) || !isPublicName(name)) return undefined
  // Of the hidden folders in a ConfigMap, only the current version is public.
  if (mounted !== realPath && (await realpath(inCurrentVersion(realPath))) !== realPath) return undefined
  const stats = await stat(realPath)
  return stats.isFile() ? { root, name, realPath, stats } : undefined
}

const asFolder = (path: string): string => mountedPath(join(path, sep))

/** Throws INVALID_CONFIGURATION. */
export async function checkFolder({ folder, privatePaths }: StaticFolder): Promise<void> {
  const refuse = (why: string): never => {
    throw new GlynError('INVALID_CONFIGURATION', `web-static ${folder} ${why}`)
  }
  const root = await realpath(folder).catch(error =>
    refuse(`cannot be read: ${messageOf(error)}. Build the page first`),
  )
  if (!(await stat(root)).isDirectory()) refuse('is not a folder; allowed: the folder with index.html')
  const holds = (outer: string, inner: string): boolean => asFolder(inner).startsWith(asFolder(outer))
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
