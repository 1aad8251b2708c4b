// A migration adds timers: to one instance, and in a cluster on virtual time.
import t from 'tap'
import { after, again, at, cancel, defineProcess, every, send } from '../../../src/index.ts'
import { eventsOf, givenProcess } from '../../../src/testing/index.ts'
import { counter } from '../../support/counter.ts'
import { add, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const ring = (id: string) => send('counter', id, add(1))
const touch = (by = 1) => eventsOf(counter, 'ann', [{ type: 'Added', data: { by } }])
const name = 'remind'

/** An instance of version 1 at the beginning of 2026, whose deadline is in ten hours. */
function stored(...migrations) {
  const process = defineProcess({
    name: 'offers',
    version: migrations.length + 1,
    migrations: migrations.map((migration, index) => ({ to: index + 2, ...migration })),
    correlate: () => 'ann',
    emptyState: {},
    react: (_, { data }) => (data.by === 2 ? [cancel(name)] : []),
  })
  const timers = [after('10h', ring('expired'), { name: 'deadline' })]
  return givenProcess(process).withInstance('ann', { state: { to: 'bob' }, timers })
}
const adding = (timers, rest = {}) => stored({ addTimers: () => timers, ...rest })
const atTwo = (options = {}) => at('2026-01-01T02:00', ring('reminded'), { name, ...options })

t.test('an added timer fires once, beside the waiting ones, and react can cancel it', async t => {
  const seen = []
  const given = stored({
    timer: () => ({ name: 'end' }),
    addTimers(instance) {
      seen.push(instance)
      return atTwo()
    },
  }).when(touch())
  t.match(seen[0], { id: 'ann', state: { to: 'bob' }, timers: [{ name: 'end', dueAt: '2026-01-01T10:00' }] })
  given.after('119m').then([]).after('1m').then(ring('reminded')).after('9d').then(ring('expired'))
  given.when(touch(2)).after('9d').then(ring('expired'))
  adding(undefined).when(touch()).after('9d').then(ring('expired'))
})

t.test('a date in the past fires at once, within late and skipAfter', async t => {
  const lateBy3h = options =>
    adding([atTwo(options)])
      .after('5h')
      .when(touch())
      .after('0s')
  t.doesNotThrow(() => {
    for (const options of [{}, { late: '3h' }, { skipAfter: '3h' }]) lateBy3h(options).then(ring('reminded'))
    for (const options of [{ late: '2h' }, { skipAfter: '2h' }]) lateBy3h(options).then([])
  })
})

t.test('a delay and a schedule count from the migration, and a later migration sees the timer', async t => {
  const timers = [after('1h', ring('once'), { name }), every('2h', ring('often'), { name: 'poll' })]
  const moving = ({ name: own }) =>
    own === name ? { dueAt: '2026-01-01T04:00', sends: ring('moved') } : undefined
  t.doesNotThrow(() => {
    const given = adding(timers).after('3h').when(touch())
    given
      .after('59m')
      .then([])
      .after('3h')
      .then([ring('once'), ring('often')])
    const twice = stored({ addTimers: () => atTwo() }, { timer: moving }).when(touch())
    twice.after('3h').then([]).after('1h').then(ring('moved'))
    const replacing = adding(atTwo({ name: 'deadline' }), { timer: () => 'cancel' })
    replacing.when(touch()).after('9d').then(ring('reminded'))
  })
})

t.test('an invalid result fails with the reason', async t => {
  for (const result of [
    after('1h', ring('x')),
    after('1h', again(), { name }),
    ring('x'),
    [true],
    Promise.resolve(),
  ])
    t.throws(() => adding(result).when(touch()), /addTimers returned .*with a name and send/)
  t.throws(() => adding(atTwo({ name: 'deadline' })).when(touch()), /would both be called deadline/)
  t.throws(() => stored({ addTimers: [] }), /migrations\[0\]\.addTimers is/)
})

const ids = ['offer-1', 'offer-2', 'offer-3', 'offer-4']
const v1 = defineProcess({
  name: 'offers',
  correlate: ({ aggregate: { id } }) => (id.startsWith('offer') ? id : null),
  emptyState: {},
  react: (_, { aggregate: { id } }) => [after('300s', ring(`bell-${id}`), { name: 'deadline' })],
})
const v2 = defineProcess({
  ...v1,
  version: 2,
  migrations: [
    {
      to: 2,
      timer: () => ({ name: 'expire' }),
      addTimers: ({ id, timers: [{ dueAt }] }) =>
        at(new Date(Date.parse(dueAt) - 100_000), ring(`bell-${id}`), { name }),
    },
  ],
})

/** Returns when the bell of an offer rang, in seconds after its first event, rounded down to ten. */
async function ringsOf(node, id: string) {
  const [first] = await node.loadEvents('counter', id)
  const events = await node.loadEvents('counter', `bell-${id}`)
  return events.map(({ time }) => Math.floor((Date.parse(time) - Date.parse(first.time)) / 10_000) * 10)
}

async function restart(world, node: string, process, tuning?) {
  await world.stop(node)
  return await startMember(world, node, { processes: [process] }, tuning)
}

t.test('status asks for the migration of idle instances, whose added timers survive a failover', t =>
  onVirtualTime(t, async world => {
    for (const node of 'abc') await startMember(world, node, { partitions: 2, processes: [v1] })
    await settle(world)
    for (const id of ids) await world.nodes()[0].execute('counter', id, add(1), { metadata: { tenant: id } })
    await world.advance(1000)
    for (const node of 'abc') await restart(world, node, v2)
    async function notes() {
      await world.advance(40_000)
      const all = await Promise.all(world.nodes().map(node => node.status()))
      return all.map(({ notes }) => notes.filter(note => note.includes('processes migrate offers')))
    }
    const asking = [/idle instances such as offer-1 are not migrated/]
    t.match(await notes(), [asking, asking, asking])
    t.match(await world.nodes()[0].processes.migrateInstances('offers'), { migrated: 4 })
    t.same(await notes(), [[], [], []])
    world.kill((await world.nodes()[0].status()).partitions.at(-1).leader)
    await world.advance(240_000)
    const [node] = world.nodes()
    for (const id of ids) {
      t.strictSame(await ringsOf(node, id), [200, 300], id)
      t.match((await node.loadEvents('counter', `bell-${id}`))[0], { metadata: { tenant: id } })
    }
  }),
)
