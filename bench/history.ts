// Measures a long history with and without compression: disk space, start, rebuild, one long aggregate, and export.
// The histories are deposits, invoices, and the orders of the example. Times are CPU time, except for starts and rebuilds.

import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { createControlClient } from '../src/client/control-client.ts'
import { isSystemType } from '../src/core/aggregate/system-types.ts'
import { oldestLevel } from '../src/core/level.ts'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import type { EventSource } from '../src/features/export/event-source.ts'
import { exportToStream } from '../src/features/export/run-export.ts'
import { openStoppedSource } from '../src/features/export/stopped-source.ts'
import { levelSetting } from '../src/store/check-write.ts'
import { openSqliteLogReader } from '../src/store/sqlite/reader/sqlite-log-reader.ts'
import { openSqliteStore } from '../src/store/sqlite/sqlite-store.ts'
import { openSqliteWriter } from '../src/store/sqlite/writer/sqlite-writer.ts'
import { databaseIn, fillHistory, nodeName } from './fill-history.ts'
import { appendEvents, type FilledEvent } from './fill-store.ts'
import { measure } from './measure.ts'
import { eventually, partitions, startChildNode, startLibraryNode } from './nodes.ts'
import { inMicros, inMs, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

interface HistoryCosts {
  readonly events: number
  /** Including the indexes. */
  readonly bytesPerEvent: number
  /** The time until the node is ready. */
  readonly startMs: number
  /** The time for a query that writes a row for each event, once its thread runs. */
  readonly rebuildMs: number
  /** The store's share of that time, per event. */
  readonly readMicros: number
  /** The time to read all events of the longest among a hundred aggregates. */
  readonly aggregateMs: number
  readonly exportMicros: number
}

const orderExample = fileURLToPath(new URL('../examples/orders/config', import.meta.url))
/** An order of the example is this many events, with those of its process and its handler. */
const eventsPerOrder = 10
/** With more partitions, this short history would not fill its blocks. */
const orderPartitions = 4
const inFlight = 64
/** Longer histories of these kinds give the same figures per event. */
const invoicesMax = 250_000
const ordersMax = 2500
/** An export stops here, because every event costs the same. */
const exportedMax = 1_000_000
const pollIntervalMs = 20
const aggregateTypes = ['bank_account', 'invoice', 'order', 'stock']
const countsQuery = `
export default {
  name: 'counts',
  init: db => db.exec('create table if not exists counts (id text primary key, events integer not null)'),
  handle(id, events, { db }) {
    const count = db.prepare('insert into counts values (?, 1) on conflict do update set events = events + 1')
    for (const _ of events) count.run(id)
  },
}
`

const print = (line: string): void => void process.stderr.write(`  ${line}\n`)
const partitionsOf = (name: string): number => (name === nodeName ? partitions : orderPartitions)

await runPart(async (settings, cleanUp) => {
  const { folder, historyFolder, historyEvents: events } = settings
  const { rows, blocks } = await fillHistory(historyFolder ?? join(folder, 'bank'), { events, print })
  const found = [
    rowOf('deposits', await measureCosts(rows, nodeName)),
    rowOf('deposits, compressed', await measureCosts(blocks, nodeName)),
  ]
  const shop = join(folder, 'invoices')
  await (await startLibraryNode(shop, () => {})).close()
  const store = await openSqliteStore({ path: databaseIn(shop) })
  await appendEvents(store, invoices(Math.min(invoicesMax, Math.ceil(events / 10))))
  await store.close()
  found.push(...(await compare('invoices', shop, nodeName)))
  await makeOrders(Math.min(ordersMax, Math.ceil(events / 10 / eventsPerOrder)))
  found.push(...(await compare('orders', folder, 'node')))
  return found

  /** Runs the example on a node, and then stops the node. */
  async function makeOrders(orders: number): Promise<void> {
    print(`${orders} orders …`)
    const config = join(folder, 'orders')
    cpSync(orderExample, config, { recursive: true })
    const node = await startChildNode(folder, 'node', cleanUp, { partitions: orderPartitions, config })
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
    await eventually('completed orders', async () => {
      const counts = (await client.query('orders', 'count', {})) as readonly { readonly orders: number }[]
      const known = counts.reduce((sum, count) => sum + count.orders, 0)
      return known === placed ? null : `${known} of ${placed}`
    })
    await client.close()
    await node.signal('SIGTERM')
  }

  async function compare(label: string, home: string, name: string): Promise<Row[]> {
    const rows = await measureCosts(home, name)
    const writer = openSqliteWriter(join(home, name, 'glyn.db'), { packing: { newestEvents: 0 } })
    const settings = [[levelSetting, String(oldestLevel)]] as const
    writer.commit({ writes: [], snapshots: [], settings })
    const before = cpuMs()
    while (writer.packStep()) writer.wal.checkpoint()
    const packMs = cpuMs() - before
    writer.close()
    const blocks = await measureCosts(home, name)
    const compression = { 'compression per event': inMicros((packMs * 1000) / rows.events) }
    return [rowOf(label, rows), rowOf(`${label}, compressed`, blocks, compression)]
  }

  async function startAndRebuild(home: string, name: string) {
    const config = mkdtempSync(join(folder, 'config-'))
    for (const kind of ['aggregates', 'queries']) mkdirSync(join(config, kind))
    for (const type of aggregateTypes)
      writeFileSync(
        join(config, 'aggregates', `${type}.mjs`),
        `export default { type: '${type}', emptyState: {}, handle: () => [], apply: state => state }`,
      )
    const readModels = join(home, name, 'queries')
    rmSync(readModels, { recursive: true, force: true })
    let startedAt = performance.now()
    const node = await startChildNode(home, name, cleanUp, { partitions: partitionsOf(name), config })
    const startMs = performance.now() - startedAt
    print(`${join(home, name)}: a read model …`)
    const client = createControlClient({ socketPath: node.control })
    writeFileSync(join(config, 'queries', 'counts.mjs'), countsQuery)
    for (let hasBegun = false; ; await setTimeout(pollIntervalMs)) {
      const [query] = await client.queries.list()
      if (query?.lastError) throw new Error(`${query.name}: ${query.lastError.message}`)
      if (query === undefined || query.state === 'loading') continue
      if (!hasBegun) startedAt = performance.now()
      hasBegun = true
      if (query.state === 'running' && query.lag === 0) break
    }
    const rebuildMs = performance.now() - startedAt
    await client.close()
    await node.signal('SIGTERM')
    return { startMs, rebuildMs }
  }

  /** Measures the data directory of a stopped node. */
  async function measureCosts(home: string, name: string): Promise<HistoryCosts> {
    const path = join(home, name, 'glyn.db')
    print(`${path}: a start …`)
    const { startMs, rebuildMs } = await startAndRebuild(home, name)
    const store = await openSqliteStore({ path })
    const recovered = store.recover()
    const { events, bytes, freeBytes } = store.statistics()
    print(`${path}: all ${events.toLocaleString('en')} events …`)
    let before = cpuMs()
    const reader = openSqliteLogReader(path)
    let read = 0
    for (const { partition, lastIndex } of recovered) {
      for (let afterIndex = 0; afterIndex < lastIndex;) {
        const page = reader.readPartition(partition, { afterIndex, throughIndex: lastIndex, limit: 1000 })
        read += page.events.length
        afterIndex = page.throughIndex
      }
    }
    reader.close()
    if (read !== events) throw new Error(`${path}: ${read} events were read, but ${events} are stored`)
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
    await store.close()
    print(`${path}: an export …`)
    const exportMicros = await exportSome(join(home, name))
    const bytesPerEvent = (bytes - freeBytes) / events
    return { events, bytesPerEvent, startMs, rebuildMs, readMicros, aggregateMs, exportMicros }
  }
})

function rowOf(label: string, costs: HistoryCosts, more: Row['figures'] = {}): Row {
  return row('history', label, {
    events: plain(costs.events),
    'bytes per event': plain(costs.bytesPerEvent),
    start: inMs(costs.startMs),
    rebuild: inSeconds(costs.rebuildMs / 1000),
    'read per event': inMicros(costs.readMicros),
    'one aggregate': inMs(costs.aggregateMs),
    'export per event': inMicros(costs.exportMicros),
    ...more,
  })
}

/** Returns the CPU microseconds per event. */
async function exportSome(directory: string): Promise<number> {
  const source = openStoppedSource(directory)
  const some: EventSource = {
    ...source,
    async *events(options) {
      let count = 0
      for await (const event of source.events(options)) {
        if (count === exportedMax) return
        count += 1
        yield event
      }
    },
  }
  const before = cpuMs()
  const options = { format: 'ndjson', from: '', types: null, signal: new AbortController().signal } as const
  const { events } = await exportToStream(some, async () => {}, options)
  source.close()
  return ((cpuMs() - before) * 1000) / events
}

function locate(type: string, id: string) {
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
        sku: `SKU-${article}`,
        quantity: 1 + Math.abs(random(5, line + 50)),
        cents: 199 + article * 37,
        text: `${pick(article, ['Shelf', 'Lamp', 'Table', 'Chair', 'Carpet'])} ${pick(article >> 2, ['white', 'oak', 'steel'])}, no. ${article}`,
      }
    })
    const customer = Math.abs(random(50_000, 99))
    const data = JSON.stringify({
      number: `2026-${number}`,
      customer: `c-${customer}`,
      email: `customer.${customer}@example.org`,
      address: {
        street: `${pick(customer, ['Station Road', 'High Street', 'Mill Lane'])} ${customer % 200}`,
        zip: String(10_000 + customer),
      },
      lines,
      currency: 'EUR',
      dueInDays: 14,
      note: 'Thank you for your order. Please name the number of the invoice when you pay.',
    })
    yield {
      ...locate('invoice', `2026-${number}`),
      sequence: 1,
      event: { type: 'InvoiceCreated', version: 1, data },
    }
  }
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}
