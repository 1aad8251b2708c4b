// A query may attach a file that a running node uses too. `check` must not count the events there again.
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { billing, runBilling } from './billing.ts'
import { textsOf } from './shop.ts'

t.test('check builds a query that reads an attached file, and fails one that writes to it', async t => {
  const { checkBackup } = await runBilling(t)
  await t.test('with a file', async t => {
    const file = join(t.testdir(), 'report.db')
    const report = new Database(file).exec('create table seen (id)')
    t.teardown(() => void report.close())
    const query = (name: string, statement: string): string => `export default {
    name: '${name}',
    init: db => db.pragma('database_list').some(({ name }) => name === 'report') || db.prepare('attach ? as report').run(${JSON.stringify(file)}),
    handle: (id, events, { db }) => void db.prepare('${statement}').all(id),
  }`
    const checked = await checkBackup({
      ...billing,
      'queries/reads.ts': query('reads', 'select * from seen where id = ?'),
      'queries/writes.ts': query('writes', 'insert into seen values (?) returning id'),
      'queries/writes-in-init.ts': `export default {
        name: 'writes-in-init',
        init: db => db.exec(${JSON.stringify(`attach '${file}' as report; insert into seen values (1)`)}),
        handle() {},
      }`,
    })
    t.strictSame(report.prepare('select * from seen').all(), [])
    t.strictSame(textsOf(checked, 'failed').toSorted(), [
      'query writes-in-init: writes to an attached database, which nodes refuse',
      'query writes: writes to an attached database, which nodes refuse',
    ])
    t.match(textsOf(checked, 'ok').join('\n'), /reads.*built from/)
  })
})
