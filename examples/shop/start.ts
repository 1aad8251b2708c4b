// Starts the whole example: the mock provider, one node and the web server. Run it with `node examples/shop/start.ts`.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNode } from 'glyn-node'
import { Pool } from 'pg'
import show from './config/aggregates/show.ts'
import { createProviderServer } from './provider/serve-provider.ts'
import { projectRevenue, resetRevenue } from './revenue.ts'
import { createShopListener } from './web/server.ts'

async function listen(server: Server, port: number): Promise<string> {
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

// The revenue table is optional, so that the shop also starts without PostgreSQL.
const connectionString = process.env['DATABASE_URL']
const pool = connectionString ? new Pool({ connectionString, connectionTimeoutMillis: 10_000 }) : undefined
pool?.on('error', error => console.error(`an idle database connection was lost: ${error.message}`))
if (pool !== undefined) await resetRevenue(pool)

// The mock provider keeps its charges in memory, so the shop starts empty too.
const dataDirectory = mkdtempSync(join(tmpdir(), 'shop-'))
process.once('exit', () => rmSync(dataDirectory, { recursive: true, force: true }))

// The node must know the origin of the page, so the web server listens first.
const shop = createServer()
const shopUrl = await listen(shop, Number(process.env['PORT'] ?? 3000))

const secret = randomUUID()
const provider = createProviderServer({ url: () => `${shopUrl}/webhook`, secret })
process.env['PROVIDER_URL'] = await listen(provider, 0)

const token = randomUUID()
const print = (_fields: object, text: string): void => console.error(`node: ${text}`)
const node = await createNode({
  topic: 'shop',
  dataDirectory,
  configDirectory: join(import.meta.dirname, 'config'),
  listen: ['/ip4/127.0.0.1/tcp/0'],
  mdns: false,
  partitions: 4,
  control: true,
  http: { port: 0, token, ticketOrigins: [shopUrl, shopUrl.replace('127.0.0.1', 'localhost')] },
  log: { debug() {}, info() {}, warn: print, error: print },
})
const seats = [...'ABCDE'].flatMap(row => Array.from({ length: 10 }, (_, index) => `${row}${index + 1}`))
await node.execute(show, 'hamlet', { type: 'ScheduleShow', data: { title: 'Hamlet', seats, cents: 2500 } })

shop.on('request', createShopListener(node, secret, { urls: [String(node.http)], token }))

const stopping = new AbortController()
const revenue = pool && projectRevenue(node, pool, stopping.signal).finally(() => pool.end())

async function stop(): Promise<void> {
  shop.close()
  stopping.abort()
  await revenue
  // The node waits for its running calls, so the provider stops last.
  await node.close()
  provider.close()
  provider.closeAllConnections()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void stop())

console.log(`shop       ${shopUrl}`)
console.log(`dashboard  ${node.http}/#token=${token}`)
console.log(`status     npx glyn-node status --data-dir ${dataDirectory}`)
