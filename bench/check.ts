// Measures `glyn-node check` with `examples/orders`: its time against an `export`, and its memory as aggregates grow.

import { appendFileSync, cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createControlClient } from '../src/client/control-client.ts'
import { measureCommand } from './measure-command.ts'
import { eventually, startChildNode } from './nodes.ts'
import {
  atMost,
  formatCount,
  inMegabytes,
  inSeconds,
  median,
  plain,
  type Row,
  row,
} from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { CleanUp } from './settings.ts'

const example = fileURLToPath(new URL('../examples/orders/config', import.meta.url))
const articles = 200
const longAggregates = 20
const inFlight = 128
const rounds = 3

async function repeat(count: number, work: (number: number) => Promise<void>): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < count) {
      next += 1
      await work(next)
    }
  }
  await Promise.all(Array.from({ length: inFlight }, worker))
}

async function startShop(folder: string, name: string, cleanUp: CleanUp) {
  const [old, next] = [join(folder, `${name}-old`), join(folder, `${name}-new`)]
  for (const config of [old, next]) cpSync(example, config, { recursive: true })
  for (const file of ['aggregates/order.ts', 'aggregates/stock.ts', 'queries/orders.ts'])
    appendFileSync(join(next, file), 'export const release = 2\n')
  const node = await startChildNode(folder, name, cleanUp, { config: old })
  const client = createControlClient({ socketPath: node.control })
  cleanUp(() => client.close())
  const source = ['--data-dir', join(folder, name)]
  return {
    node,
    client,
    source,
    async execute(type: string, id: string, command: string, data: unknown): Promise<void> {
      const outcome = await client.execute(type, id, { type: command, data }, { timeoutMs: 30_000 })
      if (outcome.type === 'rejected') throw new Error(`${command} for ${id}: ${outcome.message}`)
    },
    check: () => measureCommand('check', '--config', next, '--against', old, '--json', ...source),
  }
}

type Shop = Awaited<ReturnType<typeof startShop>>

async function measureTimes(shop: Shop, folder: string, orders: number) {
  const { execute, client } = shop
  const sku = (number: number): string => `article-${number % articles}`
  await repeat(articles, number => execute('stock', sku(number), 'Restock', { quantity: 1_000_000 }))
  await repeat(orders, async number => {
    await execute('order', `order-${number}`, 'PlaceOrder', { sku: sku(number), quantity: 1 })
    await execute('order', `order-${number}`, 'PayOrder', {})
  })
  await eventually(`${orders} confirmed orders`, async () => {
    const counts = (await client.query('orders', 'count', {})) as { status: string; orders: number }[]
    const confirmed = counts.find(({ status }) => status === 'confirmed')?.orders
    return confirmed === orders ? null : `${confirmed}`
  })
  let events = 0
  async function compare(source: string): Promise<Row> {
    const exports: number[] = []
    const checks: number[] = []
    for (let round = 0; round < rounds; round += 1) {
      const file = join(folder, 'events.ndjson')
      exports.push((await measureCommand('export', file, ...shop.source)).seconds)
      rmSync(file)
      const { seconds, stdout } = await shop.check()
      checks.push(seconds)
      events = (JSON.parse(stdout) as { readonly events: number }).events
    }
    const [exported, checked] = [median(exports, Number), median(checks, Number)]
    return row('check', `${formatCount(events)} events from ${source}`, {
      export: inSeconds(exported),
      check: inSeconds(checked),
      ratio: atMost(4, plain(checked / exported)),
    })
  }
  const running = await compare('a running node')
  await shop.node.signal('SIGTERM')
  const stopped = await compare('a data directory')
  return [running, stopped]
}

async function measureMemory(shop: Shop, shortest: number): Promise<Row[]> {
  async function peakAfter(eventsPerAggregate: number): Promise<number> {
    await repeat(eventsPerAggregate * longAggregates, number =>
      shop.execute('stock', `article-${number % longAggregates}`, 'Restock', { quantity: 1 }),
    )
    return (await shop.check()).bytes
  }
  const [short, long] = [await peakAfter(shortest), await peakAfter(9 * shortest)]
  const labelOf = (count: number): string =>
    `${longAggregates} aggregates with ${formatCount(count)} events each`
  return [
    row('check-memory', labelOf(shortest), { peak: inMegabytes(short) }),
    row('check-memory', labelOf(10 * shortest), {
      peak: inMegabytes(long),
      ratio: atMost(1.5, plain(long / short)),
    }),
  ]
}

await runPart(async ({ folder, check }, cleanUp) => {
  const times = await measureTimes(await startShop(folder, 'orders', cleanUp), folder, check.orders)
  const memory = await measureMemory(await startShop(folder, 'stock', cleanUp), check.eventsPerAggregate)
  return [...times, ...memory]
})
