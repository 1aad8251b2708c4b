// The sources, flags and output of `check`.
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createNode } from '../../../src/node/create-node.ts'
import { checkRelease } from '../../../src/offline/check/check-release.ts'
import type { DoctorCheck } from '../../../src/offline/doctor/doctor.ts'
import { fromNode } from '../../../src/offline/history/read-history.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { testTiming } from '../../support/test-timing.ts'
import {
  createConfigs,
  edited,
  type Files,
  openOrders,
  type Report,
  runShop,
  shop,
  textsOf,
  without,
} from './shop.ts'

t.setTimeout(300_000)

const doubled = (files: Files): Files =>
  edited(files, ['aggregates', 'event.data.cents', 'event.data.cents * 2'])
const personal = "personal: { Opened: { cents: 'keep', email: () => '' } }, forgotten: state => state"
const encrypted = edited(shop, ['aggregates', 'events:', `subject: (_, id) => id, ${personal}, events:`])

t.test('the report shows how to accept an intended change, and --accept accepts only that one', async t => {
  const { cli, check } = await runShop(t)
  const { code, out } = await cli(doubled(shop))
  t.equal(code, 1)
  t.equal(
    out,
    `✓ query orders: built from 3 events
✓ process hold: checked 3 waiting timers and 0 pending commands
✗ aggregate order: 3 of 3 states differ, for example order/o-1 in the field total
    The new code must derive the same state from the stored events.
    If this is intended, add --accept state:order

1 check failed.
`,
  )
  t.equal((await check(doubled(shop), '--accept state:order')).code, 0)
  t.equal((await check(doubled(shop), '--accept state')).code, 0)
  const other = await check(doubled(shop), '--accept state:invoice')
  t.same([other.code, textsOf(other, 'warning')], [1, ['release: --accept state:invoice matches no failure']])
})

t.test('a new event type fails with the two steps, and each of them passes', async t => {
  const first = edited(shop, ['aggregates', "'Expired']", "'Expired', 'Noted']"])
  const second = edited(first, ['aggregates', ": 'Expired', data", ": 'Noted', data"])
  const { cli } = await runShop(t)
  t.match(
    (await cli(second)).out,
    /may write the event Noted.*\n.*two steps:\n {4}1\. .*Noted.*\n {4}2\. .*\n.*--accept rollback:order/,
  )
  t.match(await cli(first), { code: 0 })
  const { check } = await runShop(t, first)
  t.equal((await check(second)).code, 0)
})

t.test('values appear only with --show-values, and what the code prints never does', async t => {
  const { cli } = await runShop(t)
  const next = edited(
    shop,
    ['aggregates', '{ total: event.data.cents }', '{ total: event.data.cents, [event.data.email]: 1 }'],
    [
      'queries',
      'db.prepare(',
      "console.log(data), fail('bad buyer ' + data.email + ' ' + data.cents), db.prepare(",
    ],
    [
      'queries',
      'export default',
      "console.log('loaded'); const fail = text => { throw new Error(text) }; export default",
    ],
  )
  const printed = t.capture(process.stdout, 'write', process.stdout.write)
  const { out } = await cli(next)
  t.notMatch(JSON.stringify(printed().map(({ args }) => args)), /example\.org|loaded/)
  t.match(out, 'order/o-1 in the field *\n')
  t.match(out, 'bad buyer … … (orders.js:2)')
  t.notMatch(out, /example\.org|4711/)
  const shown = await cli(next, '--show-values')
  t.match(shown.out, 'in the field ann@example.org (undefined becomes 1)')
  t.match(shown.out, 'bad buyer ann@example.org 4711')
})

t.test('handlers and function queries are never called', async t => {
  const { check, folder } = await runShop(t)
  const body = `import { writeFileSync } from 'node:fs'; export default () => writeFileSync(${JSON.stringify(join(folder, 'called'))}, '')`
  const report = await check({ ...shop, 'handlers/audit.js': body, 'queries/audit.js': body })
  t.notOk(readdirSync(folder).includes('called'))
  t.match(report, { code: 1, isComplete: false })
  t.match(textsOf(report, 'skipped'), [/^query audit: a function query is never called/])
  t.match(textsOf(report, 'warning'), [/^query audit: will be called with the whole history \(3 events\)/])
})

