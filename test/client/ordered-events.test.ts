// All events in one order, wherever they are asked for: the library, HTTP, the mesh, the command line and an export give the same, and each goes on from
// its token.
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { createClientCalls, serveClients } from '../../src/client/client-calls.ts'
import { connect } from '../../src/client/connect.ts'
import { createPeerCalls } from '../../src/client/peer-calls.ts'
import type { EventEnvelope } from '../../src/core/events/event.ts'
import { silentLog } from '../../src/core/log.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { realClock } from '../mesh/real-clock.ts'
import { counter } from '../support/counter.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'

const node = await startMemoryNode(t, { aggregates: [counter], queries: [] })
const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log: silentLog })
const url = server.url ?? ''
t.teardown(() => server.close())

const add = async (count: number): Promise<void> => {
  for (let done = 0; done < count; done += 50)
    await Promise.all(
      Array.from({ length: 50 }, (_, at) =>
        node.execute('counter', `c${at % 17}`, { type: 'Add', data: { by: 1 } }),
      ),
    )
}

const idsOf = async (events: AsyncIterable<EventEnvelope>): Promise<readonly string[]> => {
  const found: string[] = []
  for await (const { id } of events) found.push(id)
  return found
}

await add(600)
const until = await node.heads()
const all = await idsOf(node.subscribe({ from: 'start', order: 'cluster', until }))

t.test('clients over HTTP and over the mesh get the order, and go on from any place', async t => {
  t.equal(new Set(all).size, 600)
  const http = await connect(url)
  t.teardown(() => http.close())
  const network = createMemoryNetwork({ clock: realClock })
  const [member, asking] = await Promise.all(
    ['member', 'client'].map(async peerId => {
      const mesh = network.createMesh({ peerId })
      await mesh.start()
      const rpc = createRpc({ mesh, clock: realClock })
      t.teardown(() => rpc.close())
      return { mesh, rpc }
    }),
  )
  if (member === undefined || asking === undefined) throw new Error('two were made')
  serveClients(member.rpc, realClock).attach(node)
  const mesh = createPeerCalls({
    calls: createClientCalls(asking.rpc),
    members: () => ['member'],
    reach: () =>
      asking.mesh.connect('/memory/member', { signal: new AbortController().signal }).then(() => {}),
    isClosed: () => false,
  })
  for (const [name, client] of Object.entries({ http, mesh })) {
    t.same(await idsOf(client.subscribe({ from: 'start', order: 'cluster', until })), all, name)
    const events = client.subscribe({ from: 'start', order: 'cluster' })
    let count = 0
    for await (const _ of events) {
      count += 1
      if (count === 543) break
    }
    const from = events.token()
    const rest = await idsOf(client.subscribe({ from, order: 'cluster', until }))
    t.same(rest, all.slice(-rest.length), `${name} from ${from}`)
    // Over the mesh it is not known yet whether the last command has more events.
    t.ok(rest.length === 57 || (name === 'mesh' && rest.length === 58), `${rest.length} events`)
  }
})

t.test('HTTP says what is wrong with an order', async t => {
  const answer = await fetch(`${url}/v1/events?order=time`)
  t.equal(answer.status, 400)
  t.match(await answer.text(), /order is \\"time\\"; allowed: cluster, partition, or nothing/)
})

t.test('on the command line, and in an export that goes on from the one before', async t => {
  const folder = await createFolder(t)
  const read = (text: string): readonly string[] =>
    text
      .split('\n')
      .filter(line => line.startsWith('{"id":'))
      .map(line => (JSON.parse(line) as EventEnvelope).id)
  const shown = await runCli(folder, ['events', '--order', 'cluster', '--json', '--url', url])
  t.same(read(shown.out), all)
  const exported = await runCli(folder, [
    'export',
    'all.ndjson',
    '--order',
    'cluster',
    '--json',
    '--url',
    url,
  ])
  t.equal(exported.code, 0, exported.err)
  t.same(read(await readFile(join(folder, 'all.ndjson'), 'utf8')), all)

  await add(100)
  const { token } = JSON.parse(exported.out) as { readonly token: string }
  t.match(token, /@[0-9a-z]+$/, 'it names the order, so that it is refused after a restore')
  const more = ['export', 'more.ndjson', '--order', 'cluster', '--from', token, '--url', url]
  t.equal((await runCli(folder, more)).code, 0)
  const now = await idsOf(node.subscribe({ from: 'start', order: 'cluster', until: await node.heads() }))
  t.same(read(await readFile(join(folder, 'more.ndjson'), 'utf8')), now.slice(600))
})
