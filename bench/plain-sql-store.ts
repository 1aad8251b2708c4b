// A Store in one table of PostgreSQL, as a user could write it. Each call is one statement.
import { DatabaseError, Pool } from 'pg'
import type { Row, RowChange, Store } from '../src/store/row-store.ts'

const createTable = 'create table if not exists glyn (key text collate "C" primary key, value text not null)'
const readText = 'select key, value from glyn where key >= $1 and key < $2 order by key limit $3'

/** The primary key refuses a row that must not exist, but does. */
const writeText = `
  with locked as (select key, value from glyn where key = any($1) order by key for update),
  checked as (
    select count(*) = cardinality($1) as holds
    from locked join unnest($1::text[], $2::text[]) as expected (key, value) using (key, value)),
  created as (insert into glyn select * from unnest($3::text[], $4::text[]) where (select holds from checked)),
  put as (
    insert into glyn select * from unnest($5::text[], $6::text[]) where (select holds from checked)
    on conflict (key) do update set value = excluded.value),
  deleted as (delete from glyn where key = any($7) and (select holds from checked))
  select holds from checked`

const uniqueViolation = '23505'
const keysOf = (changes: readonly RowChange[]) => changes.map(({ key }) => key)
const columnsOf = (changes: readonly RowChange[]) => [keysOf(changes), changes.map(({ value }) => value)]

export async function plainSqlStore(connectionString: string): Promise<Store> {
  // A plan that was made for the empty table must not scan the full one.
  const pool = new Pool({ connectionString, options: '-c enable_seqscan=off' })
  pool.on('error', error => process.emitWarning(error))
  await pool.query(createTable)
  return {
    location: 'the table glyn',
    read: async ({ from, to, limit }) =>
      (await pool.query<Row>({ name: 'read', text: readText, values: [from, to, limit] })).rows,
    async write(changes) {
      const compared = changes.filter(({ expected }) => typeof expected === 'string')
      const values = [
        keysOf(compared),
        compared.map(({ expected }) => expected),
        ...columnsOf(changes.filter(({ expected }) => expected === null)),
        ...columnsOf(changes.filter(({ value, expected }) => value !== null && expected !== null)),
        keysOf(changes.filter(({ value }) => value === null)),
      ]
      try {
        const { rows } = await pool.query<{ holds: boolean }>({ name: 'write', text: writeText, values })
        return rows[0]?.holds === true
      } catch (error) {
        if (error instanceof DatabaseError && error.code === uniqueViolation) return false
        throw error
      }
    },
    close: () => pool.end(),
  }
}