t.test('--accept query lets a function query pass, but never a query that throws', async t => {
  const { check, cli } = await runShop(t)
  const audited = { ...shop, 'queries/audit.js': 'export default () => {}' }
  t.match(await cli(audited), { code: 1, out: /add --accept query:audit\n/ })
  t.equal((await check(audited, '--accept query:audit')).code, 0)
  const faulty = edited(shop, ['queries', 'db.prepare(', 'data.a.b, db.prepare('])
  t.match(textsOf(await check(faulty, '--accept query:orders'), 'failed'), [/^query orders: throws/])
})

t.test('--sample checks a part of the aggregates, and passes', async t => {
  const { check, cli } = await runShop(t, shop, { orders: 60 })
  const [, differing = 0] =
    /(\d+) of \1 states/.exec(textsOf(await check(doubled(shop), '--sample 25'), 'failed').join()) ?? []
  t.ok(Number(differing) > 5 && Number(differing) < 30, `${differing} of 60`)
  t.match(await check(shop, '--sample 25'), { code: 0, isComplete: false, events: 60 })
  t.match(await cli(shop, '--sample 25'), {
    code: 0,
    out: /All checks passed against a sample of 25 % of the aggregates, from 60 events/,
  })
  t.match(await check(shop, '--sample 0.001'), { code: 0 }, 'also if it has no event of a reader')
  const unlisted = edited(shop, ['aggregates', "events: ['Opened', 'Expired'],", ''])
  t.match(await check(unlisted, '--sample 25'), { code: 1 }, 'but no other unchecked part')
})

t.test('a fault that the old code has too is a warning, unless a rebuild would stall at it', async t => {
  const faulty = edited(shop, ['queries', 'db.prepare(', "id === 'o-2' && data.a.b, db.prepare("])
  const parking = edited(faulty, ['queries', "'orders',", "'orders', onError: 'park',"])
  const { check } = await runShop(t, faulty)
  t.match(textsOf(await check(faulty), 'warning'), [
    /throws at order\/o-2\/1: .*the old code throws there too/,
  ])
  t.equal((await check(parking)).code, 0)
  t.equal((await check(edited(faulty, ['queries', "'orders',", "'orders', version: 2,"]))).code, 1)
  t.equal(
    (await check(edited(parking, ['queries', "=== 'o-2'", "!== 'o-1'"]))).code,
    1,
    'parking does not hide a new fault',
  )
})

t.test('a query is retried as on a node, and an ordered one receives the global order', async t => {
  const { check, node, world } = await runShop(t, shop, { orders: 0 })
  await node.subscribe({ from: 'start', until: 'now', order: 'cluster' })[Symbol.asyncIterator]().next()
  await openOrders(node, 12)
  await world.advance(2000)
  const ids: string[] = []
  for await (const event of node.subscribe({ from: 'start', until: 'now', order: 'cluster' }))
    ids.push(event.aggregate.id)
  const count = "db.prepare('select count(*) from orders').pluck().get()"
  const expecting = edited(shop, [
    'queries',
    'for (const',
    `if (${JSON.stringify(ids)}[${count}] !== id) throw new Error('order'); for (const`,
  ])
  t.same(
    textsOf(
      await check(edited(expecting, ['queries', "'orders',", "'orders', order: 'cluster',"])),
      'failed',
    ),
    [],
  )
  const early = edited(shop, [
    'queries',
    'for (const',
    `if (id === 'o-1' && ${count} === 0) throw new Error('early'); for (const`,
  ])
  t.same(textsOf(await check(early), 'failed'), [])
})

