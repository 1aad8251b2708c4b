// The files that make up one version of a plugin, and so define its identity: the plugin itself, its relative imports,
// and the project files that it imports by name (a package of the same repository, or an entry of `imports` in
// package.json). Its dependencies in node_modules are not parts.
import { createHash } from 'node:crypto'
import { basename, dirname, relative, sep } from 'node:path'

export interface PluginPart {
  /** Absolute path. */
  readonly file: string
  /** The hex SHA-256 hash of the file. */
  readonly hash: string
  readonly source: Uint8Array
  /** Whether the file was imported by name, directly or through another linked part. */
  readonly isLinked: boolean
}

/** A part without its source. */
export type CodePart = Omit<PluginPart, 'source'>

export const hashBytes = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/**
 * Returns a hex SHA-256 hash: that of the plugin's file if it has no other parts, or else one over all parts and their
 * relative paths. The plugin's own name and directory do not count, so a moved plugin keeps its hash. Linked parts are
 * hashed separately, because earlier releases did not count them and what those releases built must stay valid.
 */
export function hashParts(parts: readonly CodePart[]): string {
  const [own, ...others] = parts.filter(({ isLinked }) => !isLinked)
  if (own === undefined) throw new Error('a plugin has one part at least')
  if (others.length === 0) return own.hash
  const folder = dirname(own.file)
  const rows = others.map(({ file, hash }) => [relative(folder, file).split(sep).join('/'), hash] as const)
  rows.sort(([a], [b]) => (a < b ? -1 : 1))
  return hashBytes(Buffer.from(JSON.stringify([own.hash, rows])))
}

/** Returns the hex SHA-256 hash of the linked parts, regardless of their directories. Empty if there are none. */
export function hashLinked(parts: readonly CodePart[]): string {
  const rows = parts.filter(({ isLinked }) => isLinked).map(({ file, hash }) => `${basename(file)} ${hash}`)
  return rows.length === 0 ? '' : hashBytes(Buffer.from(rows.sort().join('\n')))
}
