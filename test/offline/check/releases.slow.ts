// `check` stops releases that do not fit the history of a running node, and passes harmless changes.
import t from 'tap'
import { edited, type Files, runShop, shop, textsOf, without } from './shop.ts'

const withCancel = edited(shop, ['aggregates', 'Expire: z', 'Cancel: z.object({}), Expire: z'])

const broken: Record<string, readonly [Files, ...RegExp[]]> = {
  'an event type is renamed without an upcast': [
    edited(shop, ['', 'Opened', 'Placed']),
    /^aggregate order: the history has 3 events Opened v1, and the aggregate knows only Placed, Expired$/,
    /^aggregate order: may write the event Placed, which the old code cannot read$/,
  ],
  'a timer gets another delay': [
    edited(shop, ['processes', '10m', '15m']),
    /^process hold: 3 running instances would keep the old time of a timer/,
  ],
  'apply throws at old events': [
    edited(shop, ['aggregates', 'event.data.cents', 'event.data.price.cents']),
    /^aggregate order: 3 of 3 aggregates cannot be replayed, for example at order\/o-1\/1 \(Opened v1\): Cannot read properties of undefined \(reading 'cents'\) \(order.js:7\)$/,
  ],
  'a field is renamed without an upcast': [
    edited(shop, ['aggregates', 'cents', 'amount']),
    /^aggregate order: 3 of 3 events do not fit the new code, for example order\/o-1\/1 \(Opened v1\) in the field amount$/,
    /^aggregate order: the command Open now requires the field amount/,
  ],
  'the query throws at every old event': [
    edited(shop, ['queries', 'data.cents', 'data.price.cents']),
    /^query orders: throws at order\/o-1\/1 and 2 more events: Cannot read properties of undefined \(reading 'cents'\)/,
  ],
  'the SQL of init has an error': [
    edited(shop, ['queries', 'create table', 'create tabel']),
    /^query orders: init throws: near "tabel": syntax error$/,
  ],
  'a command is renamed while timers wait with the old name': [
    edited(shop, ['', /Expire\b/g, 'TimeOut']),
    /^process hold: 3 waiting timers send the command Expire, which order does not accept, for example in the instance o-1$/,
    /^process hold: sends the command TimeOut, which order does not accept in the old code$/,
    /^aggregate order: the command Expire is removed, which breaks running clients$/,
  ],
  'a field of a definition is misspelt': [
    edited(shop, ['aggregates', 'events:', 'claim: () => [], events:']),
    /^file aggregates\/order.js: does not load: .*claim is not a field of aggregate order; did you mean claims\?/,
  ],
  'a command schema has z.date()': [
    edited(shop, ['aggregates', 'Expire: z', 'Plan: z.object({ at: z.date() }), Expire: z']),
    /^aggregate order: z\.date\(\) in commands\.Plan\.at can never succeed/,
  ],
  'a process manager is renamed without formerly': [
    edited(shop, ['processes', "({ name: 'hold'", "({ name: 'expiry'"]),
    /^process hold: the new code does not define it, so its instances are orphaned/,
  ],
  'a filter names an event that does not exist': [
    edited(shop, ['handlers', 'Expired', 'Expird']),
    /^handler mail: its filter names Expird, which no aggregate and no stored event has$/,
  ],
  'a query builds other tables under the same version': [
    edited(
      shop,
      ['queries', "'orders',", "'orders', rebuildOn: 'version',"],
      ['queries', 'data.cents', 'data.cents * 2'],
    ),
    /^query orders: builds different contents or columns in the table orders, but will not be rebuilt$/,
  ],
  'an event gets a version that the old code cannot read': [
    edited(shop, ['aggregates', 'events:', 'upcast: { Opened: [data => data] }, events:']),
    /^aggregate order: may write version 2 of the event Opened, which the old code cannot read$/,
  ],
  'a handler sends a command that the old code does not know': [
    edited(withCancel, [
      'handlers',
      'handle() {}',
      "handle: ({ aggregate }) => client.execute('order', aggregate.id, { type: 'Cancel' })",
    ]),
    /^handler mail: sends the command Cancel, which order does not accept in the old code$/,
  ],
}

const harmless: Record<string, Files> = {
  'nothing changes': shop,
  'a business rule changes': edited(shop, [
    'aggregates',
    'Open: z.object({ cents: z.int()',
    'Open: z.object({ cents: z.int().min(9000)',
  ]),
  'the state gains a field': edited(shop, ['aggregates', '{ total:', '{ isOpen: true, total:']),
  'a command is added': withCancel,
  'an event schema gains an optional field': edited(shop, [
    'aggregates',
    'Opened: z.object({',
    'Opened: z.object({ note: z.string().optional(),',
  ]),
  'a query stores other values, and is rebuilt': edited(shop, ['queries', 'data.cents', 'data.cents / 100']),
  'a query that only its version rebuilds gains an answer and an index': edited(
    shop,
    ['queries', "'orders',", "'orders', rebuildOn: 'version', answer: { one: () => 1 },"],
    ['queries', 'not null)', 'not null); create index if not exists by_total on orders (total)'],
  ),
  'readers are renamed with formerly': edited(
    shop,
    ['queries', "name: 'orders',", "name: 'sales', formerly: 'orders',"],
    ['processes', "({ name: 'hold',", "({ name: 'expiry', formerly: 'hold',"],
  ),
  'a handler is removed, and an aggregate is added': {
    ...without(shop, 'handlers'),
    'aggregates/invoice.js': shop['aggregates/order.js']?.replace("'order'", "'invoice'") ?? '',
  },
}

t.test('check stops broken releases and passes harmless ones', async t => {
  const { check, node, world } = await runShop(t)
  // The backup stream would otherwise write the checkpoints that are due.
  await world.advance(60_000)
  const before = await node.heads()
  for (const [what, [files, ...expected]] of Object.entries(broken)) {
    const report = await check(files)
    const failures = textsOf(report, 'failed')
    t.same([report.code, report.ok, failures.length], [1, false, expected.length], `stops: ${what}`, {
      failures,
    })
    t.match(failures, expected)
  }
  for (const [what, files] of Object.entries(harmless)) {
    const report = await check(files)
    t.same(
      [report.code, textsOf(report, 'failed'), textsOf(report, 'skipped')],
      [0, [], []],
      `passes: ${what}`,
    )
    const isRebuilt = textsOf(report, 'warning').some(text => text.includes('will be rebuilt (3 events)'))
    t.equal(isRebuilt, what.endsWith('is rebuilt'), 'it predicts the rebuild')
  }
  t.equal(await node.heads(), before, 'a check writes nothing to the log')
  t.equal((await node.status()).cluster.lastBackup, null, 'a check does not count as a backup')
})
