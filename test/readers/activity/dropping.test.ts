// An operator drops an event by its id. An acknowledged drop is never lost, and affects no other event.
import t from 'tap'
import { RetryAfterError } from '../../../src/index.ts'
import { membersOf, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import {
  charge,
  hang,
  ids,
  optionsOf,
  pay,
  payAll,
  recordUnknown,
  startShop,
  statusOf,
  untilSeen,
} from './orders.ts'

const drop = (node, of: string) => node.handlers.dropParked('charge', { of })
const activityWith = (options = {}) => charge({ giveUpAfter: '20h', onGiveUp: recordUnknown, ...options })

t.test('a drop that reaches a stopping leader is repeated on the next one', t =>
  onVirtualTime(t, async world => {
    async function handle({ aggregate }) {
      if (aggregate.id === 'mistake') throw new Error('down')
      await world.advance(2000)
    }
    await startCluster(world, 3, optionsOf(activityWith({ concurrency: 1, handle })))
    const { leader } = world.partsOf('node-1').table.leaderOf(1)
    const other = membersOf(world).find(({ peerId }) => peerId !== leader)
    for (const id of ['slow', 'mistake']) await pay(other, id)
    const stopping = world.stop(leader)
    await world.advance(300)
    t.same(await drop(other, 'order/mistake/1'), { handled: 1 })
    await stopping
    t.same(await untilSeen(world, other, 'mistake', 2, { withinMs: 10_000 }), ['Pay', 'Unknown dropped'])
  }),
)

t.test('a drop that a full list cannot store is not acknowledged while its call runs', t =>
  onVirtualTime(t, async world => {
    const handle = ({ aggregate }) => (aggregate.id.startsWith('bad') ? 42 : hang())
    const activity = activityWith({ concurrency: 600, timeoutMs: 60_000, handle })
    const node = await startShop(world, activity)
    await payAll(node, ids(500, 'bad'))
    await world.until(
      async () => (await statusOf(node)).calls.deferred + (await statusOf(node)).parked === 500,
      'the list is full',
    )
    await pay(node, 'running')
    await world.advance(100)
    await t.rejects(drop(node, 'order/running/1'), {
      code: 'UNAVAILABLE',
      message: /could not be stored/,
    })
  }),
)

t.test('during a pause, the events of one aggregate are dropped one by one, and only by their ids', t =>
  onVirtualTime(t, async world => {
    let node = await startShop(world, activityWith())
    await node.handlers.pause('charge')
    await pay(node, 'o')
    await world.advance(100)
    await drop(node, 'order/o/1')
    await untilSeen(world, node, 'o', 2)
    for (let count = 0; count < 3; count += 1) await pay(node, 'o')
    await world.advance(100)
    t.same(await drop(node, 'order/o/3'), { handled: 1 })
    await untilSeen(world, node, 'o', 6)
    await world.advance(2000)

    world.kill('a')
    node = await startShop(world, activityWith())
    await world.advance(1000)
    await drop(node, 'order/o/4')
    await untilSeen(world, node, 'o', 7)
    await t.rejects(drop(node, 'o'), { code: 'ENTITY_NOT_FOUND' })
    await node.handlers.resume('charge')
    t.same((await untilSeen(world, node, 'o', 8)).slice(5), ['Unknown dropped', 'Unknown dropped', 'Record'])
  }),
)

for (const [how, end] of Object.entries({
  'asks for a long delay': () => Promise.reject(new RetryAfterError('3600')),
  'returns an invalid result': () => 42,
}))
  t.test(`a drop takes effect at once if the running call then ${how}`, t =>
    onVirtualTime(t, async world => {
      const node = await startShop(world, activityWith({ handle: () => world.advance(1000).then(end) }))
      await pay(node, 'o')
      await world.advance(100)
      await drop(node, 'order/o/1')
      t.same(await untilSeen(world, node, 'o', 2, { withinMs: 2000 }), ['Pay', 'Unknown dropped'])
    }),
  )
