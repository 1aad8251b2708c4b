// The hashes of a plugin's source that are stored: they identify snapshots and read models, and members compare them. Any change
// of a result, including one of the patterns, discards snapshots and rebuilds read models.
import { basename, dirname, join, relative, sep } from 'node:path'
import { readIfPossible } from './named-files.ts'
import { type CodePart, copiedParts, editOwnPart, type FileHash, hashBytes } from './plugin-parts.ts'
import { findByName } from './scan-module.ts'

export interface SourceHashes {
  /** Of the plugin's file and its relative imports, or of the functions of a query that is passed in code. */
  readonly contentHash: string
  /** Of the project files that it imports by name. Older read models have none, and are assumed to match. */
  readonly linkedHash?: string | undefined
  /** Of a query's CommonJS and `.sql` files. Read models of 0.8.0 have none, and are assumed to match. */
  readonly includedHash?: string | undefined
}

export function sourceHashes(all: readonly CodePart[]): Record<'contentHash' | 'linkedHash', string> {
  const parts = copiedParts(all)
  const [own, ...others] = parts.filter(({ isLinked }) => !isLinked)
  if (own === undefined) throw new Error('a plugin has one part at least')
  const folder = dirname(own.file)
  const rows = others.map(({ file, hash }) => [relative(folder, file).split(sep).join('/'), hash] as const)
  rows.sort(([a], [b]) => (a < b ? -1 : 1))
  return {
    contentHash: rows.length === 0 ? own.hash : hashBytes(Buffer.from(JSON.stringify([own.hash, rows]))),
    linkedHash: hashLinked(parts.filter(({ isLinked }) => isLinked)),
  }
}

function hashLinked(parts: readonly FileHash[]): string {
  const rows = parts.map(({ file, hash }) => `${basename(file)} ${hash}`)
  return rows.length === 0 ? '' : hashBytes(Buffer.from(rows.sort().join('\n')))
}

/** The hash that members compare, whichever releases they run. */
export function hashForMembers(parts: readonly CodePart[]): string {
  const { contentHash, linkedHash } = sourceHashes(parts)
  return hashBytes(Buffer.from(`${contentHash} ${linkedHash}`))
}

export function querySourceHashes(
  parts: readonly CodePart[],
  { name, formerly, copies }: { name: string; formerly: string; copies: number | undefined },
): SourceHashes {
  const quoted = (value: string): string => `(['"\`])${value}\\1`
  const without = (text: string, key: string, value: string): string =>
    text.replace(new RegExp(`\\s*\\b${key}\\s*:\\s*${value}(?:\\s*,)?`), '')
  const counted = editOwnPart(parts, original => {
    let text = original
    if (name !== formerly)
      text = text
        .replace(new RegExp(`\\s*\\bformerly\\s*:\\s*${quoted(formerly)}\\s*,?`), '')
        .replace(new RegExp(`(?<=\\bname\\s*:\\s*)${quoted(name)}`), `$1${formerly}$1`)
    text = without(text, 'rebuildOn', quoted('(?:version|code)'))
    return copies === undefined ? text : without(text, 'copies', `${copies}\\b`)
  })
  return { ...sourceHashes(counted), includedHash: hashIncluded(parts) }
}

const commonJs = /\brequire\(\s*['"`]([^'"`\n]+)|\b(?:from|import)[\s(]*['"]([^'"\n]+\.c[jt]s)['"]/g
const sqlPath = /(?<=['"`}])[^'"`}\n]+\.sql(?=['"`])/g
const packageOrData = /[\\/]node_modules[\\/]|\.json$/
const writesFiles = /\b(?:writeFile|appendFile|createWriteStream|openSync|open\()/

/** Hashes the files as they are on disk now. */
export function hashIncluded(parts: readonly CodePart[]): string {
  const sources = new Map(copiedParts(parts).map(({ file, source }) => [file, source]))
  const found: FileHash[] = []
  let mayWrite = false
  for (const [importer, bytes] of sources) {
    if (!/\.[cm]?[jt]s$/.test(importer)) continue
    const code = new TextDecoder().decode(bytes).replaceAll(/^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm, '')
    const modules = [...code.matchAll(commonJs)].flatMap(([, required, imported = '']) =>
      findByName(required ?? imported, importer),
    )
    mayWrite ||= writesFiles.test(code)
    for (const file of [
      ...modules,
      ...(code.match(sqlPath) ?? []).map(path => join(dirname(importer), path)),
    ]) {
      const source = sources.has(file) || packageOrData.test(file) ? null : readIfPossible(file)
      if (source === null) continue
      sources.set(file, source)
      found.push({ file, hash: hashBytes(source) })
    }
  }
  return hashLinked(mayWrite ? found.filter(({ file }) => !file.endsWith('.sql')) : found)
}

/** The hash of kept code whose included files have changed. That code keeps its read model, but other code cannot. */
export const mixedHash = 'mixed'

export const haveSameCode = (built: SourceHashes, next: SourceHashes): boolean =>
  built.contentHash === next.contentHash &&
  (built.linkedHash === undefined || built.linkedHash === (next.linkedHash ?? '')) &&
  (!built.includedHash || !next.includedHash || [built.includedHash, mixedHash].includes(next.includedHash))
