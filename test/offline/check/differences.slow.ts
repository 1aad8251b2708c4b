// `check` says which rows and which aggregates a release changes.
import t from 'tap'
import { edited, runShop, shop, textsOf } from './shop.ts'

const doubled = ['queries', 'data.cents', "id === 'o-2' ? 2 * data.cents : data.cents"] as const
const change = {
  table: 'orders',
  liveRows: 3,
  replayRows: 3,
  changed: 1,
  missing: 0,
  extra: 0,
  columns: ['total'],
}

t.test('it counts the changed rows of a query, and shows them only on request', async t => {
  const { cli, check } = await runShop(t)
  const rebuilt = edited(shop, doubled)
  const kept = edited(rebuilt, ['queries', "'orders',", "'orders', rebuildOn: 'version',"])
  const tablesOf = async (files, flags = '') =>
    (await check(files, flags)).findings.flatMap(({ check, tables }) => (tables ? { check, tables } : []))
  t.strictSame(await tablesOf(rebuilt), [{ check: 'rebuild', tables: [change] }])
  t.strictSame(await tablesOf(kept), [{ check: 'tables', tables: [change] }])
  t.strictSame(await tablesOf(edited(shop, ['queries', 'data.cents', '+data.cents'])), [
    { check: 'rebuild', tables: [] },
  ])

  const { out } = await cli(kept)
  t.match(out, '    table orders: 3 rows before, 3 after; 1 changed; column total\n    Raise its version')
  t.notMatch(out, /4712|9424/)
  t.match(
    (await cli(kept, '--show-values')).out,
    "      before  id='o-2' total=4712\n      after   id='o-2' total=9424\n",
  )
})

t.test('a new migration is a rebuild, although no tracked file has changed', async t => {
  const folder = "import.meta.dirname + '/../migrations/'"
  const migrating = {
    ...edited(
      shop,
      ['queries', 'import {', "import { readdirSync, readFileSync } from 'node:fs'; import {"],
      [
        'queries',
        /db\.exec\(.*/g,
        `{ for (const name of readdirSync(${folder})) db.exec(readFileSync(${folder} + name, 'utf8')) },`,
      ],
    ),
    'migrations/1.sql': 'create table if not exists orders (id text primary key, total integer not null)',
  }
  const added = { 'migrations/2.sql': 'create table if not exists notes (text text)' }
  const notes = async (check, files) =>
    (await check(files)).findings.filter(({ check }) => check === 'rebuild' || check === 'tables')
  const { check } = await runShop(t, migrating)
  t.same(await notes(check, { ...migrating, 'migrations/2.sql': '-- Nothing yet.' }), [])
  t.match(await notes(check, { ...migrating, ...added }), [
    { text: 'will be rebuilt (3 events), because the schema that its init creates has changed' },
  ])
  const kept = edited(migrating, ['queries', "'orders',", "'orders', rebuildOn: 'version',"])
  t.notOk((await notes(check, { ...kept, ...added })).some(({ check }) => check === 'rebuild'))
})

t.test('other code in another file is a rebuild, whatever rebuildOn says', async t => {
  const { check } = await runShop(t)
  const kept = edited(shop, doubled, ['queries', "'orders',", "'orders', rebuildOn: 'version',"])
  const moved = Object.entries(kept).map(([path, text]) => [path.replace('queries/', 'queries/new-'), text])
  const { findings } = await check(Object.fromEntries(moved))
  t.same(
    findings.flatMap(({ check, tables }) => (tables ? check : [])),
    ['rebuild'],
  )
})

t.test('a random column hides no change in another one', async t => {
  const noisy = edited(
    shop,
    ['queries', 'integer not null', 'integer not null, luck default (uptime())'],
    ['queries', 'db.exec(', "db.function('uptime', () => process.uptime()).exec("],
    ['queries', 'orders values', 'orders (id, total) values'],
    ['queries', "'orders',", "'orders', rebuildOn: 'version',"],
  )
  const { check } = await runShop(t, noisy)
  const ofTables = async files => (await check(files)).findings.filter(({ check }) => check === 'tables')
  t.match(await ofTables(edited(noisy, doubled)), [
    { state: 'failed', tables: [{ columns: ['total', 'luck'] }] },
  ])
  t.match(await ofTables(edited(noisy, ['queries', 'data.cents', '+data.cents'])), [{ state: 'skipped' }])
})

t.test(
  'it fails replayed code that draws secure random values, and passes code that reads the clock',
  async t => {
    const { check } = await runShop(t)
    const textsOf = async (value: string) => {
      const { findings } = await check(edited(shop, ['queries', 'data.cents', `data.cents + 0 * ${value}`]))
      return findings.flatMap(({ state, text }) =>
        text.includes('or an upcaster') ? `${state}: ${text}` : [],
      )
    }
    t.match(await textsOf('crypto.randomUUID().length'), [/^failed: .*secure random values/])
    t.same(await textsOf('Date.now()'), [])
  },
)

t.test('it lists the first thousand aggregates whose state differs', async t => {
  const { check } = await runShop(t, { 'aggregates/order.js': shop['aggregates/order.js'] }, { orders: 1002 })
  const aggregatesOf = async (from: number) => {
    const files = edited(shop, [
      'aggregates',
      'total: event.data.cents',
      `total: Math.min(event.data.cents, ${from})`,
    ])
    const { findings } = await check({ 'aggregates/order.js': files['aggregates/order.js'] })
    return findings.find(({ check }) => check === 'state').aggregates
  }
  t.strictSame(await aggregatesOf(5710), { count: 2, ids: ['o-1001', 'o-1002'] })
  const all = await aggregatesOf(0)
  t.same([all.count, all.ids.length], [1002, 1000])
})

t.test('the message about a mutated state is not redacted', async t => {
  const { check } = await runShop(t)
  const mutating = edited(
    shop,
    ['aggregates', 'events:', 'frozenState: true, events:'],
    ['aggregates', '{ total: event.data.cents }', '(state.total = event.data.cents, state)'],
  )
  t.match(
    textsOf(await check(mutating), 'failed').join(),
    'the code changes "total" in the state, which frozenState forbids. Build a new object or array instead, or set frozenState: false',
  )
})
