// The application that the benchmarks of activities run: orders, a query that counts their results, and one activity.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { ControlClient } from '../src/client/control-client.ts'
import { eventually } from './nodes.ts'

const inFlight = 256
const doneTimeoutMs = 300_000

const order = `import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'order',
  emptyState: { last: '' },
  handle: (_state, { type, data }) => ({ type, data }),
  apply: (_state, { type }) => ({ last: type }),
})`

const orders = `import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'orders',
  init(db) {
    db.exec('create table if not exists orders (id text primary key) without rowid')
    db.exec('create table if not exists results (count integer)')
    db.exec('insert into results select 0 where not exists (select * from results)')
  },
  handle(id, events, { db }) {
    for (const { type } of events) {
      if (type === 'Place') db.prepare('insert into orders values (?)').run(id)
      if (type === 'Record') db.prepare('update results set count = count + 1').run()
    }
  },
  answer: {
    results: db => db.prepare('select count from results').pluck().get(),
    page: (db, { after, before }) =>
      db.prepare('select id from orders where id > ? and id < ? order by id limit 1000').pluck().all(after, before),
  },
})`

/** Writes a config directory. `activity` is the source of the definition's fields, and should send `Record` commands. */
export function createActivityConfig(directory: string, activity: string): string {
  const files = {
    'aggregates/order.js': order,
    'queries/orders.js': orders,
    'handlers/work.js': `import { defineActivity, send } from 'glyn-node'
export default defineActivity({ name: 'work', ${activity} })`,
  }
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), text)
  }
  return directory
}

/** The ids sort like their numbers. */
export const orderId = (number: number): string => `order-${String(number).padStart(7, '0')}`

/** Places the orders with the numbers from `first` on. */
export async function placeOrders(client: ControlClient, first: number, count: number): Promise<void> {
  let next = first
  const work = async (): Promise<void> => {
    while (next < first + count)
      await client.execute('order', orderId(next++), { type: 'Place', data: {} }, { timeoutMs: 30_000 })
  }
  await Promise.all(Array.from({ length: inFlight }, work))
}

/** Waits until the query has counted exactly this many `Record` events. */
export function untilResults(client: ControlClient, count: number): Promise<void> {
  const missing = async (): Promise<string | null> => {
    const found = await client.query('orders', 'results', {})
    return found === count ? null : `there are ${found}`
  }
  return eventually(`${count} results`, missing, doneTimeoutMs)
}
