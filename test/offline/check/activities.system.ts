// `check` validates the recorded commands of an activity until they are settled.
import t from 'tap'
import { edited, type Files, runShop, shop, textsOf, without } from './shop.ts'

// The first three invoices give each kind of outcome. The last one fails, so its command stays pending.
const billing: Files = {
  ...without(shop, 'processes'),
  'aggregates/invoice.js': `import { defineAggregate, reject } from 'glyn-node'
    import { z } from 'glyn-node/zod'
    export default defineAggregate({ type: 'invoice', emptyState: {}, events: ['Billed'],
      commands: { Bill: z.object({}) },
      handle(_state, _command, { id }) {
        if (id === 'accepts') return { type: 'Billed', data: {} }
        if (id === 'rejects') return reject('closed', 'the invoice is closed')
        if (id === 'ignores') return []
        throw new Error('the invoice is broken')
      },
      apply: state => state })`,
  'handlers/charge.js': `import { defineActivity, send } from 'glyn-node'
    const invoices = { 'o-1': ['accepts', 'rejects', 'ignores'], 'o-2': ['accepts', 'fails'] }
    export default defineActivity({ name: 'charge', filter: { eventTypes: ['Opened'] },
      handle: ({ aggregate }) => invoices[aggregate.id].map(id => send('invoice', id, { type: 'Bill', data: {} })),
      rejected: () => [] })`,
}

const stricter = edited(billing, ['aggregates/invoice', 'z.object({})', 'z.object({ cents: z.int() })'])

t.test('check validates only those commands of an activity that are pending', async t => {
  const { check, cli, world } = await runShop(t, billing, { orders: 2 })

  const broken = await check(stricter, '--accept clients')
  t.equal(broken.code, 1)
  t.match(textsOf(broken, 'failed'), [
    /^handler charge: 1 pending command is the command Bill, in which invoice refuses .*cents.*, for example in a result for order\/o-2$/,
  ])

  t.match((await cli(stricter, '')).out, '✗ activity charge: 1 pending command')

  const unchanged = await check(billing)
  t.equal(unchanged.code, 0)
  t.ok(textsOf(unchanged, 'ok').includes('handler charge: checked 1 pending command'))

  // The failing command moves to the list of refused commands.
  await world.advance(180_000)
  const settled = await check(stricter, '--accept clients')
  t.same([settled.code, textsOf(settled, 'failed')], [0, []])
  t.ok(textsOf(settled, 'ok').includes('handler charge: checked 0 pending commands'))
})
