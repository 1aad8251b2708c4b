// Reads what a search in a full-text table would find. `select *` does not show that, because it reads only the content.
import { hash } from 'node:crypto'
import type { Database } from 'better-sqlite3'
import { LRUCache } from 'lru-cache'
import { quoted, virtualTables } from '../thread/scrub/virtual-tables.ts'
import { type Row, toLiteral } from './unmatched-rows.ts'

export interface FullTextIndex {
  readonly name: string
  readonly kind: string
  readonly sql: string
  /** The table that holds the text. It is empty if there is none, and undefined if the index has its own copy. */
  readonly content: string | undefined
  /** Whether the rowids are values of the query. Otherwise SQLite may have numbered the rows in their order. */
  readonly hasOwnIds: boolean
  /** Whether `select *` works. */
  readonly hasRows: boolean
}

export const termColumns = ['term', 'document', 'column', 'offset']

const documentsMax = 100_000

/** A comment, a quoted string or name, a word, or one other character. */
const sqlToken = /--.*|\/\*[\s\S]*?\*\/|(['"`])(?:(?!\1)[\s\S]|\1\1)*\1|\[[^\]]*\]|[\w$\u0080-\uffff]+|\S/g

function optionOf(sql: string, name: string): string | undefined {
  const tokens = (sql.match(sqlToken) ?? []).filter(token => !/^(--|\/\*)/.test(token))
  const at = tokens.findIndex(
    (token, index) =>
      token.toLowerCase() === name && tokens[index + 1] === '=' && /^[(,]$/.test(tokens[index - 1] ?? ''),
  )
  if (at === -1) return undefined
  const value = tokens[at + 2] ?? ''
  const [quote = ''] = value
  if (/^[,)]$/.test(value)) return ''
  return /['"`[]/.test(quote) ? value.slice(1, -1).replaceAll(quote + quote, quote) : value
}

function hasRowidAlias(db: Database, table = ''): boolean {
  // A view has no key, and may be unreadable.
  const keys = db.prepare(
    `select lower(info.type) from pragma_table_list(?) as list, pragma_table_info(list.name, 'main') as info
     where list.type in ('table', 'shadow') and pk > 0`,
  )
  return table !== '' && keys.pluck().all(table).join() === 'integer'
}

/** SQLite derives an index from its own copy of the text, so the same rows and the same declaration give the same terms. */
export const mayDifferInTerms = ([one, other]: readonly (FullTextIndex | undefined)[]): boolean =>
  one?.sql !== other?.sql || one?.content !== undefined

export const fullTextIndexes = (db: Database): readonly FullTextIndex[] =>
  virtualTables(db)
    .filter(({ kind }) => /^fts[345]$/.test(kind))
    .map(({ name, kind, sql }) => {
      const content = optionOf(sql, 'content')
      const hasOwnIds =
        content === '' ||
        (optionOf(sql, 'content_rowid') ?? 'rowid') !== 'rowid' ||
        hasRowidAlias(db, content)
      const hasRows = content !== '' || (kind === 'fts5' && optionOf(sql, 'columnsize') !== '0')
      return { name, kind, sql, content, hasOwnIds, hasRows }
    })

/** FTS3 and FTS4 only count the documents of a term. That suffices only if SQLite keeps the index in step with the content. */
export const hidesDocuments = ({ kind, content }: FullTextIndex): boolean =>
  kind !== 'fts5' && content !== undefined

/** Yields each occurrence of a term in {@link termColumns}, or for FTS3 and FTS4 the counts of each term. */
export function* readTerms(db: Database, { name, kind, hasOwnIds }: FullTextIndex): Generator<Row> {
  const prepare = (sql: string) => db.prepare<unknown[], Row>(sql).raw().safeIntegers()
  const terms =
    kind === 'fts5' ? `fts5vocab(main, ${quoted(name)}, instance)` : `fts4aux(main, ${quoted(name)})`
  db.exec(`drop table if exists temp.glyn_terms; create virtual table temp.glyn_terms using ${terms}`)
  const columns = kind === 'fts5' ? '*' : `term, occurrences || ' times in ' || documents, col, null`
  const occurrences = prepare(`select ${columns} from temp.glyn_terms`)
  if (kind !== 'fts5' || hasOwnIds) return yield* occurrences.iterate()
  // The order of rows never counts, so a document is identified by its content.
  const find = prepare(`select * from main.${quoted(name)} where rowid = ?`)
  const documents = new LRUCache<bigint, string>({
    max: documentsMax,
    memoMethod: id => hash('sha256', find.get(id)?.map(toLiteral).join() ?? '').slice(0, 16),
  })
  for (const [term = null, id, ...where] of occurrences.iterate())
    yield [term, documents.memo(id as bigint), ...where]
}
