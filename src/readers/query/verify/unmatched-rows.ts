// Counts the rows of one table that the other side of a comparison has not had yet. Most of them meet their match in
// memory, and the rest move to a scratch database.
import { hash } from 'node:crypto'
import type { Database } from 'better-sqlite3'
import { hash32 } from '../../../core/partitions/hash.ts'
import { limitGrowth } from '../thread/read-model/limit-growth.ts'
import type { RowDifference, SampleRow, TableDifference } from './verification.ts'

/** The values of a row, with integers as bigints. */
export type Row = readonly (string | number | bigint | Buffer | null)[]

type Summary = Required<Pick<TableDifference, 'missing' | 'extra' | 'changed' | 'columns' | 'samples'>>

/** A distinct row. `count` is positive if the live table has more of it, and negative if the replay has. */
interface Counted {
  readonly key: string
  readonly row: string
  readonly count: number
}

const samplesMax = 5
/** A longer value is replaced by its beginning and its hash. */
const valueLengthMax = 80
/** These two limit the memory, and the duration of one write to the scratch database. */
const pendingRowsMax = 20_000
const pendingCharactersMax = 4_000_000
const rowsPerStep = 256
const sqlitePagesMax = 2 ** 32 - 2

export class UnmatchedRows {
  readonly #scratch: Database
  readonly #columns: readonly string[]
  readonly #keyIndexes: readonly number[]
  readonly #pending = new Map<string, Counted>()
  #characters = 0

  constructor(
    scratch: Database,
    table: { readonly columns: readonly string[]; readonly keys: readonly string[] },
  ) {
    this.#scratch = scratch
    this.#columns = table.columns
    this.#keyIndexes = table.keys.map(name => table.columns.indexOf(name))
    scratch.exec(`drop table if exists unmatched;
      create table unmatched (key text, row text, count integer, primary key (key, row)) without rowid`)
  }

  add(values: Row, side: 'live' | 'replay'): void {
    const literals = values.map(toLiteral)
    const row = JSON.stringify(literals)
    const known = this.#pending.get(row)
    const count = (known?.count ?? 0) + (side === 'live' ? 1 : -1)
    if (count === 0) {
      this.#pending.delete(row)
      this.#characters -= row.length
      return
    }
    this.#pending.set(row, { key: this.#keyIndexes.map(index => literals[index]).join(), row, count })
    if (known === undefined) this.#characters += row.length
    if (this.#pending.size >= pendingRowsMax || this.#characters >= pendingCharactersMax) this.#flush()
  }

  /** Yields after each short step. */
  *summarize(): Generator<void, Summary> {
    this.#flush()
    const counts = { missing: 0, extra: 0, changed: 0 }
    const samples: RowDifference[] = []
    const changedColumns = new Set<string>()
    /** Without a primary key, a column differs if its values on the two sides do not cancel out. */
    const sums = this.#columns.map(() => 0)
    let steps = 0
    for (const [one, other] of this.#pairs()) {
      steps += 1
      if (steps % rowsPerStep === 0) yield
      if (one.count === 0) continue
      const [row, otherRow] = [this.#toSample(one), other === undefined ? null : this.#toSample(other)]
      if (samples.length < samplesMax)
        samples.push(one.count > 0 ? { live: row, replay: otherRow } : { live: otherRow, replay: row })
      if (otherRow !== null) counts.changed += 1
      else counts[one.count > 0 ? 'extra' : 'missing'] += Math.abs(one.count)
      for (const [index, name] of this.#columns.entries())
        if (otherRow === null)
          sums[index] = ((sums[index] ?? 0) + Math.imul(one.count, hash32(row[name] ?? ''))) | 0
        else if (row[name] !== otherRow[name]) changedColumns.add(name)
    }
    const usesSums = this.#keyIndexes.length === 0 && counts.missing === counts.extra
    const columns = this.#columns.filter((name, index) =>
      usesSums ? sums[index] !== 0 : changedColumns.has(name),
    )
    return { ...counts, columns, samples }
  }

  /** Yields each row once: with the row of the other side that has its primary key, or alone. */
  *#pairs(): Generator<readonly [Counted, Counted?]> {
    const hasKey = this.#keyIndexes.length > 0
    let previous: Counted | undefined
    for (const next of this.#scratch
      .prepare<[], Counted>('select * from unmatched order by key, row')
      .iterate()) {
      if (hasKey && previous?.key === next.key && previous.count * next.count === -1) {
        yield [previous, next]
        previous = undefined
        continue
      }
      if (previous !== undefined) yield [previous]
      previous = next
    }
    if (previous !== undefined) yield [previous]
  }

  #toSample({ row }: Counted): SampleRow {
    const literals = JSON.parse(row) as readonly string[]
    return Object.fromEntries(this.#columns.map((name, index) => [name, literals[index] ?? '']))
  }

  #flush(): void {
    const scratch = this.#scratch
    const add = scratch.prepare<Counted>(
      'insert into unmatched values (@key, @row, @count) on conflict do update set count = count + @count',
    )
    limitGrowth(scratch, sqlitePagesMax)
    scratch.transaction(() => {
      for (const counted of this.#pending.values()) add.run(counted)
    })()
    this.#pending.clear()
    this.#characters = 0
  }
}

/** Two values have the same literal only if they have the same type and content. */
export function toLiteral(value: Row[number]): string {
  if (value === null) return 'NULL'
  if (typeof value === 'bigint') return String(value)
  if (typeof value === 'number')
    return Number.isInteger(value) && Math.abs(value) < 1e21 ? `${value}.0` : String(value)
  const literal =
    typeof value === 'string'
      ? `'${value.slice(0, valueLengthMax).toWellFormed().replaceAll("'", "''")}'`
      : `x'${value.toString('hex', 0, valueLengthMax)}'`
  return value.length <= valueLengthMax ? literal : `${literal}… (hash ${hash('sha256', value).slice(0, 16)})`
}
