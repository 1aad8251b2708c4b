// The cost of `unless` with an old position, counted in reads of the store.
import t from 'tap'
import { defineAggregate } from '../../../src/index.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { account, archive, offloading, pay, smallBlocks, untilOffloaded } from '../archive/damaged-archive.ts'

const order = defineAggregate({
  type: 'order',
  grouped: 'shop',
  emptyState: {},
  handle: (_state, { type, data: { count = 1 } }) =>
    Array.from({ length: count }, () => ({ type, data: {} })),
  apply: state => state,
})

async function busyShop(world: World) {
  const node = await world.start('a', { partitions: 1, aggregates: [order] })
  const send = (id: string, type: string, options = {}, count = 1) =>
    node.execute('order', id, { type, data: { count } }, options)
  const { position: old } = await send('quiet', 'Added')
  for (let round = 0; round < 6; round += 1)
    await Promise.all(Array.from({ length: 300 }, (_, id) => send(`o-${id}`, 'Added')))
  const { store } = world.diskOf('a')
  const { readPartition } = store
  const reads = { events: 0, onRead() {} }
  store.readPartition = (partition, range) => {
    const page = readPartition(partition, range)
    // The check of `grouped` reads one event, to see whether the type has any.
    if (range.filter?.aggregateTypes?.includes('order') && range.limit !== 1) {
      reads.events += page.events.length
      reads.onRead()
    }
    return page
  }
  return { send, old, reads }
}

t.test('named ids are looked up, so the events of other aggregates cost nothing', t =>
  onVirtualTime(t, async world => {
    const { send, old, reads } = await busyShop(world)
    const unless = { after: old, aggregateIds: ['quiet', 'absent'], eventTypes: ['Cancelled'] }
    t.match(await send('other', 'Added', { unless }), { type: 'accepted' })
    t.equal(reads.events, 0)

    // The match lies beyond the first page of its aggregate.
    for (let round = 0; round < 15; round += 1) await send('quiet', 'Added', {}, 100)
    await send('quiet', 'Cancelled')
    await send('absent', 'Cancelled')
    await t.rejects(send('other', 'Added', { unless }), {
      code: 'SEQUENCE_CONFLICT',
      details: { event: 'order/quiet/1502' },
    })
  }),
)

t.test('a scan that runs out of time says so, and a retry continues it', t =>
  onVirtualTime(t, async world => {
    const { send, old, reads } = await busyShop(world)
    reads.onRead = () => {
      world.processOf('a').pause()
      world.clock.after(400, () => world.processOf('a').resume())
    }
    const options = { unless: { after: old, eventTypes: ['Cancelled'] }, commandId: 'slow' }
    await t.rejects(send('other', 'Added', { ...options, timeoutMs: 900 }), {
      code: 'UNAVAILABLE',
      message:
        /^unless.after is too old to be checked in time: .* name the aggregates in unless.aggregateIds/,
    })
    t.match(await send('other', 'Added', options), { type: 'accepted' })
    t.equal(reads.events, 1800, 'no event was read twice')
  }),
)

t.test('a recent position needs no offloaded event of a named aggregate', t =>
  onVirtualTime(
    t,
    async world => {
      const aggregates = [defineAggregate({ ...account, grouped: 'bank' })]
      const options = { ...offloading, archiveAlone: true, aggregates }
      const first = await world.start('a', options, smallBlocks)
      for (const id of ['early', 'quiet', 'early'])
        await pay(world, first, { count: id === 'quiet' ? 1 : 20, id })
      await untilOffloaded(world, first, 400)
      await world.stop('a')
      const node = await world.start('a', options, smallBlocks)
      const send = (options = {}) =>
        node.execute('account', 'busy', { type: 'Pay', data: { text: 'x' } }, options)
      const { position } = await send()
      for (let count = 0; count < 3; count += 1) await send()
      world.bucket(archive).fault = () => Promise.reject(new Error('the bucket is down'))
      t.match(await send({ unless: { after: position, aggregateIds: ['quiet'] } }), { type: 'accepted' })
      world.bucket(archive).fault = undefined
    },
    { engine: 'raft' },
  ),
)
