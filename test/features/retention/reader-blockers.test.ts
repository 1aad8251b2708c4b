// Which handlers and consumers block a removal, and whether an operator has to act.
import t from 'tap'
import { reasonsOfLeader } from '../../../src/features/retention/reader-blockers.ts'
import { viewOver } from '../../support/reader-stubs.ts'

const last = { aggregate: { type: 'order', id: 'o1' }, partition: 1, index: 5 }
const reads = () => [{ kind: 'handler', name: 'mail', formerly: 'mail', filter: {} }]

t.test('a reader whose checkpoint is unknown blocks', async t => {
  const readers = viewOver({
    reactions: { reads, consumerIn: () => ({ status: async () => ({ places: null }) }) },
    consumerList: { load: async () => ({ byName: { shipping: { name: 'shipping', filter: {} } } }) },
  })
  t.match(await reasonsOfLeader(readers, last, await readers.consumers('current')), [
    { text: /^handler mail .* its checkpoint is not known yet/, wait: 'lag' },
    { text: /^consumer shipping .* its checkpoint is not known yet/, wait: 'lag' },
  ])
})

t.test('a reader that is behind only lags, unless it is failing', async t => {
  const failing: object[] = []
  const owners = () => new Map([[1, { failing: () => failing }]])
  const readers = viewOver({ reactions: { reads, owners, checkpointOf: () => 4 } })
  const text = 'handler mail has not handled all events of order/o1'
  t.strictSame(await reasonsOfLeader(readers, last, []), [{ text, wait: 'lag' }])
  failing.push({ event: 'order/o1/2', message: 'no address' })
  t.strictSame(await reasonsOfLeader(readers, last, []), [
    { text: `${text}: it fails at order/o1/2 (no address)` },
  ])
})
