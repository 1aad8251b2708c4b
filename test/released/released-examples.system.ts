// The examples and starters of release 0.13.0 store timers, schedules and running workflows on that release. They then pass
// `check`, and run unchanged on this one.
import { once } from 'node:events'
import { cpSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createWorkplace, eventually, repository, run } from '../e2e/real-node.ts'
import { checkOut, hasRelease } from './check-out.ts'

t.setTimeout(600_000)
const skip = !hasRelease('0.13.0') && 'git lacks the release'
const released = skip ? undefined : checkOut('0.13.0', { sharesPackages: true })
t.teardown(() => released?.close())

const dayMs = 86_400_000
const inMarch = Date.parse('2026-03-10T12:00:00Z')

/** `prepare` completes the copy of the example. Each start sets the clock of the node's main thread to a day after `startMs`. */
async function startExample(
  t,
  name: string,
  { prepare = (_project: string) => {}, variables = [], startMs = Date.now() } = {},
) {
  const place = createWorkplace()
  t.teardown(() => place.close())
  const [project, before] = ['project', 'before'].map(one => join(place.folder, one))
  cpSync(join(released.folder, 'examples', name), project, { recursive: true })
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }')
  prepare(project)
  cpSync(project, before, { recursive: true })
  const config = join(project, 'config')
  const clock = join(place.folder, 'clock.mjs')
  const through = ['env', '-C', project, `NODE_OPTIONS=--import=${pathToFileURL(clock)}`, ...variables]
  const beganMs = Date.now()
  const setDay = (day: number): void =>
    writeFileSync(clock, `const { now } = Date\nDate.now = () => now() + ${startMs + day * dayMs - beganMs}`)
  setDay(0)
  const flags = ['--config', config, '--partitions', '2']
  const node = await place.start('a', flags, { checkout: released.folder, through })
  const client = createControlClient({ socketPath: node.ready.control })
  t.teardown(() => client.close())

  const typesOf = async (aggregate: string): Promise<string> =>
    (await client.loadEvents(...aggregate.split('/'))).map(({ type }) => type).join(' ')

  /** Waits for these events of each aggregate. Once no reaction has work left, there must be no others. */
  async function expectEvents(expected: Record<string, string>, message: string): Promise<void> {
    const found = async () =>
      Object.fromEntries(await Promise.all(Object.keys(expected).map(async one => [one, await typesOf(one)])))
    await eventually(
      async () => {
        const hasAll = Object.entries(await found()).every(([one, all]) => all.length >= expected[one].length)
        const { reactions, problems } = await client.status()
        if (problems.length > 0) throw new Error(problems.join('\n'))
        return hasAll && reactions.every(({ state, lag }) => state === 'running' && lag === 0)
      },
      message,
      60_000,
    )
    t.same(await found(), expected, message)
  }

  /** Returns what this release's `check` finds on the running node. */
  async function check(): Promise<readonly string[]> {
    const args = [
      'check',
      '--config',
      config,
      '--against',
      join(before, 'config'),
      '--data-dir',
      node.dataDir,
    ]
    const { code, stdout, stderr } = await run([...args, '--json'], {
      cwd: project,
      through: ['env', ...variables],
    })
    if (stdout === '') return [stderr]
    const { findings } = JSON.parse(stdout)
    return code === 0
      ? []
      : findings.filter(({ state }) => state !== 'ok').map(one => `${one.text} | ${one.remedy}`)
  }

  async function restart(checkout: string, day: number): Promise<void> {
    t.equal(await node.kill('SIGTERM'), 0)
    setDay(day)
    await node.restart(checkout)
  }

  return {
    client,
    /** Returns these parts of what the handlers have printed. */
    printed: (pattern: RegExp) => node.log().match(pattern),
    expectEvents,
    check,
    restart,
    async send(aggregate: string, type: string, data = {}): Promise<void> {
      const outcome = await client.execute(...aggregate.split('/'), { type, data })
      if (outcome.type === 'rejected') throw new Error(`${type}: ${JSON.stringify(outcome)}`)
    },
    async upgrade(day: number) {
      t.same(await check(), [], 'check passes')
      await restart(repository, day)
    },
  }
}

