// A projection that reaches a node of a release without projections waits, and continues when that node is upgraded.
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { memberCalls } from '../../../src/api/operations/operations.ts'
import { type Client, connect } from '../../../src/client/connect.ts'
import { createProject } from '../../../src/client/projection/run-projection.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { eventually } from '../../support/eventually.ts'
import { startingWith } from '../../support/starting-with.ts'
import { required } from '../../support/steering.ts'
import { createMemoryDatabase, pay, startInstance, till } from './memory-database.ts'

const token = 'the-token-of-this-test-node'
const http = { host: '127.0.0.1', port: 0, token }
const node = await createNode({
  topic: 'older',
  dataDirectory: null,
  aggregates: [till],
  partitions: 1,
  http,
})
t.teardown(() => node.close())
await node.execute('till', 'ann', pay(1))

async function waitsUntil(
  upgrade: () => void,
  client: Pick<Client, 'project'>,
  name: string,
): Promise<readonly unknown[]> {
  const database = createMemoryDatabase()
  const instance = startInstance(client, database, { name })
  await Promise.race([instance.running, eventually(() => instance.errors.length > 1, 'it retries')])
  upgrade()
  await eventually(() => database.cents() === 1, 'it continues')
  await instance.stop()
  return instance.errors
}

/** The projection fails at least twice before the upgrade. */
const retriesWith = (message: RegExp) =>
  startingWith({ code: 'UNAVAILABLE', message }, { code: 'UNAVAILABLE', message })
const waiting = retriesWith(/a release before 0\.5\.0.*Upgrade all nodes/)

t.test('over HTTP', async t => {
  let isOlder = true
  // The node answers an unknown route in the same words as the older releases.
  const proxy = createServer((asked, answer) => {
    const { method, url = '', headers } = asked
    const path = isOlder ? url.replace('/v1/projections/', '/older/v1/projections/') : url
    const forwarded = request(`${node.http}${path}`, { method, headers }, response =>
      response.pipe(answer.writeHead(response.statusCode ?? 502, response.headers)),
    )
    asked.pipe(forwarded.on('error', () => answer.destroy()))
  }).listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  const client = await connect(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, { token })
  t.teardown(async () => {
    await client.close()
    proxy.close()
  })
  t.match(await waitsUntil(() => (isOlder = false), client, 'http'), waiting)
})

t.test('behind the node, a leader that does not serve projections yet', async t => {
  let isStarting = true
  const refusal = 'rpc method is "projections.hash"; that member does not serve it: it is still starting'
  const read: typeof node.projections.read = (...call) =>
    isStarting ? Promise.reject(new GlynError('INVALID_ARGUMENT', refusal)) : node.projections.read(...call)
  const project = createProject({
    projections: { ...node.projections, read },
    clock: systemClock,
    random: () => 0.5,
    log: silentLog,
    closed: new AbortController().signal,
  })
  t.match(await waitsUntil(() => (isStarting = false), { project }, 'leader'), retriesWith(/still starting/))
})

t.test('over the mesh', async t => {
  const client = await connect(required(node.addresses()[0]))
  t.teardown(() => client.close())
  const served = memberCalls as Map<string, unknown>
  const open = served.get('projections.open')
  served.delete('projections.open')
  t.match(await waitsUntil(() => served.set('projections.open', open), client, 'mesh'), waiting)
})
