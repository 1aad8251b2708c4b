// A process manager cannot read personal fields, so an erasure changes nothing in it.
import t from 'tap'
import { after, again, defineAggregate, defineProcess, send } from '../../../src/index.ts'
import { eventsOf, givenProcess } from '../../../src/testing/index.ts'
import { entriesOf, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const email = () => 'erased'
const guest = defineAggregate({
  type: 'guest',
  emptyState: { email: '' },
  handle: (state, { type, data }) => ({ type, data: type === 'Reminded' ? { ...data, ...state } : data }),
  apply: (_, { data }) => ({ email: data.email }),
  subject: (_, id) => id,
  personal: { Booked: { seat: 'keep', email }, Reminded: { seat: 'keep', email }, Noted: () => ({}) },
})
const booked = { type: 'Booked', data: { seat: 7, email: 'ann@example.org' } }

const reminders = (options = {}) =>
  defineProcess({
    name: 'reminders',
    filter: { aggregates: [guest], eventTypes: ['Booked', 'Noted'] },
    emptyState: {},
    correlate: ({ aggregate }) => aggregate.id,
    react: (_, { aggregate, data: { seat } }, timer) =>
      timer === undefined
        ? [after('30s', again(), { name: 'remind' })]
        : [send(guest, aggregate.id, { type: 'Reminded', data: { seat } })],
    ...options,
  })

const optionsOf = (process, aggregate = guest) => ({
  partitions: 1,
  aggregates: [aggregate],
  processes: [process],
})
const logOf = (node): string =>
  entriesOf(node, 1)
    .map(({ payload }) => Buffer.from(payload).toString())
    .join()
const advice = /reads or copies the personal field email of Booked.*Pass the id instead, and let an activity/

const mistakes = {
  'keeps it in the state': { react: (_, { data }) => ({ state: { to: data.email } }) },
  'keeps the whole event': { react: (_, event) => ({ state: { event } }) },
  'spreads the data': { react: (_, { data }) => ({ state: { ...data } }) },
  'forwards the data': { react: (_, { data }) => [send('guest', 'g2', { type: 'Other', data })] },
  'delays the data': { react: (_, { data }) => [after('1s', send('guest', 'g2', { type: 'Other', data }))] },
  'correlates by it': { correlate: ({ data }) => data.email },
}

for (const [what, mistake] of Object.entries(mistakes))
  t.test(`a process manager that ${what} fails with advice`, t =>
    onVirtualTime(t, async world => {
      t.throws(() => givenProcess(reminders(mistake)).when(eventsOf(guest, 'g1', [booked])), advice)
      const node = await startMember(world, 'a', optionsOf(reminders(mistake)))
      await node.execute('guest', 'g1', booked)
      await world.advance(10_000)
      t.match(await node.processes.refused('reminders'), [{ code: 'personal_field', message: advice }])
      t.notMatch(logOf(node), /ann@/)
    }),
  )

t.test('the whole data, restartOn and the event of a timer are guarded too', async t => {
  const noted = eventsOf(guest, 'g1', [{ type: 'Noted', data: { text: 'Ann called' } }])
  t.throws(() => givenProcess(reminders()).when(noted), /the personal data of Noted/)
  const events = eventsOf(guest, 'g1', [booked])
  const late = reminders({
    react: (_, { data }, timer) => (timer ? { state: data } : [after('1s', again(), { name: 'remind' })]),
  })
  t.throws(() => givenProcess(late, events).after('1s'), advice)
  const restarting = reminders({ react: () => [{ type: 'end' }], restartOn: ({ data }) => data.email !== '' })
  t.throws(() => givenProcess(restarting, events).when(events), advice)
})

t.test('the advice reaches the list from an instance on another node', t =>
  onVirtualTime(t, async world => {
    const options = {
      ...optionsOf(reminders({ ...mistakes['spreads the data'], correlate: () => 'all' })),
      partitions: 3,
    }
    const a = await world.start('a', options)
    for (const name of ['b', 'c']) await world.start(name, options)
    await world.untilVoters(a, 3)
    await world.advance(30_000)
    await a.execute('guest', 'g1', booked)
    await world.advance(10_000)
    t.match(await a.processes.refused('reminders'), [{ code: 'personal_field', message: advice }])
  }),
)

t.test('a field stays unreadable under the name that an upcaster gives it', t =>
  onVirtualTime(t, async world => {
    await (await startMember(world, 'a', { ...optionsOf(null), processes: [] })).execute(
      'guest',
      'g1',
      booked,
    )
    await world.stop('a')
    const renamed = defineAggregate({
      ...guest,
      upcast: { Booked: [({ seat, email }) => ({ seat, address: email })] },
      personal: { Booked: { seat: 'keep', address: email } },
    })
    const process = reminders({ startFrom: 'beginning', react: (_, { data }) => ({ state: [data.address] }) })
    const node = await startMember(world, 'a', optionsOf(process, renamed))
    await world.advance(10_000)
    t.match(await node.processes.refused('reminders'), [{ message: /personal field address of Booked/ }])
  }),
)

t.test('a timer fires after the erasure, and its command stores the stand-ins', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', optionsOf(reminders()))
    await node.execute('guest', 'g1', booked)
    await world.advance(1000)
    await node.forget('g1')
    await world.advance(40_000)
    const data = { seat: 7, email: 'erased' }
    t.match(await node.loadEvents('guest', 'g1'), [
      { type: 'Booked', data, isErased: true },
      { type: 'glyn.Forgotten' },
      { type: 'Reminded', data, isErased: true },
    ])
    t.same(await node.processes.refused('reminders'), [])
    await t.rejects(node.execute('guest', 'g1', booked), { code: 'SUBJECT_FORGOTTEN' })
  }),
)

t.test('a parked event and the events behind it continue after the erasure', t =>
  onVirtualTime(t, async world => {
    const code = { isBroken: true }
    function react({ seats = [] }, { data }) {
      if (code.isBroken) throw new Error('a bug')
      return { state: { seats: [...seats, data.seat] } }
    }
    const node = await startMember(world, 'a', optionsOf(reminders({ react })))
    for (const seat of [1, 2])
      await node.execute('guest', 'g1', { ...booked, data: { ...booked.data, seat } })
    await world.advance(10_000)
    await node.forget('g1')
    code.isBroken = false
    await node.processes.retryRefused('reminders', { all: true })
    await world.advance(2000)
    t.match(await node.loadAggregate('glyn.process.reminders', 'g1'), { state: { state: { seats: [1, 2] } } })
  }),
)

t.test('the timer of a running instance still reads an event from before `personal`', t =>
  onVirtualTime(t, async world => {
    const react = (_, { data }, timer) =>
      timer === undefined ? [after('30s', again(), { name: 'remind' })] : { state: { to: data.email } }
    const { personal: _, ...older } = guest
    const before = await startMember(world, 'a', optionsOf(reminders({ react }), older), {
      writesEarlyEvents: true,
    })
    await before.execute('guest', 'g1', booked)
    await world.advance(1000)
    await world.stop('a')
    const node = await startMember(world, 'a', optionsOf(reminders({ react })))
    await world.advance(40_000)
    const { state } = await node.loadAggregate('glyn.process.reminders', 'g1')
    t.same(state.state, { to: 'ann@example.org' })
  }),
)