t.test(
  'pending commands, changed schemas and timers with again() are checked against the new code',
  async t => {
    const sending = edited(shop, [
      'processes',
      '[after(',
      "[send('stock', 's-1', { type: 'Reserve' }), after(",
    ])
    const stock = (command: string): Files => ({
      ...sending,
      'aggregates/stock.js':
        shop['aggregates/order.js']?.replace("'order'", "'stock'").replace('Expire:', `${command}:`) ?? '',
    })
    // The node has no aggregate `stock`, so the commands for it stay pending.
    const pending = await runShop(t, sending)
    const renamed = await pending.world.cli(
      `check --config ${pending.write(stock('Take'))} --against ${pending.write(stock('Reserve'))}`,
    )
    t.match(
      renamed.out,
      '✗ process hold: 3 pending commands are the command Reserve, which stock does not accept',
    )
    t.match(
      textsOf(
        await pending.check(
          edited(sending, ['aggregates', 'Expire: z.object({', 'Expire: z.object({ why: z.string()']),
          '--accept clients',
        ),
        'failed',
      ),
      [
        /3 waiting timers send the command Expire, in which order refuses the field why/,
        /at order\/o-1\/1, it sends the command Expire, in which order refuses the field why/,
      ],
    )

    const asking = edited(shop, [
      'processes',
      /react: .*/g,
      "react: (state, event, timer) => timer ? [] : [after('10m', again(), { name: 'ask' })] })",
    ])
    const { check } = await runShop(t, asking)
    t.same(textsOf(await check(asking), 'failed'), [])
    t.match(
      textsOf(
        await check(edited(asking, ['processes', 'timer ? []', 'timer ? state.seats.map(String)'])),
        'failed',
      ),
      [/^process hold: react throws for 3 waiting timers, for example for ask of the instance o-1/],
    )
    t.match(textsOf(await check(edited(asking, ['processes', "'10m'", 'event.data.hold.delay'])), 'failed'), [
      /^process hold: throws at order\/o-1\/1/,
    ])
  },
)

t.test('timers that have fired and aggregates that were deleted do not count', async t => {
  const { check, world, node } = await runShop(t, edited(shop, ['processes', '10m', '1s']))
  await world.advance(5000)
  await node.deleteAggregate('order', 'o-1')
  const report = await check(
    without(edited(shop, ['aggregates', /Expire\b/g, 'TimeOut']), 'queries'),
    '--accept commands --accept clients --accept removed',
  )
  t.same(textsOf(report, 'failed'), [])
  t.match(textsOf(report, 'ok'), [
    /replayed 3 aggregates/,
    /checked 0 waiting timers and 0 pending commands/,
    /tried the new code on 3 running instances/,
  ])
})

t.test('the name of a group cannot be added, changed or removed once the type has events', async t => {
  const grouped = (value: string) => edited(shop, ['aggregates', 'events:', `grouped: ${value}, events:`])
  const ungrouped = await runShop(t)
  t.match(textsOf(await ungrouped.check(grouped("'shop'")), 'failed'), [/already has ungrouped events/])
  const { check } = await runShop(t, grouped("'shop'"))
  t.same(textsOf(await check(grouped("'shop'")), 'failed'), [])
  for (const value of ["'store'", 'true', 'false'])
    t.match(textsOf(await check(grouped(value)), 'failed'), [
      /events that were stored with `grouped: 'shop'`/,
    ])
})

t.test('with one partition, any change of `grouped` passes', async t => {
  const grouped = (value: string) => edited(shop, ['aggregates', 'events:', `grouped: ${value}, events:`])
  const { check, node, folder, write } = await runShop(t, grouped("'shop'"), { partitions: 1 })
  const backup = join(folder, 'shop.backup')
  writeFileSync(backup, Buffer.concat(await Array.fromAsync(node.backup())))
  t.equal((await check(grouped("'store'"), `--backup ${backup}`)).code, 0, 'with a backup')
  await runCli(folder, ['restore', backup, '--data-dir', 'restored'])
  const flags = ['--config', write(grouped("'store'")), '--data-dir', 'restored', '--accept', 'unchecked']
  t.match(await runCli(folder, ['check', ...flags]), { code: 0, err: /no node runs on \S*restored, so its/ })
  for (const value of ["'store'", 'true', 'false']) t.equal((await check(grouped(value))).code, 0, value)
})

