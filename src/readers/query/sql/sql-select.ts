// Executes one SELECT. The statement blocks its thread and cannot be cancelled, so only child processes use this.

import type { Database, Statement } from 'better-sqlite3'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { messageOf } from '../../../core/errors.ts'
import { hasDependencyText } from '../../../core/foreign-texts/dependencies.ts'
import { GuardedWorker } from '../../../threads/guarded-worker.ts'
import {
  type MemoryWatch,
  type SqlAnswer,
  type SqlParameter,
  type SqlStatement,
  type SqlValue,
  tooMuchMemory,
  whatIsAllowed,
} from './sql-limits.ts'

/** Kills this process if it grows beyond the limit, or if its parent exits. */
export function limitMemory(limits: SqlStatement['limits']): void {
  const bytesMax = process.memoryUsage.rss() + limits.heapBytesMax
  const watch = new GuardedWorker(entryPointUrl('readers/query/sql/sql-memory'), {
    workerData: { bytesMax, complaint: tooMuchMemory(limits), parent: process.ppid } satisfies MemoryWatch,
  })
  watch.unref()
}

/** Compiles a statement and binds its parameters. `whyReadOnly` explains the refusal of a statement that writes. */
export function prepareSelect(
  db: Database,
  { text, parameters }: SqlStatement,
  whyReadOnly: string,
): Statement<unknown[], unknown[]> {
  const statement = db.prepare<unknown[], unknown[]>(text)
  if (!statement.reader || !statement.readonly) {
    throw new RangeError(`it would write: ${whyReadOnly}; ${whatIsAllowed}`)
  }
  const bound = Object.fromEntries(Object.entries(parameters).map(([name, value]) => [name, bind(value)]))
  return statement.safeIntegers(true).raw().bind(bound)
}

/** Leaves the connection read-only. */
export function runSelect(db: Database, request: SqlStatement, whyReadOnly: string): SqlAnswer {
  const {
    rows: rowsMax,
    limits: { bytesMax },
  } = request
  db.pragma('query_only = on')
  const statement = prepareSelect(db, request, whyReadOnly)
  const columns = distinct(statement.columns().map(({ name }) => name))
  const rows: SqlAnswer['rows'][number][] = []
  let bytes = 0
  for (const values of statement.iterate()) {
    if (rows.length >= rowsMax || bytes >= bytesMax) return { columns, rows, truncated: true }
    const row = Object.fromEntries(columns.map((name, index) => [name, show(values[index])]))
    const rowBytes = Buffer.byteLength(JSON.stringify(row))
    if (rowBytes > bytesMax) {
      throw new RangeError(
        `row ${rows.length + 1} has ${rowBytes} bytes as JSON; allowed: ${bytesMax}. Select less of it, for example with substr`,
      )
    }
    bytes += rowBytes
    rows.push(row)
  }
  return { columns, rows, truncated: false }
}

function distinct(names: readonly string[]): readonly string[] {
  const taken = new Set<string>()
  return names.map(name => {
    let own = name
    for (let number = 2; taken.has(own); number += 1) own = `${name}_${number}`
    taken.add(own)
    return own
  })
}

/** better-sqlite3 binds every number as a real, and only a bigint as an integer. */
const bind = (value: SqlParameter): string | number | bigint | null =>
  typeof value === 'boolean' || (typeof value === 'number' && Number.isSafeInteger(value))
    ? BigInt(value)
    : value

function show(value: unknown): SqlValue {
  if (typeof value === 'bigint') {
    const number = Number(value)
    return Number.isSafeInteger(number) ? number : value.toString()
  }
  if (Buffer.isBuffer(value)) return { base64: value.toString('base64') }
  if (typeof value === 'number') return Number.isFinite(value) ? value : String(value)
  return value as string | null
}

export function explainSqlError(error: unknown): string {
  const message = messageOf(error)
  return hasDependencyText(error, 'severalStatements')
    ? `there is more than one statement; ${whatIsAllowed}`
    : message
}
