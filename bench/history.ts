// What a long history costs, in rows and in blocks: room, a start, a rebuild, an old aggregate, an export. Small events, invoices, and what
// the orders of the example write. Processor time, because long runs share the machine with others.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createControlClient } from '../src/client/control-client.ts'
import { partitionOf } from '../src/core/partition-of.ts'
import { isSystemType } from '../src/core/system-types.ts'
import { levelSetting } from '../src/store/check-write.ts'
import { blocksLevel } from '../src/store/sqlite/block-tables.ts'
import { openSqliteLogReader } from '../src/store/sqlite/sqlite-log-reader.ts'
import { openSqliteStore } from '../src/store/sqlite/sqlite-store.ts'
import { openSqliteWriter } from '../src/store/sqlite/sqlite-writer.ts'
import { databaseIn, fillHistory, nodeName } from './fill-history.ts'
import { appendEvents, type FilledEvent } from './fill-store.ts'
import { measure } from './measure.ts'
import { eventually, partitions, startChildNode, startLibraryNode } from './nodes.ts'
import { runPart } from './settings.ts'

export interface HistoryCosts {
  /** With indexes. */
  readonly bytesPerEvent: number
  /** Of a node, until it is ready. */
  readonly startMs: number
  /** By a read model that wants all of them. */
  readonly readMicros: number
  /** The longest of a hundred aggregates, from its first event. */
  readonly aggregateMs: number
  readonly exportMicros: number
}

export interface HistoryResult {
  readonly histories: readonly {
    readonly name: string
    readonly events: number
    readonly rows: HistoryCosts
    readonly blocks: HistoryCosts
    /** To move an event from one into the other. Null: both were written. */
    readonly packMicros: number | null
  }[]
}

const orderExample = fileURLToPath(new URL('../examples/orders/config', import.meta.url))
/** An order of the example is this many events, with those of its process and its handler. */
const eventsPerOrder = 10
/** Few: blocks of so short a history would not be full. */
const orderPartitions = 4
const inFlight = 64
/** Small ones show as much. */
const invoicesMax = 50_000
const ordersMax = 2500
/** Entries that are read as an export does: all of them cost the same. */
const exportedMax = 4_000_000

const print = (line: string): void => void process.stderr.write(`  ${line}\n`)
const partitionsOf = (name: string): number => (name === nodeName ? partitions : orderPartitions)

