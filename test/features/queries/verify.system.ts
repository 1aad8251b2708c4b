// `queries verify` on real threads and files: each way in which a read model comes to differ from its history.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { createPlace } from '../../readers/reactions/on-a-node.ts'
import { eventually } from '../../support/eventually.ts'

t.setTimeout(300_000)

const timeoutMs = 60_000

/** A query file that stores `value` for each event. */
const file = (
  name: string,
  value: string,
  { head = '', fields = '', init = '', type = 'counter' } = {},
): string => `
  import { readFileSync } from 'node:fs'
  ${head}
  const read = (name: string): string => readFileSync(process.env.GLYN_DATA_DIR + '/../' + name, 'utf8')
  export default { name: '${name}', filter: { aggregateTypes: ['${type}'] }, ${fields}
    init(db) {
      db.exec('create table if not exists list (id text primary key, value)')
      ${init}
    },
    handle(_, events, { db }) {
      for (const event of events) {
        const write = value => db.open && db.prepare('replace into list values (?, ?)').run(event.id, value)
        ${value.includes('write(') ? value : `write(${value})`}
      }
    },
    answer: { count: db => Number(db.prepare('select count(*) from list').pluck().get()), code: () => ${JSON.stringify(value)} } }`

const aggregate = (type: string, upcast: string): string => `
  export default { type: '${type}', emptyState: 0, upcast: { Added: [${upcast}] },
    handle: (_, { data }) => ({ type: 'Added', version: 1, data }), apply: state => state }`

/** Sends three commands, and waits until every query has handled them. */
async function load(node, types = ['counter']) {
  for (const type of types)
    for (const id of ['x', 'y', 'z'])
      await node.execute(type, id, { type: 'Add', data: { by: 1 } }, { timeoutMs })
  for (const { name } of await node.queries.list())
    await node.query(name, 'count', {}, { after: 'now', timeoutMs })
  await eventually(
    async () => (await node.queries.list()).every(({ building }) => building === null),
    'nothing is built',
  )
}

const stale = {
  result: 'different',
  isStale: true,
  tables: [{ table: 'list', changed: 3, columns: ['value'] }],
}

t.test('a change that rebuilds nothing leaves stale rows', async t => {
  const place = createPlace(t)
  const write = (path: string, text: string): void => {
    mkdirSync(join(place.folder, path, '..'), { recursive: true })
    writeFileSync(join(place.folder, path), text)
  }
  let helper = 0
  const inCode = {
    name: 'helper-in-code',
    filter: { aggregateTypes: ['counter'] },
    init: db => db.exec('create table if not exists list (id text primary key, value)'),
    handle: (_, events, { db }) =>
      events.map(({ id }) => db.prepare('insert into list values (?, ?)').run(id, helper)),
    answer: { count: () => 0 },
  }
  function release(number: number) {
    helper = number
    write('node_modules/rates/index.js', `module.exports = ${number}`)
    write('migrations/1.sql', `select ${number}`)
    write('rates.json', `${number}`)
    place.write({
      'aggregates/wrong.ts': aggregate('wrong', `() => ({ value: ${number} })`),
      'aggregates/harmless.ts': aggregate('harmless', `() => ({ value: 1, unused: ${number} })`),
      'queries/package.ts': file('package', 'rate', { head: "import rate from 'rates'" }),
      'queries/computed-path.ts': file(
        'computed-path',
        "db.prepare(read('migrations/' + 1 + '.s' + 'ql')).pluck().get()",
      ),
      'queries/data-file.ts': file('data-file', "JSON.parse(read('rates.json'))"),
      'queries/same-version.ts': file('same-version', `${number}`, { fields: "rebuildOn: 'version'," }),
      'queries/upcaster.ts': file('upcaster', 'event.data.value', { type: 'wrong' }),
      'queries/same-rows.ts': file('same-rows', 'event.data.value', { type: 'harmless' }),
      'queries/variable.ts': file('variable', '(total += 1)', { head: 'let total = 0' }),
    })
    return place.start({ queries: [inCode] })
  }
  const first = await release(1)
  await load(first, ['counter', 'wrong', 'harmless'])
  t.match(await first.queries.verify('variable'), { result: 'equal' }, 'a replay loads the code afresh')
  await first.close()

  let node = await release(2)
  // The stored version of a changed file handles events until the new one has loaded.
  await eventually(
    async () => (await node.query('same-version', 'code', {}, { timeoutMs }).catch(() => null)) === '2',
    'the new code has taken over',
  )
  await load(node)
  for (const name of [
    'package',
    'computed-path',
    'data-file',
    'same-version',
    'upcaster',
    'helper-in-code',
    'variable',
  ])
    t.match(await node.queries.verify(name), stale, name)
  const notes = async () =>
    (await node.status()).notes.flatMap(text => /^query (\S+) was not rebuilt/.exec(text)?.[1] ?? [])
  t.same(await notes(), ['same-rows', 'upcaster'])
  t.match(await node.queries.verify('same-rows'), { result: 'equal' })
  t.same(await notes(), ['upcaster'], 'equal clears the note about upcasters')
  t.notOk(existsSync(join(place.folder, 'data/queries/verify')), 'no copy is left')

  await node.close()
  node = await place.start({ queries: [inCode] })
  await load(node, [])
  t.same(await notes(), ['upcaster'], 'the note stays away after a restart')
  t.equal(
    (await node.status()).problems.filter(text => text.includes('stale rows')).length,
    7,
    'the problems stay',
  )
  const { tables } = await node.queries.verification('package')
  t.match(tables, stale.tables)
  t.equal(tables[0].samples, undefined, 'no row was stored')
})