t.test('orders: running workflows continue, and no receipt is sent twice', { skip }, async t => {
  const { send, expectEvents, upgrade, restart, printed } = await startExample(t, 'orders')
  await send('stock/pen', 'Restock', { quantity: 5 })
  for (const id of ['paid', 'later', 'unpaid'])
    await send(`order/${id}`, 'PlaceOrder', { sku: 'pen', quantity: 1 })
  await send('order/large', 'PlaceOrder', { sku: 'pen', quantity: 9 })
  await send('order/paid', 'PayOrder')
  const confirmed = 'OrderPlaced OrderPaid OrderConfirmed'
  const stored = {
    'order/paid': confirmed,
    'order/later': 'OrderPlaced',
    'order/unpaid': 'OrderPlaced',
    'order/large': 'OrderPlaced OrderCancelled',
    'stock/pen': 'Restocked StockReserved StockReserved StockReserved',
  }
  await expectEvents(stored, 'on 0.13.0')

  await upgrade(0)
  await send('order/later', 'PayOrder')
  await expectEvents({ ...stored, 'order/later': confirmed }, 'after the upgrade')
  await restart(repository, 1)
  const expired = {
    'order/unpaid': 'OrderPlaced OrderCancelled',
    'stock/pen': `${stored['stock/pen']} StockReleased`,
  }
  await expectEvents({ ...stored, 'order/later': confirmed, ...expired }, 'a day later')
  t.same(printed(/(?<=receipt for order )\w+/g), ['paid', 'later'])
})

t.test('shop: no card is charged twice, and a hold expires at its time', { skip }, async t => {
  const charges: string[] = []
  const provider = createServer(async (request, response) => {
    charges.push((await json(request)).reference)
    response.end(JSON.stringify({ id: `ch-${charges.length}` }))
  }).listen(0, '127.0.0.1')
  await once(provider, 'listening')
  t.teardown(() => provider.close())
  const variables = [`PROVIDER_URL=http://127.0.0.1:${provider.address().port}`]
  const { send, expectEvents, upgrade, restart } = await startExample(t, 'shop', { variables })
  const seats = ['paid', 'later', 'unpaid']
  await send('show/s', 'ScheduleShow', { title: 'Hamlet', seats, cents: 100 })
  for (const id of seats)
    await send(`order/${id}`, 'HoldSeats', { show: 's', customer: id, seats: [id], cents: 100 })
  await send('order/paid', 'Pay', { card: 'ok' })
  const paid = 'SeatsHeld PaymentRequested PaymentRecorded'
  const stored = { 'order/paid': paid, 'order/later': 'SeatsHeld', 'order/unpaid': 'SeatsHeld' }
  await expectEvents(stored, 'on 0.13.0')

  await upgrade(0)
  await send('order/later', 'Pay', { card: 'ok' })
  await expectEvents({ ...stored, 'order/later': paid }, 'after the upgrade')
  await restart(repository, 1)
  await expectEvents(
    { ...stored, 'order/later': paid, 'order/unpaid': 'SeatsHeld HoldExpired' },
    'a day later',
  )
  t.same(charges, ['paid/1', 'later/1'])
})

t.test('fines: a schedule continues, and a backfill is not repeated', { skip }, async t => {
  const { send, expectEvents, upgrade, restart, printed } = await startExample(t, 'fines', {
    startMs: inMarch,
  })
  for (const id of ['owes', 'paid']) await send(`account/${id}`, 'Charge', { cents: 100 })
  await send('account/paid', 'Pay', { cents: 100 })
  await expectEvents({ 'account/owes': 'Charged', 'account/paid': 'Charged Paid' }, 'on 0.13.0')
  await restart(released.folder, 25)
  await expectEvents({ 'account/owes': 'Charged Reminded' }, 'in April')

  await upgrade(26)
  await send('account/owes', 'Charge', { cents: 100 })
  await expectEvents({ 'account/owes': 'Charged Reminded Charged' }, 'after the upgrade')
  await restart(repository, 55)
  await expectEvents(
    { 'account/owes': 'Charged Reminded Charged Reminded', 'account/paid': 'Charged Paid' },
    'in May',
  )
  t.same(printed(/To \w+: thank you/g), ['To paid: thank you'])
})

