// The log calls a file changed only if it has changed.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createPlace } from '../../readers/reactions/on-a-node.ts'
import { eventually } from '../../support/eventually.ts'

t.setTimeout(120_000)

t.test('an importer and its import are told apart', async t => {
  const place = createPlace(t)
  const order = "export default { type: 'order', emptyState: 0, handle: () => [], apply: state => state }"
  place.write({
    'aggregates/order.ts': order,
    'handlers/old.ts': 'export default () => {}',
    'queries/_size.ts': 'export const size = 1',
    'queries/orders.ts': "import './_size.ts'\nexport default { name: 'orders', handle() {} }",
  })
  const node = await place.start({ partitions: 1 })
  await eventually(async () => (await node.queries.list())[0].state === 'running', 'the query runs')
  const logged = (text: string) => place.lines.some(({ message }) => message.includes(text))
  const untilLogged = (text: string) => eventually(() => logged(text), text)

  place.write({ 'handlers/new.ts': "import '../aggregates/order.ts'\nexport default () => {}" })
  await untilLogged('new.ts has been added since this node started')
  rmSync(join(place.folder, 'config/handlers/old.ts'))
  await untilLogged('old.ts has been deleted since this node started')
  place.write({ 'queries/_size.ts': 'export const size = 2' })
  await untilLogged('query orders: a file that it imports has changed')
  t.strictSame(['order.ts has changed', 'orders.ts has changed'].filter(logged), [])

  place.write({ 'aggregates/order.ts': `${order} // edited` })
  await untilLogged('order.ts has changed since this node started')
})
