// What a cluster keeps besides its events survives the loss of every data directory.
import t from 'tap'
import { after, defineAggregate, defineProcess, send } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { customer } from '../erasure/customers.ts'
import { onDatabase } from './databases.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: { seat: null },
  handle: (_, { type, data }) => ({ type, data }),
  apply: (_, { type, data }) => ({ seat: type === 'Hold' ? data.seat : null }),
  claims: ({ seat }) => (seat === null ? [] : [`seat:${seat}`]),
})

const expiry = defineProcess({
  name: 'expiry',
  filter: { eventTypes: ['Hold'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react: (_, event) => [after('15s', send('order', event.aggregate.id, { type: 'Expire', data: {} }))],
})

// With a subject among the aggregates, the secret of the unique values is encrypted.
for (const [how, more] of [
  ['without a key store', { aggregates: [order], keysStore: undefined }],
  ['with a key store', { aggregates: [order, customer] }],
] as const)
  t.test(`access tokens, unique values and timers survive ${how}`, t =>
    onVirtualTime(
      t,
      async world => {
        const options = { processes: [expiry], ...more }
        const hold = { type: 'Hold', data: { seat: 'A1' } }
        const a = await world.start('a', options)
        await a.tokens.create('web', { may: ['metrics'] })
        t.match(await a.execute('order', 'first', hold), { type: 'accepted' })
        await world.advance(1000)
        const tokens = await a.tokens.list()
        world.wipe('a')

        const b = await world.start('b', options)
        t.same(await b.tokens.list(), tokens)
        t.match(await b.execute('order', 'second', hold), { type: 'rejected', code: 'claimed' })
        await world.until(
          async () => (await b.loadAggregate('order', 'first')).state.seat === null,
          'the timer fires',
        )
        t.equal((await b.loadAggregate('order', 'first')).sequence, 2)
      },
      onDatabase,
    ),
  )
