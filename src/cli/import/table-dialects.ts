// How each database spells NULL, empty text, escapes and booleans in an export, and how to recognise such a file.
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import type { Field } from './record-columns.ts'

export interface DatabaseDialect {
  /** The command that writes this dialect. */
  readonly command: string
  readonly delimiters: readonly string[]
  /** An unquoted cell with this text is NULL. */
  readonly nullText: string
  /** What each character means after a backslash. A dialect without escapes quotes its cells instead. */
  readonly escapes?: Readonly<Record<string, string>>
  /** Whether an unquoted cell may contain a carriage return. */
  readonly hasBareReturns?: boolean
  /** The spellings of false and true, unless they are numbers. */
  readonly booleans?: readonly [string, string]
}

const databaseDialects = {
  'postgres-csv': {
    command: 'COPY … TO STDOUT (FORMAT csv, HEADER)',
    delimiters: [',', ';', '\t', '|'],
    nullText: '',
    booleans: ['f', 't'],
  },
  'postgres-text': {
    command: 'COPY … TO STDOUT (HEADER)',
    delimiters: ['\t'],
    nullText: '\\N',
    escapes: { '\\': '\\', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' },
    booleans: ['f', 't'],
  },
  mysql: {
    command: 'mysql -B',
    delimiters: ['\t'],
    nullText: 'NULL',
    escapes: { '\\': '\\', 0: '\0', n: '\n', t: '\t' },
    hasBareReturns: true,
    // These are the values of BIT(1). BOOLEAN is an integer type.
    booleans: ['\0', '\x01'],
  },
  // The shell's modes `list` and `tabs` escape nothing, so their output cannot be read reliably.
  sqlite: { command: 'sqlite3 -csv -header -escape off', delimiters: [',', ';'], nullText: '' },
} as const satisfies Record<string, DatabaseDialect>

type DatabaseName = keyof typeof databaseDialects

/** `plain` is a table from a spreadsheet or an editor. */
export type DialectName = DatabaseName | 'plain'

export const databaseOf = (name: DialectName | undefined): DatabaseDialect | undefined =>
  name === undefined || name === 'plain' ? undefined : databaseDialects[name]

/** Parses `--dialect`. Throws INVALID_ARGUMENT. */
export function parseDialect(text: string): DialectName {
  const name = text.toLowerCase()
  if (name === 'plain' || Object.hasOwn(databaseDialects, name)) return name as DialectName
  const all = Object.entries(databaseDialects).map(([one, { command }]) => `${one} for \`${command}\``)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `--dialect is ${JSON.stringify(text)}; allowed: ${all.join(', ')}, or plain for any other table`,
  )
}

/** Throws INVALID_ARGUMENT for an escape that the database never writes, because the file then has another dialect. */
export function unescapeCell(cell: string, { escapes, command }: DatabaseDialect, where: string): string {
  if (escapes === undefined) return cell
  return cell.replaceAll(/\\(.?)/gsu, (found, character: string) => {
    const meaning = escapes[character]
    if (meaning !== undefined) return meaning
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${where}: a cell contains ${found}, which \`${command}\` does not write. Check --dialect, or export the table with that command`,
    )
  })
}

/** Returns how a new `sqlite3` shell has probably spelt a control character, such as `^M` for a carriage return. */
export const findEscapedControl = (cell: string): string | undefined => /\^[A-HK-Z[]/.exec(cell)?.[0]

/** A cell that has another value if a database wrote the file. */
export interface ExportSign {
  /** Says how the cell is read without a dialect. */
  readonly reading: string
  readonly dialects: readonly DatabaseName[]
}

const sqlTime = /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d/
/** Hardly any other program writes an offset without minutes. */
const postgresTime = / \d\d:\d\d:[\d.]+[+-]\d\d$/
const tabbed = ['postgres-text', 'mysql'] as const

/** `bare` is the cell as the file spells it, or null if it is quoted. `time` is the same for the time of its row. */
export function findExportSign(
  { field, cell, bare }: { readonly field: Field; readonly cell: string; readonly bare: string | null },
  { hasTabs, time }: { readonly hasTabs: boolean; readonly time: string },
): ExportSign | undefined {
  const sign = (reading: string, ...dialects: DatabaseName[]): ExportSign => ({ reading, dialects })
  if (field.isJson && (bare === 't' || bare === 'f'))
    return sign(`${bare} is not read as a boolean`, hasTabs ? 'postgres-text' : 'postgres-csv')
  if (hasTabs && bare !== null) {
    if (bare === '\\N') return sign('\\N is read as text', 'postgres-text')
    if (bare === 'NULL') return sign('NULL is read as text', 'mysql')
    const escapes = bare.match(/\\.?/g)
    // A Windows path usually has a backslash that is no escape.
    if (escapes?.every(one => /^.[\\0bfnrtv]/.test(one)))
      return sign(`${escapes[0]} is not read as an escape`, ...tabbed)
  }
  if (field.isOwn || field.isJson) return undefined
  if (bare === null && cell === '') return sign('the empty text "" is left out', 'postgres-csv', 'sqlite')
  // The remaining spellings are common in other tables too.
  if (hasTabs && bare === '' && postgresTime.test(time))
    return sign('an empty text is left out', 'postgres-text')
  if (bare === cell || !sqlTime.test(time)) return undefined
  if (bare === null) return hasTabs ? sign(`${showValue(cell)} loses its quotes`, ...tabbed) : undefined
  return { reading: `${showValue(bare)} loses its spaces`, dialects: hasTabs ? tabbed : ['postgres-csv'] }
}
