// Lists the files of a folder, and decides which are plugins and why the others are not.
import { readdir, readFile } from 'node:fs/promises'
import { basename, extname, join, resolve } from 'node:path'
import { messageOf } from '../core/errors.ts'
import { isShortage } from '../machine/machine-faults.ts'
import { withoutScope } from './module-scope.ts'
import { hashBytes } from './plugin-parts.ts'

export interface PluginFile {
  /** Absolute path. */
  readonly file: string
  /** The hex SHA-256 hash of the file. Once it is loaded, its imports count too (see `hashParts`). */
  readonly contentHash: string
  /**
   * A hex id for one reload. The plugin and its relative imports are loaded afresh, and plugins of the same generation
   * share those modules.
   */
  readonly generation?: string
  /** Imports the file under its plain URL, so that a plugin that imports it too gets the same instance. */
  readonly isCompanion?: boolean
}

export interface IgnoredFile {
  /** Absolute path. */
  readonly file: string
  readonly why: string
}

export interface FailedFile {
  /** Absolute path. */
  readonly file: string
  /** Includes the path and the cause. */
  readonly message: string
  readonly stack: string | null
}

export interface PluginFiles {
  /** Sorted by name. */
  readonly files: readonly PluginFile[]
  readonly failed: readonly FailedFile[]
  readonly ignored: readonly IgnoredFile[]
  /** Files whose names start with `_`. Plugins may import them. */
  readonly helpers: readonly PluginFile[]
}

/** Lists a folder. A missing folder counts as empty, and is noted in `ignored`. */
export async function listPluginFiles(directory: string): Promise<PluginFiles> {
  const files: PluginFile[] = []
  const failed: FailedFile[] = []
  const ignored: IgnoredFile[] = []
  const helpers: PluginFile[] = []
  const folder = resolve(directory)
  let names: string[]
  try {
    names = (await readdir(folder)).sort()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') {
      ignored.push({ file: folder, why: 'the directory does not exist' })
    } else {
      failed.push(failureOf(folder, 'cannot be listed', error))
    }
    return { files, failed, ignored, helpers }
  }
  for (const name of names) {
    const file = join(folder, name)
    const why = whyIgnored(name)
    if (why !== null) ignored.push({ file, why })
    if (why !== null && !isHelper(name)) continue
    try {
      const plugin = { file, contentHash: hashBytes(await readFile(file)) }
      if (why === null) files.push(plugin)
      else helpers.push(plugin)
    } catch (error) {
      if (why !== null && !isShortage(error)) continue
      if ((error as NodeJS.ErrnoException).code === 'EISDIR') ignored.push({ file, why: 'it is a directory' })
      else failed.push(failureOf(file, 'cannot be read', error))
    }
  }
  return { files, failed, ignored, helpers }
}

/** Returns why the user has excluded the file, or null. */
export function whyExcluded(name: string): string | null {
  if (name.startsWith('.')) return 'its name starts with .'
  if (name.startsWith('_')) return 'its name starts with _ (a helper of other files)'
  if (/\.d\.[cm]?ts$/.test(name)) return 'it holds declarations only'
  if (/\.(test|spec)\.[cm]?[jt]s$/.test(name)) return 'it is a test'
  return null
}

/** Returns why the file is not a plugin, or null if it is one. */
export function whyIgnored(name: string): string | null {
  const excluded = whyExcluded(name)
  if (excluded !== null) return excluded
  if (!pluginExtensions.includes(extname(name))) {
    return `its extension is ${extname(name) === '' ? 'missing' : extname(name)}; allowed: ${pluginExtensions.join(', ')}`
  }
  return null
}

const isHelper = (name: string): boolean =>
  name.startsWith('_') && [...pluginExtensions, '.json'].includes(extname(name))

/** Returns `bank-account` for `/config/aggregates/bank-account.ts`. */
export const stemOf = (file: string): string => basename(file, extname(file))

/** Creates a failure with the message `<file>: <what>: <cause>`. Rethrows a shortage, which says nothing about the file. */
export function failureOf(file: string, what: string, error: unknown): FailedFile {
  if (isShortage(error)) throw error
  const cause = messageOf(error)
  return { file, message: `${file}: ${what}: ${cause}`, stack: plainStack(error) }
}

/** Returns the result for a file that cannot be read. Rethrows a shortage, which says nothing about the file. */
export function unlessShortage<Result>(error: unknown, fallback: Result): Result {
  if (isShortage(error)) throw error
  return fallback
}

/** The error code stands in for the hash, so it counts as a change, and the loader reports the cause. */
export const hashOfUnreadable = (error: unknown): string =>
  unlessShortage(error, `${(error as NodeJS.ErrnoException).code}`)

/** The URL query parameter with which every plugin is imported. See `importPlugin`. */
export const contentParameter = 'content'

/** Returns the error's stack without the URL query of plugin paths, or null if it has none. */
export function plainStack(error: unknown): string | null {
  if (!(error instanceof Error) || error.stack === undefined) return null
  return withoutScope(error.stack).replaceAll(contentSuffix, '')
}

const contentSuffix = new RegExp(`\\?${contentParameter}=[0-9a-f]{16}`, 'g')

const pluginExtensions: readonly string[] = ['.ts', '.js', '.mjs']
