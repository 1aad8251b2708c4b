// A migration moves waiting timers: on one instance, and in a cluster on virtual time.
import t from 'tap'
import { after, again, at, cancel, defineProcess, every, send } from '../../../src/index.ts'
import { instanceType } from '../../../src/readers/process/process-aggregate.ts'
import { eventsOf, givenProcess } from '../../../src/testing/index.ts'
import { counter } from '../../support/counter.ts'
import { add, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const ring = (by = 1, id = 'bell') => send('counter', id, add(by))
const touch = eventsOf(counter, 'ann', [{ type: 'Added', data: { by: 1 } }])
const shifted = (dueAt: string, ms: number) => new Date(Date.parse(dueAt) + ms)
const hourMs = 3_600_000

/** An instance of version 1 at the beginning of 2026, which is a Thursday. Each function is one migration. */
function stored(timers, ...migrations) {
  const process = defineProcess({
    name: 'reminders',
    version: migrations.length + 1,
    migrations: migrations.map((timer, index) => ({ to: index + 2, timer })),
    correlate: () => 'ann',
    emptyState: {},
    react: (_, { data }, timer, firing) =>
      timer ? [ring(1, `${timer}-${firing.scheduledFor}`)] : data.by === 2 ? [cancel('new')] : [],
  })
  return givenProcess(process).withInstance('ann', { state: {}, timers, event: touch[0] })
}

/** Returns the hours of 2026 in which commands are sent. An event migrates the instance at `touchedAt`. */
function hoursOf(given, { touchedAt = 0, hours = 72 } = {}) {
  const found = []
  for (let hour = 0; hour <= hours; hour += 1) {
    if (hour > 0) given = given.after('1h')
    found.push(...sentBy(given).map(() => hour))
    if (hour !== touchedAt) continue
    given = given.when(touch).after('0s')
    found.push(...sentBy(given).map(() => hour))
  }
  return found
}

function sentBy(given) {
  try {
    given.then([])
    return []
  } catch ({ actual }) {
    return actual
  }
}

t.test('a migration sees the due time and the schedule, and returning them moves nothing', async t => {
  const seen = []
  const timers = [
    after('5h', ring(), { name: 'a' }),
    every('90m', ring(), { name: 'b' }),
    every('08:00', ring(), { name: 'c', timeZone: 'Europe/Berlin', on: ['friday'] }),
  ]
  const renamed = stored(timers, timer => {
    seen.push([timer.dueAt, timer.schedule])
    return { ...timer, name: `${timer.name}2`, late: '0s' }
  })
  t.strictSame(hoursOf(renamed), hoursOf(stored(timers)))
  t.strictSame(seen.slice(0, 3), [
    ['2026-01-01T05:00:00.000Z', null],
    ['2026-01-01T01:30:00.000Z', { every: '90m' }],
    ['2026-01-02T07:00:00.000Z', { every: '08:00', timeZone: 'Europe/Berlin', on: ['friday'] }],
  ])
})

t.test('a moved timer fires once, at its new time', async t => {
  const timers = [at('2026-01-01T10:00', ring())]
  const inZone = (timeZone, rest?) => stored(timers, () => ({ dueAt: '2026-01-01T10:00', timeZone, ...rest }))
  t.strictSame(hoursOf(inZone('Europe/Berlin')), [9])
  t.strictSame(hoursOf(inZone('America/New_York')), [15])
  t.strictSame(hoursOf(inZone('America/New_York'), { touchedAt: -1 }), [15], 'its old firing migrates it')
  t.strictSame(hoursOf(inZone('Asia/Tokyo'), { touchedAt: 4 }), [4], 'a past time fires at once')
  t.strictSame(hoursOf(inZone('Asia/Tokyo', { late: '3h' }), { touchedAt: 4 }), [4])
  t.strictSame(hoursOf(inZone('Asia/Tokyo', { late: '2h' }), { touchedAt: 4 }), [])
  const later = ({ dueAt }) => ({ dueAt: shifted(dueAt, hourMs) })
  t.strictSame(hoursOf(stored(timers, later, later)), [12], 'a migration sees the result of the previous one')
  const strict = [at('2026-01-01T10:00', ring(), { skipAfter: '10m' })]
  t.strictSame(hoursOf(stored(strict, later)), [11], 'skipAfter counts from the new time')
})

t.test('a moved timer takes a new name and new commands, beside a timer that is only renamed', async t => {
  const timers = [after('1h', again(), { name: 'ask' }), after('3h', ring(), { name: 'old' })]
  const moving = rest =>
    stored(timers, ({ name }) => (name === 'old' ? { name: 'new' } : { dueAt: '2026-01-01T02:00', ...rest }))
  t.doesNotThrow(() =>
    moving({ name: 'check' })
      .after('2h')
      .then(ring(1, 'check-2026-01-01T02:00:00.000Z'))
      .after('1h')
      .then(ring()),
  )
  const cancelling = eventsOf(counter, 'ann', [{ type: 'Added', data: { by: 2 } }])
  t.doesNotThrow(() =>
    moving({ sends: ring(7) })
      .when(cancelling)
      .after('9h')
      .then(ring(7)),
  )
})

t.test(
  'a new schedule neither skips nor repeats an occurrence, whenever the instance is migrated',
  async t => {
    const daily = (timeZone, rest?) =>
      stored([every('08:00', ring(), { name: 'a' })], ({ schedule }) => ({
        schedule: { ...schedule, timeZone },
        ...rest,
      }))
    t.strictSame(hoursOf(daily('Europe/Berlin')), [7, 31, 55])
    t.strictSame(hoursOf(daily('Europe/Berlin'), { touchedAt: -1 }), [8, 31, 55], 'the first one is overdue')
    t.strictSame(hoursOf(daily('Europe/Berlin', { late: '10m' }), { touchedAt: -1 }), [31, 55])
    t.strictSame(hoursOf(daily('America/New_York'), { touchedAt: -1 }), [13, 37, 61])
    t.strictSame(hoursOf(daily('Pacific/Auckland')), [0, 19, 43, 67])
    const interval = change => stored([every('30h', ring(), { name: 'a' })], () => change)
    t.strictSame(hoursOf(interval({ schedule: { every: '20h' } }), { touchedAt: 5 }), [20, 40, 60])
    t.strictSame(hoursOf(interval({ dueAt: '2026-01-01T04:00' })), [4, 34, 64])
    t.strictSame(hoursOf(interval({ schedule: { every: '09:00' } })), [33, 57])
  },
)

t.test('an invalid move fails with the reason', async t => {
  const [once, daily] = [after('1h', ring()), every('08:00', ring(), { name: 'a' })]
  for (const [timer, change, message] of [
    [once, { dueAt: 'tomorrow' }, /the date.*tomorrow/],
    [once, { dueAt: null }, /the date/],
    [once, { dueAt: '2026-01-02', late: 'soon' }, /late: found "soon"/],
    [once, { timeZone: 'Europe/Berlin' }, /timeZone applies only to the dueAt/],
    [once, { schedule: { every: '1h' } }, /cannot add or remove a schedule/],
    [daily, { schedule: null }, /cannot add or remove a schedule/],
    [daily, { schedule: { every: '08:00', zone: 'UTC' } }, /the schedule has zone/],
    [daily, { schedule: { every: '08:00', timeZone: 'Mars' } }, /timeZone is "Mars"/],
    [daily, { dueAt: '2026-01-01T07:00' }, /would fire again by its old time/],
  ])
    t.throws(() => stored([timer], () => change).when(touch), message)
})

const ids = ['order-1', 'order-2', 'order-3', 'order-4']
const v1 = defineProcess({
  name: 'reminders',
  attempts: 1,
  correlate: ({ aggregate: { id } }) => (id.startsWith('order') ? id : null),
  emptyState: {},
  react(_, { aggregate: { id }, sequence, data }) {
    if (data.by === 13) throw new Error('a bug')
    return sequence === 1 ? [after('100s', ring(1, `bell-${id}`), { name: 'remind' })] : []
  },
})
const moving = (byMs: number) =>
  defineProcess({
    ...v1,
    version: 2,
    migrations: [{ to: 2, timer: ({ dueAt }) => ({ dueAt: shifted(dueAt, byMs) }) }],
    react: () => [],
  })

/** Returns when an order was reminded, in seconds after its first event, rounded down to ten. */
async function remindersOf(node, id: string) {
  const [first] = await node.loadEvents('counter', id)
  const events = await node.loadEvents('counter', `bell-${id}`)
  return events.map(({ time }) => Math.floor((Date.parse(time) - Date.parse(first.time)) / 10_000) * 10)
}
const restart = async (world, name: string, process, tuning?) => {
  await world.stop(name)
  return await startMember(world, name, { processes: [process] }, tuning)
}

t.test('moved timers survive the loss of their leader and a restart', t =>
  onVirtualTime(t, async world => {
    const nodes = {}
    for (const name of 'abc') nodes[name] = await startMember(world, name, { partitions: 2, processes: [v1] })
    await settle(world)
    for (const id of ids) await nodes.a.execute('counter', id, add(1), { metadata: { tenant: id } })
    await world.advance(1000)
    for (const name of 'abc') nodes[name] = await restart(world, name, moving(-40_000))
    await world.advance(3000)
    t.match(await nodes.a.processes.migrateInstances('reminders'), { migrated: 4 })
    const { leader } = (await nodes.a.status()).partitions.at(-1)
    world.kill(leader)
    await world.advance(10_000)
    await startMember(world, leader, { processes: [moving(-40_000)] })
    const node = await restart(world, leader === 'a' ? 'b' : 'a', moving(-40_000))
    await world.advance(100_000)
    for (const id of ids) {
      t.strictSame(await remindersOf(node, id), [60], id)
      t.match(await node.loadEvents('counter', `bell-${id}`), [{ metadata: { tenant: id } }])
    }
    t.match((await node.status()).reactions, [{ timers: 0 }])
  }),
)

t.test(
  'an idle instance, one with a snapshot, and one behind a parked event do not fire at the old time',
  t =>
    onVirtualTime(t, async world => {
      const [idle, busy, parked] = ids
      let node = await startMember(world, 'a', { partitions: 1, processes: [v1] })
      await node.execute('counter', parked, add(1))
      await node.execute('counter', parked, add(13))
      await world.advance(105_000)
      await node.execute('counter', idle, add(1))
      for (let count = 0; count < 55; count += 1) await node.execute('counter', busy, add(1))
      await world.advance(1000)
      node = await restart(world, 'a', moving(50_000))
      await world.advance(160_000)
      for (const id of [idle, busy, parked]) t.strictSame(await remindersOf(node, id), [150], id)
    }),
)

t.test('the step of a migration records a timer that it moves beyond its late limit', t =>
  onVirtualTime(t, async world => {
    const [id] = ids
    const dueAt = '2000-01-01T00:00:00.000Z'
    let node = await startMember(world, 'a', { partitions: 1, processes: [v1] })
    await node.execute('counter', id, add(1))
    await world.advance(1000)
    const migrations = [{ to: 2, timer: () => ({ dueAt, late: '1h' }) }]
    node = await restart(world, 'a', defineProcess({ ...v1, version: 2, migrations }))
    await world.advance(3000)
    await node.processes.migrateInstances('reminders')
    const steps = await node.loadEvents(instanceType('reminders'), id)
    t.match(steps.at(-1).data, { cancelled: ['remind'], over: [dueAt], overLimit: [dueAt] })
  }),
)
