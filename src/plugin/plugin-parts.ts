// The record of what one version of a plugin consists of: its own file first, and then the project's files that it has loaded or
// names. Packages in node_modules are not parts. See README.md.
import { createHash } from 'node:crypto'
import { basename, dirname, relative, sep } from 'node:path'

export interface FileHash {
  /** Absolute path. */
  readonly file: string
  /** The hex SHA-256 hash of the file. */
  readonly hash: string
}

export interface CodePart extends FileHash {
  readonly source: Uint8Array
  /** False if the plugin reaches the file through relative imports of ES modules alone. */
  readonly isLinked: boolean
  /** Whether Node.js or the plugin reads the file itself, so that a kept copy cannot replace it. */
  readonly isIncluded?: boolean
  /** What another loader, such as tsx, has made of the source. That loader reads only the disk, so a kept copy runs this. */
  readonly compiled?: string | undefined
}

export const hashBytes = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** The hex SHA-256 hash of a whole record. The plugin's own name and directory do not count, so a moved plugin keeps its hash. */
export function hashParts([own, ...others]: readonly CodePart[]): string {
  if (own === undefined) throw new Error('a plugin has one part at least')
  // A release may be deployed anywhere relative to the linked files.
  const nameOf = ({ file, isLinked }: CodePart): string =>
    isLinked ? basename(file) : relative(dirname(own.file), file).split(sep).join('/')
  const rows = others.map(part => `${nameOf(part)} ${part.hash}`)
  return hashBytes(Buffer.from(JSON.stringify([own.hash, rows.sort()])))
}

/** Returns the parts that the module hooks can load from a copy. */
export const copiedParts = (parts: readonly CodePart[]): readonly CodePart[] =>
  parts.filter(({ isIncluded }) => isIncluded !== true)

/** Returns the parts with another text in the plugin's own file. */
export function editOwnPart(parts: readonly CodePart[], edit: (text: string) => string): readonly CodePart[] {
  const [own, ...others] = parts
  if (own === undefined) return parts
  const text = Buffer.from(own.source).toString('utf8')
  const edited = edit(text)
  // A file that is not UTF-8 would not survive the round trip, and must keep its hash.
  if (edited === text) return parts
  const source = Buffer.from(edited)
  return [{ ...own, source, hash: hashBytes(source) }, ...others]
}
