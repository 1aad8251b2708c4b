// The input and the result of a SQL statement, without its child process.
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { sqlLimits } from '../../../src/readers/query/sql/sql-limits.ts'
import { explainSqlError, runSelect } from '../../../src/readers/query/sql/sql-select.ts'
import { checkStatement } from '../../../src/readers/query/sql/sql-statement.ts'

/** Returns the result, or the reason for the refusal. */
function select(text: string, { parameters = {}, rows = 10, ...limits } = {}) {
  const db = new Sqlite(':memory:').exec('create table own (n); insert into own values (1), (2), (3)')
  try {
    return runSelect(
      db,
      checkStatement({ text, parameters, rows }, { ...sqlLimits, ...limits }, word => `no ${word}`),
      'read-only',
    )
  } catch (error) {
    return explainSqlError(error)
  } finally {
    db.close()
  }
}

t.test('values reach JSON without loss, and duplicate columns are numbered', async t => {
  t.strictSame(
    select(`/* a */ -- b\n; SELECT 1 a, 9007199254740993 a, 1.5 a, 1e999 b, x'ff' c, null d, '7' e`).rows,
    [{ a: 1, a_2: '9007199254740993', a_3: 1.5, b: 'Infinity', c: { base64: '/w==' }, d: null, e: '7' }],
  )
})

t.test('parameters keep their types, and a boolean becomes an integer', async t => {
  for (const [value, literal] of [
    [7, '7'],
    [1.5, '1.5'],
    ['7', `'7'`],
    [null, 'NULL'],
    [true, '1'],
    [false, '0'],
  ])
    t.strictSame(select('select quote(:value) literal', { parameters: { value } }).rows, [{ literal }])
})

t.test('a result is truncated only if a row is left out', async t => {
  for (const [limits, length] of [
    [{ rows: 3 }, 3],
    [{ rows: 2 }, 2],
    [{ bytesMax: 14 }, 2],
  ])
    t.match(select('select n from own', limits), { rows: { length }, truncated: length < 3 })
})

t.test('a refusal says what is wrong', async t => {
  for (const [text, options, message] of [
    ['select 1', { statementCharactersMax: 7 }, /has 8 characters; allowed: 7/],
    ...[0, 1.5, 100_001].map(rows => ['select 1', { rows }, /limit is .*; allowed: 1 to 100000/]),
    ['select :a', { parameters: { a: [] } }, /parameter a is \[\]/],
    ['select n from own', { bytesMax: 6 }, /row 1 has 7 bytes/],
    [' ', {}, /there is no statement; .*explain\)$/],
    ['drop\n table own', {}, /no drop; .*; in: drop table own$/],
    [`drop ${'x'.repeat(300)}`, {}, /in: drop x{195}…$/],
    ['with a as (select 1) delete from own returning n', {}, /it would write: read-only/],
    ['select 1; select 2', {}, /^there is more than one statement; allowed/],
    ['select * from other', {}, /^no such table: other$/],
  ])
    t.match(select(text, options), message)
})