t.test('subscriptions: each month is billed once, also those of an outage', { skip }, async t => {
  const { client, send, expectEvents, upgrade, restart } = await startExample(t, 'subscriptions', {
    startMs: inMarch,
    prepare: project => cpSync(join(project, 'project/config'), join(project, 'config'), { recursive: true }),
    variables: ['GLYN_HTTP=127.0.0.1:0', 'GLYN_HTTP_TOKEN=the-token-of-this-test-cluster-0123456789'],
  })
  for (const id of ['stays', 'left']) await send(`subscription/${id}`, 'Subscribe', { plan: 'pro' })
  await expectEvents({ 'subscription/left': 'Subscribed Billed' }, 'on 0.13.0')
  await send('subscription/left', 'Cancel')
  const left = { 'subscription/left': 'Subscribed Billed Cancelled' }
  await expectEvents(left, 'after a cancellation')
  await restart(released.folder, 35)
  await expectEvents({ 'subscription/stays': 'Subscribed Billed Billed' }, 'in April')

  await upgrade(95)
  await expectEvents({ ...left, 'subscription/stays': 'Subscribed Billed Billed Billed Billed' }, 'in June')
  t.same(
    (await client.loadEvents('subscription', 'stays')).flatMap(({ data }) => data.period ?? []),
    ['2026-03-10', '2026-04-10', '2026-05-10', '2026-06-10'],
  )
})

t.test('rental: no item is moved twice', { skip }, async t => {
  const { send, expectEvents, upgrade } = await startExample(t, 'rental')
  for (const [depot, item] of [
    ['north', 'saw-1'],
    ['south', 'saw-2'],
  ])
    await send(`depot/${depot}`, 'Add', { item, name: 'Saw' })
  await send('depot/north', 'Split')
  await expectEvents({ 'item/saw-1': 'Adopted' }, 'on 0.13.0')
  await upgrade(1)
  await send('depot/south', 'Split')
  await expectEvents({ 'item/saw-1': 'Adopted', 'item/saw-2': 'Adopted' }, 'after the upgrade')
})

t.test('processes and files: waiting timers fire once', { skip }, async t => {
  // These process managers come without aggregates. The other files of `files` need a bucket.
  function prepare(project: string): void {
    const config = join(project, 'config')
    cpSync(join(released.folder, 'examples/processes'), join(config, 'processes'), {
      recursive: true,
      filter: path => !path.endsWith('test'),
    })
    for (const file of ['processes/sweep.ts', 'aggregates/folder.ts'])
      cpSync(join(released.folder, 'examples/files/config', file), join(config, file))
    for (const type of ['order', 'room', 'visit'])
      writeFileSync(
        join(config, `aggregates/${type}.ts`),
        `import { defineAggregate } from 'glyn-node'
        export default defineAggregate({ type: '${type}', emptyState: {}, handle: (_, { type, data = {} }) => ({ type, data }), apply: state => state })`,
      )
  }
  const { client, send, expectEvents, upgrade, restart } = await startExample(t, 'processes', {
    prepare,
  })
  const onDay = (day: number) => ({ at: new Date(Date.now() + day * dayMs).toISOString() })
  await send('visit/soon', 'Booked', onDay(0.5))
  await send('visit/later', 'Booked', onDay(3))
  await send('order/unpaid', 'Placed')
  for (const type of ['Placed', 'Paid']) await send('order/paid', type)
  await send('room/r', 'RoomAdded')
  await expectEvents({ 'room/r': 'RoomAdded Clean' }, 'on 0.13.0')
  await send('room/r', 'RoomRemoved')
  await send('folder/ann', 'GrantUpload', { id: crypto.randomUUID(), name: 'note', bytes: 1 })
  await client.forget('ann')
  const stored = {
    'visit/soon': 'Booked',
    'visit/later': 'Booked',
    'order/unpaid': 'Placed',
    'folder/ann': 'UploadGranted glyn.Forgotten',
  }
  await expectEvents(stored, 'with waiting timers')

  await upgrade(0)
  await send('room/r', 'RoomAdded')
  await send('order/paid', 'CrmUpdated')
  const continued = {
    'room/r': 'RoomAdded Clean RoomRemoved RoomAdded Clean',
    'order/paid': 'Placed Paid CrmUpdated RequestReceipt',
  }
  await expectEvents({ ...stored, ...continued }, 'after the upgrade')
  await restart(repository, 4)
  await expectEvents(
    {
      ...continued,
      'visit/soon': 'Booked Confirm',
      'visit/later': 'Booked Confirm Remind',
      'order/unpaid': 'Placed Remind',
      'folder/ann': 'UploadGranted glyn.Forgotten SweepRequested',
    },
    'four days later',
  )
})

t.test('minimal: reservations continue', { skip }, async t => {
  const { send, expectEvents, upgrade } = await startExample(t, 'minimal', {
    variables: ['GLYN_WEB=127.0.0.1:0'],
  })
  await send('show/s', 'Reserve', { seat: 1 })
  await upgrade(1)
  await send('show/s', 'Reserve', { seat: 2 })
  await expectEvents({ 'show/s': 'Reserved Reserved' }, 'after the upgrade')
})
