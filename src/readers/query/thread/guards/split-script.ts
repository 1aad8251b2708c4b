// Splits an SQL script and classifies its statements without compiling them. Compiling costs more than running a typical statement,
// and the driver frees a compiled statement only in a garbage collection. SQLite's grammar decides both questions by keywords.

/**
 * - `ending` ends a transaction.
 * - `control` begins a transaction, or begins or ends a savepoint.
 * - `setup` attaches or detaches a database, or is a pragma.
 */
export type StatementKind = 'ending' | 'control' | 'setup' | 'other'

const comment = String.raw`--[^\n]*|/\*.*?(?:\*/|$)`
const string = "'[^']*'"
const quotedName = String.raw`"[^"]*"|\x60[^\x60]*\x60|\[[^\]]*\]`

/** The bounds on repetitions in these patterns keep a statement of many megabytes from overflowing their stack. */
const gap = new RegExp(String.raw`(?:\s+|${comment}){0,1000}`, 'sy')
const text = new RegExp(String.raw`(?:[^;'"\x60[/-]+|${string}|${quotedName}|${comment}|[^;]){0,1000}`, 'sy')
const word = /[\w$\u0080-\uffff]*/y
const notKeyword = new RegExp(`${string}|${quotedName}|${comment}`, 'gs')
const value = String.raw`\s*(?:(?:${string})+(?!\s*[='])|[\d.]+|null\b)`
const values = new RegExp(
  String.raw`(${string}|${quotedName})|${comment}|(?:(?:[(,=<>+*|]|-(?!-))(?:${value})?[\s)]*){1,1000}`,
  'gis',
)

const token = new RegExp(String.raw`${comment}|(${string}|${quotedName})|([\w$\u0080-\uffff]+|\S)`, 'gs')

const kinds: ReadonlyMap<string, StatementKind> = new Map([
  ...['commit', 'end', 'rollback'].map(keyword => [keyword, 'ending'] as const),
  ...['begin', 'savepoint', 'release'].map(keyword => [keyword, 'control'] as const),
  ...['attach', 'detach', 'pragma'].map(keyword => [keyword, 'setup'] as const),
])

function skip(pattern: RegExp, sql: string, start: number): number {
  pattern.lastIndex = start
  return pattern.test(sql) ? pattern.lastIndex : start
}

/** Repeats the pattern, which never begins with a semicolon. */
function skipAll(pattern: RegExp, sql: string, start: number): number {
  let [at, previous] = [start, -1]
  while (at > previous && at < sql.length && sql[at] !== ';') {
    previous = at
    at = skip(pattern, sql, at)
  }
  return at
}

/** Returns the next word in lower case, and the offset after it. The word is empty if another token comes first. */
export function wordAt(sql: string, from: number): readonly [word: string, end: number] {
  const start = skipAll(gap, sql, from)
  const end = skip(word, sql, start)
  return [sql.slice(start, end).toLowerCase(), end]
}

const beforeTrigger: ReadonlySet<string> = new Set([
  'explain',
  'query',
  'plan',
  'create',
  'temp',
  'temporary',
])

/** Whether the statement with this first word creates a trigger. */
const isTrigger = (sql: string, first: ReturnType<typeof wordAt>): boolean =>
  beforeTrigger.has(first[0]) ? isTrigger(sql, wordAt(sql, first[1])) : first[0] === 'trigger'

/** Returns the first statement from this offset on. It includes its semicolon, and the white space and comments after that. */
export function statementAt(
  sql: string,
  start: number,
): { readonly kind: StatementKind; readonly end: number } {
  let first = wordAt(sql, start)
  while (first[0] === '' && sql[first[1]] === ';') first = wordAt(sql, first[1] + 1)
  let end = skipAll(text, sql, first[1])
  // The body of a trigger consists of statements, and `end` follows the last one.
  for (let isOpen = isTrigger(sql, first); isOpen && end < sql.length; end = skipAll(text, sql, end + 1))
    isOpen = wordAt(sql, end + 1)[0] !== 'end'
  const isToSavepoint =
    first[0] === 'rollback' && /\bto\b/i.test(sql.slice(start, end).replace(notKeyword, ' '))
  return {
    kind: isToSavepoint ? 'control' : (kinds.get(first[0]) ?? 'other'),
    end: skipAll(gap, sql, Math.min(end + 1, sql.length)),
  }
}

/** Returns the tokens of a statement without its comments, in lower case unless they are quoted. */
export const sqlTokens = (sql: string): readonly string[] =>
  [...sql.matchAll(token)].flatMap(([, quoted, other]) => quoted ?? other?.toLowerCase() ?? [])

/** Returns a key that statements share if they differ only in their values, and so write the same tables. */
export const shapeOf = (sql: string): string => sql.replace(values, '$1 ').trim()