t.test('a timer of init, the clock, attached files and extensions', async t => {
  const place = createPlace(t)
  const outside = join(place.folder, 'outside.db')
  new Sqlite(outside).exec('create table calls (id)').close()
  const attach = `if (db.pragma('database_list').every(({ name }) => name !== 'other')) db.exec("attach '${outside}' as other")`
  const ticks = `db.exec('create table if not exists ticks (at)')
    setInterval(() => db.open && !db.inTransaction && db.exec('insert into ticks values (1)'), 20)`
  const extended = `db.function('twice', { deterministic: true }, value => 2 * value)
    db.exec('create table if not exists doubled (n, twice as (twice(n))); create virtual table if not exists words using fts5(text)')
    db.defaultSafeIntegers()`
  place.write({
    'queries/timer.ts': file('timer', '1', { init: ticks }),
    'queries/clock.ts': file('clock', "db.prepare('select current_timestamp').pluck().get()"),
    'queries/reader.ts': file(
      'reader',
      "write(db.prepare('select count(*) >= 0 from other.calls').pluck().get())",
      { init: attach },
    ),
    'queries/extended.ts': file(
      'extended',
      `write(1); db.exec("insert into doubled values (4); insert into words values ('a b')")`,
      { init: extended },
    ),
  })
  const node = await place.start()
  await load(node)
  t.match(await node.queries.verify('timer'), { result: 'different', tables: [{ table: 'ticks' }] })
  t.match(await node.queries.verify('clock'), { result: 'equal' })
  t.match(await node.queries.verify('extended'), { result: 'equal' })
  t.match(await node.queries.verify('reader'), { result: 'equal' }, 'an attached file may be read')
})

t.test(
  'rows from another node, a mixed release, a script beside output, or an upcaster that was corrected',
  async t => {
    const place = createPlace(t)
    const loadsScript = `import { writeFileSync } from 'node:fs'
    const script = readFileSync(new URL('./_rate.sql', import.meta.url), 'utf8')
    export const save = () => writeFileSync('unused', '')`
    let nodeName = ''
    const byNode = {
      name: 'by-node',
      filter: { aggregateTypes: ['counter'] },
      init: db => db.exec('create table if not exists list (id text primary key, value)'),
      handle: (_, events, { db }) =>
        events.map(({ id }) => db.prepare('insert into list values (?, ?)').run(id, nodeName)),
      answer: { count: () => 0 },
    }
    function release(number: number) {
      // A read model that a joining node has copied was built under the other node's name.
      nodeName = `node-${number}`
      place.write({
        'aggregates/old.ts': aggregate('old', `() => ({ value: ${number} })`),
        'queries/_rate.sql': `select ${number}`,
        'queries/_rate.ts': `export default ${number}`,
        'queries/writer.ts': file('writer', 'db.prepare(script).pluck().get()', { head: loadsScript }),
        'queries/upcast.ts': file('upcast', 'event.data.value ?? 0', { type: 'old' }),
        // The new query has arrived before its new helper. Without `rebuildOn`, the helper's arrival rebuilds it.
        'queries/mixed.ts': file('mixed', 'rate', {
          head: "import rate from './_rate.ts'",
          fields: "rebuildOn: 'version',",
        }).replace(/code: \(\) => "rate"/, 'code: () => rate'),
      })
      return place.start({ queries: [byNode] })
    }
    const first = await release(1)
    await load(first, ['counter', 'old'])
    await first.close()
    const node = await release(2)
    await eventually(
      async () => (await node.query('mixed', 'code', {}, { timeoutMs }).catch(() => null)) === 2,
      'the new helper has taken over',
    )
    await load(node, [])
    for (const name of ['by-node', 'writer', 'upcast', 'mixed'])
      t.match(await node.queries.verify(name), stale, name)
  },
)

t.test('a replay does not run with other included files than the query has loaded', async t => {
  const place = createPlace(t)
  const choice = join(place.folder, 'choice')
  writeFileSync(choice, 'one')
  // An edited file would start a rebuild, so the query picks another one instead.
  const head = `import { createRequire } from 'node:module'
    const rate = createRequire(import.meta.url)('./_' + readFileSync('${choice}', 'utf8') + '.cjs')`
  place.write({
    'queries/_one.cjs': 'module.exports = 1',
    'queries/_two.cjs': 'module.exports = 2',
    'queries/rated.ts': file('rated', 'rate', { head }),
  })
  const node = await place.start()
  await load(node)
  writeFileSync(choice, 'two')
  t.match(await node.queries.verify('rated'), { result: 'failed', error: /has changed since it was loaded/ })
})
