// Mistakes of the first years, made all at once in the example of orders, which has a history by then: `status` names each of them, and says
// what to do.
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { NodeApi } from '../../src/api/node-api.ts'
import { createNode } from '../../src/node/create-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { root } from '../support/snippets.ts'
import { testTiming } from '../support/test-timing.ts'

const aggregate = (type: string, event: string): string => `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: '${type}',
  emptyState: 0,
  events: ['${event}'],
  handle: () => ({ type: '${event}', data: {} }),
  apply: count => count + 1,
})
`
const handler = (name: string, body = ''): string => `
import { defineHandler } from 'glyn-node'
export default defineHandler({ name: '${name}', filter: { aggregateTypes: ['order'] }, handle() { ${body} } })
`
const process = (name: string, react: string): string => `
import { defineProcess, send } from 'glyn-node'
export default defineProcess({
  name: '${name}',
  filter: { aggregateTypes: ['order'], eventTypes: ['OrderPlaced'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  attempts: 1,
  react: (_state, event) => ${react},
})
`

/** What the application has beside the example, all of it in order. */
const firstYear: Readonly<Record<string, string>> = {
  'aggregates/coupon.ts': aggregate('coupon', 'CouponGiven'),
  'aggregates/shelf.ts': aggregate('shelf', 'ShelfBuilt'),
  'aggregates/shop.ts': aggregate('shop', 'ShopOpened'),
  'aggregates/supplier.ts': aggregate('supplier', 'SupplierFound'),
  'handlers/labels.ts': handler('labels'),
  'handlers/thanks.ts': handler('thanks'),
}

interface Config {
  write(path: string, text: string): void
  edit(path: string, before: string, after: string): void
  copy(from: string, to: string): void
  remove(path: string): void
}

const mistakes: readonly (readonly [what: string, make: (config: Config) => void, told: RegExp])[] = [
  [
    'an event gets another name, and a filter keeps the old one',
    ({ edit }) => {
      edit('aggregates/order.ts', 'OrderConfirmed', 'OrderCompleted')
      edit(
        'aggregates/order.ts',
        "type: 'order',",
        "type: 'order', upcast: { OrderConfirmed: { to: 'OrderCompleted' } },",
      )
    },
    /handler receipt names OrderConfirmed, which is now OrderCompleted: .*use the new name/,
  ],
  [
    'an event is misspelt in a filter',
    ({ edit }) =>
      edit('queries/orders.ts', 'aggregates: [order]', "aggregates: [order], eventTypes: ['OrderPlacd']"),
    /query orders: .*names "OrderPlacd", which is not an event of order; did you mean/,
  ],
  [
    'an event gets another name without upcast',
    ({ edit }) => edit('aggregates/shelf.ts', 'ShelfBuilt', 'ShelfMade'),
    /the file of shelf is refused.* ShelfBuilt v1.* upcast: { ShelfBuilt: { to: '…' } }/,
  ],
  [
    'a process gets another name while a timer waits',
    ({ edit }) => edit('processes/fulfilment.ts', "name: 'fulfilment'", "name: 'delivery'"),
    /a timer of process fulfilment cannot fire: .*add formerly: 'fulfilment'/,
  ],
  [
    'a handler gets another name',
    ({ edit }) => edit('handlers/thanks.ts', "name: 'thanks'", "name: 'thank-you'"),
    /handler thank-you is new, and no file defines handler thanks any more: .*hand-over handler thanks thank-you/,
  ],
  [
    'the file of an aggregate is deleted',
    ({ remove }) => remove('aggregates/coupon.ts'),
    /the history has 1 event of coupon, but no aggregate of that type is loaded: deploy or fix its file/,
  ],
  [
    'a file imports one that was deleted',
    ({ write }) => write('queries/coupons.ts', "import '../aggregates/coupon.ts'\nexport default () => {}"),
    /query coupons does not load: .*coupon\.ts.* Correct its file/,
  ],
  [
    'a file is copied, and the copy stays',
    ({ copy }) => copy('aggregates/shop.ts', 'aggregates/shop copy.ts'),
    /shop copy\.ts: aggregate shop is also defined by .*shop\.ts; none of them is loaded: fix the file/,
  ],
  [
    'apply is async',
    ({ edit }) => edit('aggregates/supplier.ts', 'apply: count', 'apply: async count'),
    /supplier\.ts: .*apply is an async function; allowed: a synchronous function.*: fix the file/,
  ],
  [
    'init of a query works only once',
    ({ write }) =>
      write(
        'queries/sales.ts',
        "export default { name: 'sales', init: db => db.exec('create table sales (id text)'), handle() {}, answer: {} }",
      ),
    /query sales does not load: .*Use `create table if not exists`/,
  ],
  [
    'a handler fails',
    ({ write }) => write('handlers/labels.ts', handler('labels', "throw new Error('no printer')")),
    /handler labels is failing on an event.*: no printer\. Fix the cause/,
  ],
  [
    'a process fails at an event',
    ({ write }) => write('processes/gifts.ts', process('gifts', 'event.data.gift.name')),
    /process gifts has .* a parked event: glyn-node processes refused gifts/,
  ],
  [
    'a process sends a command that has another name now',
    ({ write }) =>
      write(
        'processes/parcels.ts',
        process('parcels', "[send('order', event.aggregate.id, { type: 'Ship', data: {} })]"),
      ),
    /process parcels has a refused command .*: glyn-node processes refused parcels/,
  ],
]