t.test('other broken releases', async t => {
  const { check, world, write } = await runShop(t)
  const failuresOf = async (files: Files) => textsOf(await check(files), 'failed')
  t.match(await failuresOf({ ...shop, 'aggregates/order.js': 'export default {' }), [
    /^file aggregates\/order.js: does not load: syntax error/,
  ])
  t.match(await failuresOf(edited(shop, ['', "'order'", "'purchase'"])), [
    /^aggregate order: the history has 3 events of this type/,
    /^process hold: 3 waiting timers send the command Expire, whose aggregate type order is not defined/,
  ])
  t.match(await failuresOf(edited(shop, ['aggregates', 'events:', 'grouped: true, events:'])), [
    /already has ungrouped events/,
  ])
  t.match(await failuresOf(edited(shop, ['queries', 'table if not exists', 'table'])), [
    /init fails when it runs a second time/,
  ])
  t.match(
    await failuresOf(
      edited(shop, ['processes', '[after(', '[{ ...after('], ['processes', '})]', '}), skip: true }]']),
    ),
    [/^process hold: throws at .*skip is not a field of after/],
  )
  t.match(await failuresOf(edited(shop, ['processes', "{ name: 'hold' })]", "{ nmae: 'hold' })]"])), [
    /^process hold: throws at .*nmae is not an option of after/,
  ])
  const alone = await world.cli(`check --config ${write(edited(shop, ['handlers', "'mail'", "'email'"]))}`)
  t.match(
    alone.out,
    /✗ handler mail: .*\n.*If it was renamed to email, add `formerly: 'mail'`/,
    'the history knows the old name',
  )
  t.match(alone.out, '? release: not checked: whether states change')
})

t.test('an endless loop fails, and no later query with it', async t => {
  const { node, write } = await runShop(t)
  const { findings } = await checkRelease({
    config: write({
      ...edited(shop, ['queries', 'for (const', "while (id === 'o-2'); for (const"]),
      'queries/totals.js': `import { defineQuery } from 'glyn-node'
        export default defineQuery({ name: 'totals', init: db => db.exec('create table if not exists totals (id)'), handle() {} })`,
    }),
    against: null,
    readHistory: fromNode('data', node),
    stallMs: 2000,
    signal: AbortSignal.timeout(60_000),
  })
  t.match(
    findings.filter(({ state }) => state === 'failed'),
    [{ name: 'orders', text: 'does not return within 2 s at order/o-2/1' }],
  )
  t.notOk(findings.find(({ name, state }) => name === 'totals' && state === 'failed'))
})

t.test('a release that ends the endless loop of a query passes', async t => {
  const { node, write } = await runShop(t)
  const { findings } = await checkRelease({
    config: write(shop),
    against: write(edited(shop, ['queries', 'for (const', "while (id === 'o-2'); for (const"])),
    readHistory: fromNode('data', node),
    stallMs: 2000,
    signal: AbortSignal.timeout(60_000),
  })
  t.match(
    findings.filter(({ name }) => name === 'orders'),
    [{ state: 'ok' }, { check: 'rebuild' }],
  )
})

