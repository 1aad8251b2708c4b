// What an erasure does to each state of a call: untried, running, failed, recorded and finished.
import t from 'tap'
import { defineAggregate, defineHandler, RetryAfterError, send } from '../../../src/index.ts'
import { entriesOf, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import {
  charge,
  hang,
  optionsOf,
  order,
  pay,
  record,
  recordUnknown,
  seenBy,
  startShop,
  untilSeen,
} from './orders.ts'

const note = { note: () => 'erased' }
const personalOrder = defineAggregate({
  ...order,
  subject: (_, id) => id,
  personal: { Pay: { name: () => 'Former guest' }, Record: note, Unknown: { note: 'keep' } },
})

/** Its ledger fails while `isBroken` is set. */
function createShop(world: World, options, define = charge) {
  const calls: string[] = []
  const ledger = defineAggregate({
    ...order,
    type: 'ledger',
    handle(state, command) {
      if (shop.isBroken) throw new Error('the ledger is broken')
      return order.handle(state, command)
    },
  })
  const activity = define({
    timeoutMs: 20_000,
    ...(define === charge && { onGiveUp: recordUnknown }),
    ...options,
    handle(event, context) {
      calls.push(event.data.name)
      return options.handle(event, context)
    },
  })
  const shop = {
    calls,
    isBroken: false,
    node: undefined,
    async start() {
      shop.node = await startShop(world, activity, { aggregates: [personalOrder, ledger] })
      return shop.node
    },
    async crash() {
      world.kill('a')
      await shop.start()
    },
    credits: async () => (await shop.node.loadAggregate('ledger', 'main')).state.seen,
    parked: () => shop.node.handlers.parked('charge'),
    log: () =>
      entriesOf(shop.node, 1)
        .map(({ payload }) => Buffer.from(payload).toString())
        .join(),
  }
  return shop
}

const credit = (type = 'Credit') => send('ledger', 'main', { type, data: {} })
const ann = { name: 'Annabel' }
const unknown = [
  { event: 'order/o1/1', state: 'parked', message: /subject was forgotten.*outcome.*is unknown/ },
]

t.test('a finished call is neither repeated nor parked by the next leader', t =>
  onVirtualTime(t, async world => {
    const shop = createShop(world, { handle: ({ data }) => record('o1', data.name) })
    await pay(await shop.start(), 'o1', ann)
    await untilSeen(world, shop.node, 'o1', 2)
    await shop.node.forget('o1')
    await shop.crash()
    await world.advance(60_000)
    t.same(shop.calls, ['Annabel'])
    t.same(await shop.parked(), [])
    t.same(await seenBy(shop.node, 'o1'), ['Pay', 'Record erased'])
    const steps = (await shop.node.story('order/o1')).boxes.filter(({ kind }) => kind === 'step')
    t.equal(steps.length, 1, 'a story shows only the result')
  }),
)

t.test('forget first sends the commands of a recorded result, even of a paused activity', t =>
  onVirtualTime(t, async world => {
    const shop = createShop(world, { handle: () => credit('Refuse'), rejected: () => credit() })
    shop.isBroken = true
    await pay(await shop.start(), 'o1', ann)
    await world.advance(500)
    await shop.node.handlers.pause('charge')
    await t.rejects(shop.node.forget('o1'), {
      code: 'UNAVAILABLE',
      message: /nothing was erased, because activity charge might lose a command.*the ledger is broken/,
    })
    t.match(await shop.node.loadEvents('order', 'o1'), [{ data: ann }])
    shop.isBroken = false
    t.match(await shop.node.forget('o1'), { complete: true })
    t.same(await shop.credits(), ['Credit'])
    await shop.node.handlers.resume('charge')
    await world.advance(60_000)
    t.same([shop.calls, await shop.parked(), await shop.credits()], [['Annabel'], [], ['Credit']])
  }),
)

t.test('forget waits for the operator of a command that was never sent, unless it is of another subject', t =>
  onVirtualTime(t, async world => {
    const shop = createShop(world, { handle: ({ aggregate }) => (aggregate.id === 'o1' ? credit() : []) })
    shop.isBroken = true
    await pay(await shop.start(), 'o1', ann)
    await pay(shop.node, 'o2', ann)
    await world.advance(120_000)
    t.match(await shop.node.forget('o2'), { complete: true })
    shop.isBroken = false
    await t.rejects(shop.node.forget('o1'), {
      message: /Retry or drop it: .*processes refused activity.charge/,
    })
    await shop.node.processes.retryRefused('charge', { all: true })
    t.match(await shop.node.forget('o1'), { complete: true })
    t.same(await shop.credits(), ['Credit'])
  }),
)

for (const [what, define] of [
  ['an activity', charge],
  ['a handler', options => defineHandler({ name: 'charge', filter: { eventTypes: ['Pay'] }, ...options })],
])
  t.test(`${what} calls with the stand-ins for an event that was waiting in memory`, t =>
    onVirtualTime(t, async world => {
      const slow = Promise.withResolvers<void>()
      const shop = createShop(world, { concurrency: 1, handle: () => slow.promise }, define)
      await pay(await shop.start(), 'o0', { name: 'Bob' })
      await pay(shop.node, 'o1', ann)
      await world.advance(200)
      await shop.node.forget('o1')
      slow.resolve()
      await world.advance(1000)
      t.same(shop.calls, ['Bob', 'Former guest'])
    }),
  )

t.test('a call with the stand-ins is retried like any other', t =>
  onVirtualTime(t, async world => {
    const shop = createShop(world, {
      handle: (_, { attempt }) => (attempt < 10 ? Promise.reject(new Error('down')) : credit()),
    })
    await (await shop.start()).handlers.pause('charge')
    await pay(shop.node, 'o1', ann)
    await shop.node.forget('o1')
    await shop.node.handlers.resume('charge')
    await world.advance(120_000)
    t.same([new Set(shop.calls), await shop.credits()], [new Set(['Former guest']), ['Credit']])
  }),
)

t.test('the result of a call that outlasts the erasure is sent from memory, and never stored', t =>
  onVirtualTime(t, async world => {
    const answer = Promise.withResolvers()
    const shop = createShop(world, { handle: () => answer.promise })
    await pay(await shop.start(), 'o1', ann)
    await world.advance(500)
    await shop.node.forget('o1')
    shop.isBroken = true
    answer.resolve([record('o1', 'Annabel'), credit()])
    await world.advance(5000)
    shop.isBroken = false
    await world.advance(10_000)
    await shop.crash()
    await world.advance(60_000)
    t.same(await seenBy(shop.node, 'o1'), ['Pay', 'Record erased'])
    t.same([shop.calls, await shop.parked(), await shop.credits()], [['Annabel'], [], ['Credit']])
    t.notMatch(shop.log(), /Annabel/)
  }),
)

const lostOutcomes = {
  'has failed': async (world, _, answer) => {
    answer.reject(new Error('Annabel could not be charged'))
    await world.advance(15_000)
  },
  'is running when its node crashes': (_, shop) => shop.crash(),
  'has an unsent result when its node crashes': async (world, shop, answer) => {
    shop.isBroken = true
    answer.resolve(credit())
    await world.advance(500)
    await shop.crash()
  },
}
for (const [what, lose] of Object.entries(lostOutcomes))
  t.test(`a call that ${what} after the erasure is parked, and a drop gives up`, t =>
    onVirtualTime(t, async world => {
      const answer = Promise.withResolvers()
      const shop = createShop(world, { handle: () => answer.promise })
      await pay(await shop.start(), 'o1', ann)
      await world.advance(500)
      await shop.node.forget('o1')
      await lose(world, shop, answer)
      await world.advance(30_000)
      t.match(await shop.parked(), unknown)
      await shop.node.handlers.retryParked('charge', { all: true })
      await world.advance(30_000)
      t.match(await shop.parked(), unknown, 'a retry parks it again')
      await shop.node.handlers.dropParked('charge', { all: true })
      t.same(await untilSeen(world, shop.node, 'o1', 2), ['Pay', 'Unknown dropped'])
      t.same([shop.calls, await shop.parked()], [['Annabel'], []])
      t.notMatch(shop.log(), /Annabel/)
    }),
  )

t.test('a fan-out continues with the stand-ins, also on the next leader', t =>
  onVirtualTime(t, async world => {
    const [first, third] = [Promise.withResolvers(), { isUp: false }]
    function handle(_, { cursor }) {
      if (cursor === undefined) return first.promise
      if (cursor === '2') return { commands: [credit('Two')], cursor: '3' }
      return third.isUp ? credit('Three') : hang()
    }
    const shop = createShop(world, { handle })
    await pay(await shop.start(), 'o1', ann)
    await world.advance(500)
    await shop.node.forget('o1')
    first.resolve({ commands: [credit('One')], cursor: '2' })
    await world.advance(500)
    third.isUp = true
    await shop.crash()
    await world.advance(5000)
    t.same(await shop.credits(), ['One', 'Two', 'Three'])
    t.same(shop.calls, ['Annabel', 'Former guest', 'Former guest', 'Former guest'])
  }),
)

t.test('an activity can forget the subject of its own event', t =>
  onVirtualTime(t, async world => {
    const shop = createShop(world, { handle: (_, { forget }) => forget('o1').then(() => credit()) })
    await pay(await shop.start(), 'o1', ann)
    await world.advance(5000)
    t.same([shop.calls, await shop.credits()], [['Annabel'], ['Credit']])
    t.match(await shop.node.forgetStatus('o1'), { complete: true })
  }),
)

/** Pays an order as release 0.12.0 did, without `personal`, and then upgrades the node. */
async function payBeforeUpgrade(world: World, activity) {
  const older = defineAggregate({ ...order, subject: (_, id) => id, forgotten: state => state })
  const options = optionsOf(activity, { aggregates: [older] })
  const node = await startMember(world, 'a', options, { writesEarlyEvents: true })
  await pay(node, 'o1', ann)
  await world.advance(500)
  await world.stop('a')
  const upgraded = optionsOf(activity, { aggregates: [defineAggregate({ ...older, ...personalOrder })] })
  return await startMember(world, 'a', upgraded)
}

t.test('the waiting retry of an older event stays parked until an operator drops it', t =>
  onVirtualTime(t, async world => {
    let calls = 0
    const handle = () => ++calls && Promise.reject(new RetryAfterError('1m', 'the provider is down'))
    const node = await payBeforeUpgrade(world, charge({ handle, onGiveUp: recordUnknown }))
    await node.forget('o1', { timeoutMs: 30_000 })
    await world.advance(60_000)
    t.match(await node.handlers.parked('charge'), unknown)
    await node.handlers.retryParked('charge', { all: true })
    await world.advance(500)
    t.match(await node.handlers.parked('charge'), unknown, 'a retry parks it again')
    await node.handlers.dropParked('charge', { all: true })
    await world.advance(500)
    t.same([await node.handlers.parked('charge'), calls], [[], 1])
  }),
)

t.test('the result for an older event that is erased during its call is not stored', t =>
  onVirtualTime(t, async world => {
    const answer = Promise.withResolvers()
    const node = await payBeforeUpgrade(world, charge({ timeoutMs: 60_000, handle: () => answer.promise }))
    await world.advance(2000)
    await node.forget('o1', { timeoutMs: 30_000 })
    answer.resolve(record('ledger', 'Annabel'))
    await world.advance(1000)
    t.same(await seenBy(node, 'ledger'), [])
    t.match(world.logs.join('\n'), /its result is lost, because the subject of the event was forgotten/)
  }),
)