t.test('status names each mistake, and what to do', { timeout: 120_000 }, async t => {
  const folder = directoryOf(t)
  const pathOf = (path: string): string => join(folder, 'config', path)
  const config: Config = {
    write: (path, text) => writeFileSync(pathOf(path), text),
    edit(path, before, after) {
      const text = readFileSync(pathOf(path), 'utf8')
      if (!text.includes(before)) throw new Error(`${path} does not have ${before}`)
      writeFileSync(pathOf(path), text.replaceAll(before, after))
    },
    copy: (from, to) => cpSync(pathOf(from), pathOf(to)),
    remove: path => rmSync(pathOf(path)),
  }
  cpSync(join(root, 'examples/orders/config'), join(folder, 'config'), { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{}')
  for (const [path, text] of Object.entries(firstYear)) config.write(path, text)

  const start = async (): Promise<NodeApi> => {
    const node = await createNode({
      topic: 'orders',
      dataDirectory: join(folder, 'data'),
      configDirectory: join(folder, 'config'),
      partitions: 2,
      timing: testTiming,
    })
    t.teardown(() => node.close())
    return node
  }
  const placeOrder = async (node: NodeApi, id: string): Promise<void> => {
    const { type } = await node.execute('order', id, {
      type: 'PlaceOrder',
      data: { sku: 'lamp', quantity: 1 },
    })
    t.equal(type, 'accepted')
  }
  const first = await start()
  for (const type of ['coupon', 'shelf', 'supplier'])
    await first.execute(type, 'x', { type: 'Begin', data: {} })
  await first.execute('stock', 'lamp', { type: 'Restock', data: { quantity: 9 } })
  await placeOrder(first, 'one')
  await eventually(async () => {
    const { reactions } = await first.status()
    // One that is still loading is not behind either, and has no place yet.
    const isThrough = reactions.every(({ state, lag }) => state === 'running' && lag === 0)
    return isThrough && reactions.some(({ timers }) => timers === 1)
  }, 'a timer waits for the payment')
  t.same((await first.status()).problems, [], 'all is in order')
  await first.close()

  for (const [, make] of mistakes) make(config)
  const second = await start()
  await placeOrder(second, 'two')
  // One that is tried again is none for a moment.
  const told = new Set<string>()
  const missing = () => mistakes.filter(([, , pattern]) => ![...told].some(text => pattern.test(text)))
  const isTold = async (): Promise<boolean> => {
    const { problems, notes } = await second.status()
    for (const text of [...problems, ...notes]) told.add(text)
    return missing().length === 0
  }
  const found = (): string =>
    `not named: ${missing()
      .map(([what]) => what)
      .join(', ')}; named:\n${[...told].join('\n')}`
  await eventually(isTold, found)
  t.same(missing(), [])
})