await runPart<HistoryResult>(async (settings, cleanUp) => {
  const { folder, historyFolder, historyEvents: events } = settings
  const { rows, blocks } = await fillHistory(historyFolder ?? join(folder, 'bank'), { events, print })
  const histories: HistoryResult['histories'][number][] = [
    {
      ...{ name: 'bank', events, packMicros: null },
      rows: await look(rows, nodeName),
      blocks: await look(blocks, nodeName),
    },
  ]
  const shop = join(folder, 'invoices')
  await (await startLibraryNode(shop, () => {})).close()
  const store = await openSqliteStore({ path: databaseIn(shop) })
  await appendEvents(store, invoices(Math.min(invoicesMax, Math.ceil(events / 20))))
  await store.close()
  histories.push({ name: 'invoices', ...(await compare(shop, nodeName)) })
  await makeOrders(Math.min(ordersMax, Math.ceil(events / 40 / eventsPerOrder)))
  histories.push({ name: 'orders', ...(await compare(folder, 'node')) })
  return { histories }

  /** With the code of the example, by a node that is stopped afterwards. */
  async function makeOrders(orders: number): Promise<void> {
    print(`${orders} orders …`)
    const config = join(folder, 'orders')
    cpSync(orderExample, config, { recursive: true })
    const node = await startChildNode(folder, 'node', cleanUp, [], orderPartitions, config)
    const client = createControlClient({ socketPath: node.control })
    const execute = (type: string, id: string, command: string, data: unknown) =>
      client.execute(type, id, { type: command, data }, { timeoutMs: 30_000 })
    await execute('stock', 'article', 'Restock', { quantity: orders })
    let placed = 0
    while (placed < orders) {
      await measure({
        inFlight,
        warmUpMs: 0,
        durationMs: 1000,
        send: async () => {
          placed += 1
          const id = `order-${placed}`
          await execute('order', id, 'PlaceOrder', { sku: 'article', quantity: 1 })
          await execute('order', id, 'PayOrder', {})
        },
      })
    }
    await eventually('orders that are through', async () => {
      const counts = (await client.query('orders', 'count', {})) as readonly { readonly orders: number }[]
      const known = counts.reduce((sum, count) => sum + count.orders, 0)
      return known === placed ? null : `${known} of ${placed}`
    })
    await client.close()
    await node.signal('SIGTERM')
  }

  async function compare(home: string, name: string) {
    const rows = await look(home, name)
    const writer = openSqliteWriter(join(home, name, 'glyn.db'), { packing: { newestEvents: 0 } })
    const settings = [[levelSetting, String(blocksLevel)]] as const
    writer.commit({ writes: [], snapshots: [], settings })
    const before = cpuMs()
    while (writer.packOn()) writer.wal.checkpoint()
    const packMs = cpuMs() - before
    writer.close()
    const blocks = await look(home, name)
    return { events: rows.events, rows, blocks, packMicros: (packMs * 1000) / rows.events }
  }

  /** The directory of a node that is stopped. */
  async function look(home: string, name: string): Promise<HistoryCosts & { readonly events: number }> {
    const path = join(home, name, 'glyn.db')
    print(`${path}: a start …`)
    const startedAt = performance.now()
    const node = await startChildNode(home, name, cleanUp, [], partitionsOf(name))
    const startMs = performance.now() - startedAt
    await node.signal('SIGTERM')
    const store = await openSqliteStore({ path })
    const recovered = store.recover()
    const { events, bytes, freeBytes } = store.statistics()
    print(`${path}: all ${events.toLocaleString('en')} events …`)
    let before = cpuMs()
    const reader = openSqliteLogReader(path)
    let read = 0
    for (const { partition, lastIndex } of recovered) {
      for (let afterIndex = 0; afterIndex < lastIndex; ) {
        const page = reader.readPartition(partition, { afterIndex, throughIndex: lastIndex, limit: 1000 })
        read += page.events.length
        afterIndex = page.throughIndex
      }
    }
    reader.close()
    if (read !== events) throw new Error(`${path}: ${read} events were read, and ${events} are there`)
    const readMicros = ((cpuMs() - before) * 1000) / events
    const types = new Set(store.eventKinds().map(({ aggregateType }) => aggregateType))
    const type = [...types].find(one => !isSystemType(one)) ?? ''
    const [longest] = store.aggregates({ type, limit: 100 }).toSorted((a, b) => b.sequence - a.sequence)
    if (longest === undefined) throw new Error(`${path}: there are no aggregates`)
    const whole = { fromSequence: 1, throughIndex: Number.MAX_SAFE_INTEGER, limit: 1e9 }
    const partition = partitionOf(longest, partitionsOf(name))
    before = cpuMs()
    const { length } = store.readAggregate(longest, { partition, ...whole })
    const aggregateMs = cpuMs() - before
    if (length !== longest.sequence) throw new Error(`${path}: ${length} events of ${longest.id} were read`)
    print(`${path}: entries, as an export reads them …`)
    before = cpuMs()
    let entries = 0
    for (const { partition, lastIndex } of recovered) {
      for (let next = 1; next <= lastIndex && entries < exportedMax; ) {
        const page = store.log(partition).entries(next, lastIndex, 1024 * 1024)
        entries += page.length
        next = (page.at(-1)?.index ?? lastIndex) + 1
      }
    }
    const exportMicros = ((cpuMs() - before) * 1000) / entries
    await store.close()
    const bytesPerEvent = (bytes - freeBytes) / events
    return { events, bytesPerEvent, startMs, readMicros, aggregateMs, exportMicros }
  }
})

function placeOf(type: string, id: string) {
  const aggregate = { type, id }
  return { aggregate, partition: partitionOf(aggregate, partitions) }
}

/** About a kilobyte each: customers, lines and prices that repeat as they do in a shop. */
function* invoices(count: number): Generator<FilledEvent> {
  const pick = (number: number, of: readonly string[]): string => of[number % of.length] ?? ''
  for (let number = 0; number < count; number += 1) {
    const random = (range: number, salt: number): number =>
      Math.imul(number * 31 + salt, 2_654_435_761) % range
    const lines = Array.from({ length: 1 + Math.abs(random(9, 1)) }, (_, line) => {
      const article = Math.abs(random(2000, line + 2))
      return {
        ...{ sku: `SKU-${article}`, quantity: 1 + Math.abs(random(5, line + 50)), cents: 199 + article * 37 },
        text: `${pick(article, ['Shelf', 'Lamp', 'Table', 'Chair', 'Carpet'])} ${pick(article >> 2, ['white', 'oak', 'steel'])}, no. ${article}`,
      }
    })
    const customer = Math.abs(random(50_000, 99))
    const data = JSON.stringify({
      ...{ number: `2026-${number}`, customer: `c-${customer}`, email: `customer.${customer}@example.org` },
      address: {
        street: `${pick(customer, ['Station Road', 'High Street', 'Mill Lane'])} ${customer % 200}`,
        zip: String(10_000 + customer),
      },
      ...{
        lines,
        currency: 'EUR',
        dueInDays: 14,
        note: 'Thank you for your order. Please name the number of the invoice when you pay.',
      },
    })
    yield {
      ...placeOf('invoice', `2026-${number}`),
      sequence: 1,
      event: { type: 'InvoiceCreated', version: 1, data },
    }
  }
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}
