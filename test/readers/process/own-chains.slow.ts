// `status` notes an instance that keeps reacting to the events of its own commands, and no other busy instance.
import t from 'tap'
import { defineAggregate, defineProcess, every, send } from '../../../src/index.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const account = defineAggregate({
  type: 'account',
  emptyState: { events: 0 },
  handle: (_, { type, data }) => ({ type, data }),
  apply: ({ events }) => ({ events: events + 1 }),
})

/** A deposit causes `left` more, one after the other. */
const bonus = defineProcess({
  name: 'bonus',
  filter: { aggregateTypes: ['account'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react(_, { type, data, aggregate }) {
    const deposit = left => send('account', aggregate.id, { type: 'Deposit', data: { left } })
    if (type === 'FanOut') return Array.from({ length: 120 }, () => deposit(1))
    if (type === 'Schedule') return [every('1s', deposit(1), { name: 'interest' })]
    return data.left > 0 ? [deposit(data.left - 1)] : []
  },
})

const application = { partitions: 2, aggregates: [account], processes: [bonus] }
const eventsOf = async (node, id) => (await node.loadAggregate('account', id)).state.events
const chainOf = async node => (await node.status()).reactions[0].ownChain

t.test('a long chain is a note, is not cut, and is forgotten after its end', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const node = await start('data', application)
  await advance(1000)
  await node.execute('account', 'a', { type: 'Deposit', data: { left: 120 } })
  await advance(20_000)
  t.equal(await eventsOf(node, 'a'), 121)
  t.same(await chainOf(node), { instance: 'a', rounds: 119, eventType: 'Deposit' })
  t.match(await cli('status'), {
    out: /instance a of process bonus keeps reacting to the events of its own commands.*processes pause bonus/s,
  })
  t.match(await cli('status --check'), { code: 0 })
  t.notMatch((await node.processes.list())[0], { ownChain: Object })
  await advance(60_000)
  t.equal(await chainOf(node), undefined)
})

t.test('an instance whose id is too long for a command id is noted too', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', application)
    const instance = 'x'.repeat(250)
    await node.execute('account', instance, { type: 'Deposit', data: { left: 102 } })
    await world.advance(20_000)
    t.match(await chainOf(node), { instance })
  }),
)

t.test('a fan-out, a schedule and many short chains are not noted', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', application)
    await node.execute('account', 'schedule', { type: 'Schedule', data: {} })
    await world.advance(110_000)
    await node.execute('account', 'fan', { type: 'FanOut', data: {} })
    for (let count = 0; count < 110; count += 1) {
      await node.execute('account', 'short', { type: 'Deposit', data: { left: 2 } })
      await world.advance(100)
    }
    t.same([await eventsOf(node, 'fan'), await eventsOf(node, 'short')], [241, 330])
    t.ok((await eventsOf(node, 'schedule')) > 220)
    t.equal(await chainOf(node), undefined)
  }),
)
