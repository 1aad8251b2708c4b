// Decides whether a read model must be rebuilt for the code of a query. Nodes and `glyn-node check` share this rule.
import { createHash } from 'node:crypto'
import { hashBytes, hashLinked, hashParts, type PluginPart } from '../../plugin/plugin-parts.ts'
import type { NormalQuery, QueryNames, QueryReads } from './define-query.ts'
import { findIncluded } from './included-files.ts'

/** The `includedHash` of kept code whose included files have changed. It keeps its read model, but other code cannot. */
export const mixedHash = 'mixed'

/** The properties of a query that its read model depends on. */
export interface QueryFingerprint {
  readonly version: number
  /** The hash of the query's file and its relative imports, or of the functions of a query that is passed in code. */
  readonly contentHash: string
  /** The hash of the project files that it imports by name. Older read models have none, and are assumed to match. */
  readonly linkedHash?: string | undefined
  /** The hash of its CommonJS and `.sql` files. Read models of 0.8.0 have none, and are assumed to match. */
  readonly includedHash?: string | undefined
  /** Its `filter` and `order`. Read models of 0.4.0 have none. See {@link selectionOf}. */
  readonly selection?: string | undefined
  /** Defaults to `code`. Only the value of the new code matters. */
  readonly rebuildOn?: NormalQuery['rebuildOn'] | undefined
}

/** Returns why the query `next` cannot continue with the read model of `built`, or null if it can. */
export function whyRebuilt(built: QueryFingerprint, next: QueryFingerprint): string | null {
  if (built.version !== next.version) return `version ${next.version} replaces version ${built.version}`
  // Without a recorded selection, only unchanged code proves that the filter and the order are the same.
  const isSelectionKnown = built.selection !== undefined && next.selection !== undefined
  if (next.rebuildOn !== 'version' || !isSelectionKnown) {
    if (built.contentHash !== next.contentHash) return 'the code of the query has changed'
    if (built.linkedHash !== undefined && built.linkedHash !== (next.linkedHash ?? ''))
      return 'project code that the query imports by a package name has changed'
    if (
      built.includedHash &&
      next.includedHash &&
      ![built.includedHash, mixedHash].includes(next.includedHash)
    )
      return 'a CommonJS or .sql file of the query has changed'
  }
  return isSelectionKnown && ![next.selection, inCausalOrder(next.selection)].includes(built.selection)
    ? 'the filter or the order of the query has changed'
    : null
}

/** Rows that were built in the causal order are also right for `order: 'partition'`. The reverse is not true. */
const inCausalOrder = (selection: string): string => selection.replace(/"partition"\]$/, 'null]')

/** `parts` are the files that the query was loaded from, its own file first. Pass null for a query that is given in code. */
export function fingerprintOf(query: NormalQuery, parts: readonly PluginPart[] | null): QueryFingerprint {
  const { version, rebuildOn, definition } = query
  const hashes =
    parts === null
      ? { contentHash: hashFunctions(query), linkedHash: '' }
      : { ...hashFiles(parts, query, definition ?? {}), includedHash: hashLinked(findIncluded(parts)) }
  return { version, ...hashes, selection: selectionOf(definition ?? {}), rebuildOn }
}

/** Encodes which events a query receives, and in which order. The order of the names in a filter does not count. */
export function selectionOf({ filter = {}, order }: Partial<Pick<QueryReads, 'filter' | 'order'>>): string {
  const sorted = (names: readonly string[] | undefined) => names && [...new Set(names)].sort()
  return JSON.stringify([sorted(filter.aggregateTypes), sorted(filter.eventTypes), order])
}

/** Hashes the files of a query. Renaming the query, declaring `rebuildOn` or `order: 'partition'`, or changing `copies` does not change the result. */
export function hashFiles(
  parts: readonly PluginPart[],
  names: QueryNames,
  { copies, order }: Pick<QueryReads, 'copies' | 'order'> = {},
): { readonly contentHash: string; readonly linkedHash: string } {
  const counted = withoutCopies(withoutRebuildOn(underFirstName({ parts }, names)), copies)
  const contentHash = hashParts(order === 'partition' ? withoutOrder(counted) : counted)
  return { contentHash, linkedHash: hashLinked(parts) }
}

/**
 * Hashes the code of a query that was passed as an object and so has no file. The result is the hex SHA-256 of the
 * source text of everything that fills the read model. Captured variables are not covered, so authors must raise
 * `version` when those change.
 */
export function hashFunctions({ formerly, definition, call }: NormalQuery): string {
  const { filter = null, init, handle, onMessage, order } = definition ?? {}
  // These fields were added in a later release. A query without them must keep its hash.
  const later = [onMessage, order].filter(part => part !== undefined && part !== 'partition')
  const parts = [formerly, filter, init, handle, call, ...later]
  const texts = parts.map(part => (typeof part === 'function' ? String(part) : JSON.stringify(part ?? null)))
  return createHash('sha256').update(JSON.stringify(texts)).digest('hex')
}

/**
 * Returns the parts of the code as they were before the query was renamed. If only `name` and `formerly` changed, the
 * hash stays the same and the read model is not rebuilt.
 */
export function underFirstName(
  { parts }: { readonly parts: readonly PluginPart[] },
  { name, formerly }: QueryNames,
): readonly PluginPart[] {
  if (name === formerly) return parts
  const quoted = (value: string): string => `(['"\`])${value}\\1`
  return editOwnPart(parts, text =>
    text
      .replace(new RegExp(`\\s*\\bformerly\\s*:\\s*${quoted(formerly)}\\s*,?`), '')
      .replace(new RegExp(`(?<=\\bname\\s*:\\s*)${quoted(name)}`), `$1${formerly}$1`),
  )
}

const withoutRebuildOn = (parts: readonly PluginPart[]): readonly PluginPart[] =>
  editOwnPart(parts, text => text.replace(/\s*\brebuildOn\s*:\s*(['"`])(?:version|code)\1(?:\s*,)?/, ''))

const withoutOrder = (parts: readonly PluginPart[]): readonly PluginPart[] =>
  editOwnPart(parts, text => text.replace(/\s*\border\s*:\s*(['"`])partition\1(?:\s*,)?/, ''))

/** The word may also occur in the code of a query that is not placed, whose hash must not change. */
const withoutCopies = (parts: readonly PluginPart[], copies: number | undefined): readonly PluginPart[] =>
  copies === undefined
    ? parts
    : editOwnPart(parts, text => text.replace(new RegExp(`\\s*\\bcopies\\s*:\\s*${copies}\\b(?:\\s*,)?`), ''))

function editOwnPart(parts: readonly PluginPart[], edit: (text: string) => string): readonly PluginPart[] {
  const [own, ...others] = parts
  if (own === undefined) return parts
  const text = Buffer.from(own.source).toString('utf8')
  const edited = edit(text)
  // A file that is not UTF-8 would not survive the round trip, and must keep its hash.
  if (edited === text) return parts
  const source = Buffer.from(edited)
  return [{ ...own, source, hash: hashBytes(source) }, ...others]
}
