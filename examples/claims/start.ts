// Starts the mock services and one node, and issues a policy. Run it with `node examples/claims/start.ts`.
import { randomUUID } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createNode } from 'glyn-node'
import policy from './config/aggregates/policy.ts'
import { startMockServices } from './mock-services.ts'

// The mock bank keeps its payments in memory, so the node starts empty too.
const dataDirectory = mkdtempSync(join(tmpdir(), 'claims-'))
process.once('exit', () => rmSync(dataDirectory, { recursive: true, force: true }))

const services = await startMockServices(console.log)
process.env['SERVICES_URL'] = services.url

const token = randomUUID()
const print = (_fields: object, text: string): void => console.error(`node: ${text}`)
const node = await createNode({
  topic: 'claims',
  dataDirectory,
  configDirectory: join(import.meta.dirname, 'config'),
  listen: ['/ip4/127.0.0.1/tcp/0'],
  mdns: false,
  partitions: 1,
  control: true,
  http: { port: 0, token },
  log: { debug() {}, info() {}, warn: print, error: print },
})
await node.execute(policy, 'home-1', { type: 'Issue', data: { cents: 500_000 } })

async function stop(): Promise<void> {
  // The node waits for its running steps, so the services stop last.
  await node.close()
  await services[Symbol.asyncDispose]()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void stop())

console.log(`dashboard  ${node.http}/#token=${token}`)
console.log(`commands   export GLYN_DATA_DIR=${dataDirectory}`)
