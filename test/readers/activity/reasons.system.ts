// The reason of a failure leaves the thread of a file in the config directory, whatever the file throws.
import t from 'tap'
import { eventually } from '../../support/eventually.ts'
import { createPlace, reactionOf } from '../reactions/on-a-node.ts'
import { order, pay, seenBy } from './orders.ts'

t.setTimeout(120_000)

t.test('activities, queries and modules report a cause without a prototype', async t => {
  const cause = `{ cause: Object.assign(Object.create(null), { message: 'declined', retry() {} }) }`
  const place = createPlace(t)
  place.write({
    'queries/broken.ts': `throw new Error('no settings', ${cause})`,
    'queries/orders.ts': `import { defineQuery } from 'glyn-node'
      export default defineQuery({
        name: 'orders',
        handle() {},
        answer: { all() { throw new Error('no answer', ${cause}) } },
      })`,
    'handlers/charge.ts': `import { defineActivity, PermanentError, send } from 'glyn-node'
      export default defineActivity({
        name: 'charge',
        filter: { eventTypes: ['Pay'] },
        handle() { throw Object.assign(new PermanentError('no charge', ${cause}), { stack: null }) },
        onGiveUp: (_, { message }) => send('order', 'o1', { type: 'Record', data: { note: message } }),
      })`,
  })
  const node = await place.start({ aggregates: [order] })
  await eventually(async () => (await reactionOf(node, 'charge'))?.state === 'running', 'the activity runs')
  await pay(node, 'o1')
  await eventually(async () => (await seenBy(node, 'o1')).length === 2, 'the activity has given up')
  t.same(await seenBy(node, 'o1'), ['Pay', 'Record no charge: declined'])
  await t.rejects(node.query('orders', 'all', {}, { timeoutMs: 60_000 }), { message: /no answer: declined/ })
  await eventually(
    () => place.lines.some(({ message }) => message.includes('no settings: declined')),
    'the log says why the file did not load',
  )
})
