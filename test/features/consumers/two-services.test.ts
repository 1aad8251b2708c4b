// examples/services: two clusters with their own code react to each other's events.
import t from 'tap'
import { installPluginResolution } from '../../../src/plugin/resolve-hook.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

installPluginResolution()
const load = (file: string) => import(new URL(`../../../examples/services/${file}`, import.meta.url).href)
const { default: order } = await load('orders/config/aggregates/order.ts')
const { default: stock } = await load('inventory/config/aggregates/stock.ts')
const { default: demand } = await load('inventory/on-orders/queries/demand.ts')
const { settleOrders } = await load('orders/worker.ts')
const { reserveStock } = await load('inventory/worker.ts')

const place = { type: 'PlaceOrder', data: { sku: 'widget', quantity: 1 } }
const ids = Array.from({ length: 10 }, (_, number) => `o-${number}`)

t.test('each event takes effect once, although both services are killed before they acknowledge', t =>
  onVirtualTime(t, async world => {
    const start = (name: string, aggregate) =>
      world.start(name, { topic: name, aggregates: [aggregate], bootstrap: [] })
    let orders = await start('orders', order)
    let inventory = await start('inventory', stock)
    await inventory.execute('stock', 'widget', { type: 'Restock', data: { quantity: 7 } })
    for (const id of ids) await orders.execute('order', id, place)

    /** A worker that sends through this dies when its third command has been committed. */
    let killed = 0
    const dyingAtThird = (target, source: string) => {
      let commands = 0
      return {
        async execute(...call) {
          const outcome = await target.execute(...call)
          commands += 1
          if (commands < 3) return outcome
          world.kill(source)
          killed += 1
          return await new Promise(() => {})
        },
      }
    }
    const replays = { stock: 0, order: 0 }
    const counting = target => ({
      async execute(type, ...call) {
        const outcome = await target.execute(type, ...call)
        if (outcome.replayed) replays[type] += 1
        return outcome
      },
    })
    void reserveStock(orders, dyingAtThird(inventory, 'orders'))
    await world.until(() => killed === 1, 'the first kill')
    orders = await start('orders', order)
    void settleOrders(dyingAtThird(orders, 'inventory'), inventory)
    await world.until(() => killed === 2, 'the second kill')
    inventory = await start('inventory', stock)

    void reserveStock(orders, counting(inventory))
    void settleOrders(counting(orders), inventory)
    const statuses = () =>
      Promise.all(ids.map(async id => (await orders.loadAggregate('order', id)).state.status))
    await world.until(async () => !(await statuses()).includes('placed'), 'all orders are settled')
    t.ok(replays.stock > 0 && replays.order > 0, 'both workers have received events again')
    t.same((await statuses()).toSorted(), [...Array(3).fill('cancelled'), ...Array(7).fill('confirmed')])
    const [, ...decisions] = await inventory.loadEvents('stock', 'widget')
    t.same(decisions.map(({ data }) => data.orderId).toSorted(), ids, 'one decision for each order')

    const options = { topic: 'orders', role: 'query', queries: [demand], bootstrap: orders.addresses() }
    const leaf = await world.start('demand', options)
    await orders.execute('order', 'last', { ...place, data: { sku: 'gadget', quantity: 2 } })
    t.same(await leaf.query('demand', 'all', {}, { after: 'now' }), [
      { sku: 'gadget', quantity: 2 },
      { sku: 'widget', quantity: 10 },
    ])
  }),
)

t.test('a member with other aggregates explains that services need separate clusters', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', { aggregates: [order], partitions: 16 })
    await t.rejects(a.execute('stock', 'widget', place), {
      message: 'no aggregate type "stock"; allowed: order',
    })
    await world.start('b', { aggregates: [stock] })
    await world.until(
      async () => (await a.status()).partitions.some(({ id, leader }) => id > 0 && leader === 'b'),
      'b leads a partition',
    )
    // These are enough to reach every partition, whichever ones the seed gives to b.
    const ids = Array.from({ length: 100 }, (_, number) => `order-${number}`)
    const results = await Promise.allSettled(ids.map(id => a.execute('order', id, place)))
    t.match(results.find(({ status }) => status === 'rejected').reason, {
      code: 'UNKNOWN_AGGREGATE_TYPE',
      message: /^no aggregate type "order"; allowed: stock; that is the code of node b\. .*separate clusters/,
    })
    const typos = await Promise.allSettled(ids.map(id => a.execute('ordr', id, place)))
    const messages = typos.map(({ reason }) => reason.message)
    t.ok(
      messages.includes('no aggregate type "ordr"; allowed: order; did you mean order?'),
      'a typo needs no explanation',
    )
  }),
)
