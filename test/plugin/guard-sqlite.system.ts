// A thread that is terminated inside better-sqlite3 exits, and the process survives.
import t from 'tap'
import { runPlugin } from './run-plugin.ts'

t.setTimeout(300_000)

const numbers = 'with recursive n(i) as (select 1 union all select i + 1 from n)'
const endlessTable = `{ columns: ['a'], *rows() { terminateMe(); for (;;) yield [1] } }`
const loop = '{ terminateMe(); for (;;); }'
// Most of this statement's time is spent in SQLite, between two rows of the table.
const slowScan = 'select sum(length(randomblob(100000 + a))) from v'

const plugins = {
  'a scan of a virtual table': `db.table('v', ${endlessTable}).prepare('${slowScan}').get()`,
  'a scan by exec': `db.table('v', ${endlessTable}).exec('${slowScan}')`,
  'a scan of a table from a factory': `
    db.table('m', () => (${endlessTable})).exec('create virtual table v using m')
    db.prepare('${slowScan}').iterate().next()`,
  'a virtual table that loops': `db.table('v', { columns: ['a'], *rows() ${loop} }).exec('select * from v')`,
  'a factory that loops': `db.table('m', () => ${loop}).exec('create virtual table v using m')`,
  'a function that loops': `db.function('f', () => ${loop}).exec('select f()')`,
  'an endless statement with a function': `
    db.function('f', i => void (i === 1 && terminateMe())).exec('${numbers} select count(f(i)) from n')`,
  'an aggregate that loops': `db.aggregate('g', { step: (_, __) => ${loop} }).exec('select g(1)')`,
  'an endless window function': `
    db.aggregate('g', { start: () => 0, step: (a, b) => a + b, inverse: (a, b) => a - b, result: a => a })
    terminateMe()
    for (const _ of db.prepare('${numbers} select g(i) over (rows 2 preceding) from n').iterate());`,
  'endless expanded rows': `terminateMe(); db.prepare('${numbers} select i from n').expand().all()`,
}

for (const [name, plugin] of Object.entries(plugins)) {
  t.test(`a query is terminated in ${name}`, async t => {
    t.match(await runPlugin(t, { plugin }), /exited with code 1/)
  })
}

t.test('an event handler is terminated in a scan of a virtual table', async t => {
  const plugin = plugins['a scan of a virtual table']
  t.match(await runPlugin(t, { kind: 'handler', plugin }), /exited with code 1/)
})
