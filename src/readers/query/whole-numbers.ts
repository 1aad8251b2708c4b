// Finds the columns in which a whole number has become a text such as `666.0`. The driver binds every number as a real,
// and SQLite keeps the fraction when it converts one to text. Tests and `check` look for that; a node does not.
import type { Database, Statement } from 'better-sqlite3'
import type { ReadModel } from './thread/read-model/read-model.ts'

/** How SQLite writes a whole real. Large ones get an exponent. */
const wholeReal = /(?<![\d.])\d+\.(?:\d+e\+\d+|0(?!\d))/g
const exponentFrom = 1e15
/** Beyond this many, every number counts as bound, and every text as the query's own. */
const rememberedMax = 100_000

export const describeWholeNumbers = (columns: readonly string[]): string =>
  `stores whole numbers as text with a fraction, such as '666.0' for 666, in ${columns.join(', ')}`

export const wholeNumbersRemedy =
  'Bind String(value) or BigInt(value), also in comparisons, or declare the column as integer.'

/**
 * Records what the query's writes bind from now on. The returned function lists the columns, as `table.column`, with a text
 * that was bound as a number. A text such as the version `1.0`, which the query has bound or written itself, does not count.
 */
export function watchWholeNumbers({ db, own }: Pick<ReadModel, 'db' | 'own'>): () => readonly string[] {
  const numbers = new Set<number>()
  const texts = new Set<string>()

  function remember(value: unknown): void {
    if (typeof value === 'number') {
      if (Number.isInteger(value) && numbers.size < rememberedMax)
        numbers.add(Math.min(Math.abs(value), exponentFrom))
    } else if (typeof value === 'string') {
      if (texts.size < rememberedMax) for (const text of value.match(wholeReal) ?? []) texts.add(text)
    } else if (typeof value === 'object' && value !== null && !ArrayBuffer.isView(value))
      for (const part of Object.values(value)) if (Object(part) !== part) remember(part)
  }

  const { prepare, exec } = db
  db.exec = script => {
    remember(script)
    return exec.call(db, script)
  }
  db.prepare = ((source: string) => {
    const statement = prepare.call(db, source) as Statement
    if (statement.readonly) return statement
    remember(source)
    for (const name of ['run', 'get', 'all', 'iterate', 'bind'] as const) {
      const call = statement[name] as (...values: unknown[]) => never
      statement[name] = (...values: unknown[]) => {
        values.forEach(remember)
        return call.apply(statement, values)
      }
    }
    return statement
  }) as Database['prepare']

  const wasNumber = (text: string): boolean =>
    !texts.has(text) && (numbers.size === rememberedMax || numbers.has(Math.min(Number(text), exponentFrom)))

  function hasWholeNumber([table, column]: readonly [string, string]): boolean {
    // In JSON, 666.0 is still a number.
    const values = own.prepare<[], string>(
      `select value from (select ${quoted(column)} as value from main.${quoted(table)})
       where typeof(value) = 'text' and (value || ' ' glob '*[0-9].0[^0-9]*' or value glob '*[0-9]e+[0-9]*')
         and not (value glob '[[{]*' and json_valid(value))`,
    )
    for (const value of values.pluck().iterate()) if (value.match(wholeReal)?.some(wasNumber)) return true
    return false
  }

  return () => {
    if (numbers.size === 0 || texts.size >= rememberedMax) return []
    const columns = own.prepare<[], [string, string]>(
      `select t.name, c.name from pragma_table_list t, pragma_table_info(t.name, 'main') c
       where t.schema = 'main' and t.type = 'table' and t.name not glob 'glyn_*' and t.name not glob 'sqlite_*'
       order by t.name, c.cid`,
    )
    return columns
      .raw()
      .all()
      .filter(hasWholeNumber)
      .map(names => names.join('.'))
  }
}

const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`