/** The open temporary files of SQLite in this process, each with its path and mode. */
const scratchFiles = (): readonly (readonly [string, number])[] =>
  readdirSync('/proc/self/fd').flatMap(fd => {
    const link = `/proc/self/fd/${fd}`
    const file = statSync(link, { throwIfNoEntry: false })
    const isScratch = file !== undefined && /\/(etilqs_|#\d+)/.test(readlinkSync(link))
    return isScratch ? [[readlinkSync(link), file.mode & 0o777] as const] : []
  })

t.test(
  'scratch files are private, have no name, and are closed when the check is stopped',
  { skip: process.platform !== 'linux' && 'needs /proc' },
  async t => {
    const { node, write } = await runShop(t)
    const large = "db.exec('create table if not exists large as select zeroblob(30000000)'); for (const"
    const before = scratchFiles()
    const stop = new AbortController()
    let seen: typeof before = []
    const checked = checkRelease({
      config: write(edited(shop, ['queries', 'for (const', large])),
      against: null,
      readHistory: fromNode('data', node),
      signal: stop.signal,
      onProgress(phase, done) {
        if (phase !== 'building orders' || done === 0) return
        seen = scratchFiles().filter(([path]) => !before.some(([known]) => known === path))
        stop.abort(new Error('stopped'))
      },
    })
    await t.rejects(checked, /stopped/)
    t.ok(seen.length > 0)
    for (const file of seen) t.match(file, [/ \(deleted\)$/, 0o600])
    t.same(scratchFiles(), before)
  },
)

t.test('the check stops before its scratch files fill a disk', async t => {
  const { node, write } = await runShop(t)
  const gibibyte = 1024 ** 3
  const check = (first: number, later: number) => {
    const free = [first]
    return checkRelease({
      config: write(shop),
      against: null,
      readHistory: fromNode('data', node),
      signal: AbortSignal.timeout(60_000),
      diskOf: () => ({ freeBytes: free.pop() ?? later, totalBytes: 100 * gibibyte }),
    })
  }
  await t.rejects(check(10 * gibibyte, 0.1 * gibibyte), /nearly full.*SQLITE_TMPDIR/)
  await t.resolves(check(90 * gibibyte, 50 * gibibyte))
  await t.resolves(check(0.1 * gibibyte, 0.1 * gibibyte), 'a small history needs no scratch space')
})

t.test('a running node decrypts the events', async t => {
  const { check } = await runShop(t, encrypted)
  const report = await check(doubled(encrypted))
  t.match([textsOf(report, 'failed'), report.isComplete], [[/3 of 3 states differ/], true])
})

t.test('a data directory, a backup and an archive give the same result', async t => {
  const folder = await createFolder(t)
  const write = createConfigs(folder)
  const [old, next] = [write(encrypted), write(edited(doubled(encrypted), ['', /Expire\b/g, 'TimeOut']))]
  const [archive, keys] = ['archive', 'keys'].map(name => {
    mkdirSync(join(folder, name))
    return pathToFileURL(join(folder, name)).href
  })
  const node = await createNode({
    topic: 'test',
    dataDirectory: join(folder, 'data'),
    configDirectory: old,
    partitions: 2,
    timing: testTiming,
    archive,
    keysTo: keys,
  })
  try {
    await openOrders(node, 3)
    await eventually(
      async () => (await node.status()).reactions.some(({ timers }) => timers === 3),
      'three timers',
    )
    writeFileSync(join(folder, 'shop.backup'), Buffer.concat(await Array.fromAsync(node.backup())))
    await node.archive.sync()
  } finally {
    await node.close()
  }
  const check = async (...flags: string[]): Promise<Report> => {
    const defaults = Object.entries({ '--config': next, '--against': old }).filter(
      ([flag]) => !flags.includes(flag),
    )
    const { out, err } = await runCli(folder, ['check', ...defaults.flat(), '--json', ...flags])
    if (out === '') throw new Error(err)
    return JSON.parse(out) as Report
  }
  const stored = readFileSync(join(folder, 'data', 'glyn.db'))
  const local = await check()
  t.match(textsOf(local, 'failed'), [
    /3 of 3 states differ/,
    /3 waiting timers/,
    /sends the command TimeOut/,
    /the command Expire is removed/,
  ])
  t.ok(stored.equals(readFileSync(join(folder, 'data', 'glyn.db'))), 'the database is unchanged')
  t.same(await check('--backup', 'shop.backup'), local)
  t.same(await check('--backup', `${archive}`, '--at', new Date().toISOString()), local)
  const moved = join(folder, 'moved')
  renameSync(join(folder, 'keys'), moved)
  t.same(await check('--backup', 'shop.backup', '--keys', pathToFileURL(moved).href), local)
  await t.rejects(check('--backup', `${archive}`, '--cluster', 'another'), /another/)

  const locked = await check('--backup', 'shop.backup')
  t.match(textsOf(locked, 'skipped'), [
    /^aggregate order: none of its events/,
    /^query orders: none of its events/,
    /the events of 3 aggregates from the first encrypted one on, because their keys were not found/,
  ])
  t.notMatch(textsOf(locked, 'ok').join(), /no state differs/, 'it does not claim success')

  writeFileSync(join(folder, 'cut.backup'), readFileSync(join(folder, 'shop.backup')).subarray(0, -20))
  t.match(textsOf(await check('--backup', 'cut.backup'), 'failed').at(-1), /only its beginning was checked/)

  for (const [flags, message] of [
    [['--backup', 'missing.backup'], /missing\.backup/],
    [['--backup', 'shop.backup', '--data-dir', 'data'], /only one history/],
    [['--data-dir', 'missing'], /NODE_NOT_RUNNING/],
    [['--sample', '0'], /--sample is 0/],
    [['--accept', 'replay:order'], /--accept is replay:order/],
    [['--against', 'missing'], /is not a directory/],
    [['--config', folder], /has no application code/],
    [['--at', '2026-01-01'], /need an archive/],
  ] as const)
    await t.rejects(check(...flags), message)
})

t.test('over HTTP, an access token needs only the right `events`', async t => {
  const folder = await createFolder(t)
  const write = createConfigs(folder)
  const old = write(shop)
  const node = await createNode({
    topic: 'test',
    dataDirectory: join(folder, 'data'),
    configDirectory: old,
    partitions: 2,
    timing: testTiming,
    http: { port: 0, token: 'a-token-of-the-operator-0123456789abcdef' },
  })
  try {
    await openOrders(node, 3)
    const check = async (right: string) => {
      const { token } = await node.tokens.create(right, { may: [right] })
      writeFileSync(join(folder, 'token'), token, { mode: 0o600 })
      const flags = ['--url', `${node.http}`, '--http-token-file', 'token']
      return await runCli(folder, ['check', '--config', write(doubled(shop)), '--against', old, ...flags])
    }
    t.match(await check('events'), { code: 1, out: /3 of 3 states differ/ })
    t.match(await check('status'), { out: /^$/, err: /has no permission for this call/ })
  } finally {
    await node.close()
  }
})

t.test('doctor --deep runs queries, event schemas and waiting timers through the same checks', async t => {
  const folder = await createFolder(t)
  const write = createConfigs(folder)
  const node = await createNode({
    topic: 'test',
    dataDirectory: join(folder, 'data'),
    configDirectory: write(shop),
    partitions: 2,
    timing: testTiming,
  })
  try {
    await openOrders(node, 3)
    await eventually(
      async () => (await node.status()).reactions.some(({ timers }) => timers === 3),
      'three timers',
    )
  } finally {
    await node.close()
  }
  const doctor = async (files: Files) => {
    const { code, out } = await runCli(folder, ['doctor', '--deep', '--json', '--config', write(files)])
    const { checks } = JSON.parse(out) as { readonly checks: readonly DoctorCheck[] }
    const texts = checks.filter(({ state }) => state === 'failed' || state === 'warning')
    return [code, ...texts.map(({ name, text }) => `${name}: ${text}`)]
  }
  const imported = `import { writeFileSync } from 'node:fs'; writeFileSync(${JSON.stringify(join(folder, 'imported'))}, ''); export default () => {}`
  t.same(await doctor({ ...shop, 'handlers/audit.js': imported }), [0])
  t.notOk(readdirSync(folder).includes('imported'), 'it does not import handlers')
  t.match(await doctor(edited(shop, ['aggregates', 'cents', 'amount'])), [
    1,
    /does not fit its schema: the field amount is missing/,
    /^event schemas: order: 3 of 3 events do not fit/,
  ])
  const throwing = edited(shop, ['queries', 'data.cents', 'data.price.cents'])
  t.match(await doctor(throwing), [1, /^read models: orders: throws at order\/o-1\/1/])
  t.match(await doctor(edited(throwing, ['queries', "'orders',", "'orders', onError: 'park',"])), [
    0,
    /^read models: orders: throws at/,
  ])
  t.match(await doctor(edited(shop, ['queries', 'create table', 'create tabel'])), [
    1,
    /^read models: orders: init throws/,
  ])
  t.match(await doctor(edited(shop, ['', /Expire\b/g, 'TimeOut'])), [
    1,
    /^timers: hold: 3 waiting timers send the command Expire/,
  ])
  const migrating = (migration: string): Files =>
    edited(shop, ['processes', 'emptyState', `version: 2, migrations: [${migration}], emptyState`])
  t.same(await doctor(migrating('{ to: 2 }')), [0])
  t.match(await doctor(migrating('{ to: 2, timer: ({ due }) => due.at }')), [
    1,
    /^migrations: hold: 3 running instances cannot be migrated/,
  ])
  const pending = ['--config', write(migrating('{ to: 2 }')), '--against', write(migrating('{ to: 2 }'))]
  const { out } = await runCli(folder, ['check', ...pending, '--data-dir', 'data'])
  t.match(out, /version 2 becomes active/, 'a data directory shows which version is active')
})
