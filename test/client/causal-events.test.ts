// Every client receives events in the order in which they were sent, unless it asks for `order: 'partition'`.
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { createClientCalls, serveClients } from '../../src/client/client-calls.ts'
import { connect } from '../../src/client/connect.ts'
import { createClient } from '../../src/client/fetch/create-client.ts'
import { createPeerCalls } from '../../src/client/peer-calls.ts'
import { silentLog } from '../../src/core/log.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { catchUp, createMemoryDatabase, pay, till } from '../features/projections/memory-database.ts'
import { realClock } from '../mesh/real-clock.ts'
import { gather } from '../support/gather.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'

const node = await startMemoryNode(t, { aggregates: [till], queries: [] })
const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log: silentLog })
const { url } = server
const http = await connect(url)
const network = createMemoryNetwork({ clock: realClock })
const [member, asking] = ['member', 'client'].map(peerId => network.createMesh({ peerId }))
await Promise.all([member.start(), asking.start()])
const rpcs = [member, asking].map(mesh => createRpc({ mesh, clock: realClock }))
t.teardown(() => Promise.all([http, server, ...rpcs].map(one => one.close())))
serveClients(rpcs[0], realClock).attach(node)
const mesh = createPeerCalls({
  calls: createClientCalls(rpcs[1]),
  members: () => ['member'],
  reach: () => asking.connect('/memory/member', { signal: new AbortController().signal }),
  isClosed: () => false,
})

const sent = []
for (let at = 0; at < 24; at += 1) sent.push(...(await node.execute('till', `t-${at}`, pay(at))).events)
const idsOf = events => events.map(({ id }) => id)
const byPartition = sent.toSorted((a, b) => a.position.partition - b.position.partition)

for (const [order, wanted] of [
  [undefined, sent],
  ['partition', byPartition],
]) {
  t.test(`subscriptions in the ${order ?? 'default'} order`, async t => {
    for (const [name, client] of Object.entries({ node, http, mesh, fetch: createClient({ url }) }))
      t.same(
        idsOf(await gather(client.subscribe({ from: 'start', until: 'now', order }))),
        idsOf(wanted),
        name,
      )
  })

  t.test(`events and export in the ${order ?? 'default'} order`, async t => {
    const folder = await createFolder(t)
    const flags = ['--url', url, ...(order ? ['--order', order] : [])]
    const idsIn = text => [...text.matchAll(/^{"id":"(.*?)"/gm)].map(([, id]) => id)
    t.same(idsIn((await runCli(folder, ['events', '--json', ...flags])).out), idsOf(wanted))
    t.match(await runCli(folder, ['export', 'all.ndjson', ...flags]), { code: 0 })
    t.same(idsIn(await readFile(join(folder, 'all.ndjson'), 'utf8')), idsOf(wanted))
  })
}

t.test('projections in both orders', async t => {
  for (const [name, client] of Object.entries({ node, http })) {
    const [merged, unmerged] = [createMemoryDatabase(), createMemoryDatabase()]
    await catchUp(client, merged, { name, max: 5 })
    await catchUp(client, unmerged, { name: `${name}-unmerged`, order: 'partition' })
    t.same(idsOf(merged.events()), idsOf(sent), name)
    t.notSame(idsOf(unmerged.events()), idsOf(sent))
    t.equal(unmerged.cents(), merged.cents())
  }
  const refusal = {
    code: 'INVALID_ARGUMENT',
    message: /order is "cluster"; allowed: 'partition', or nothing/,
  }
  await t.rejects(catchUp(node, createMemoryDatabase(), { order: 'cluster' }), refusal)
  await t.rejects(http.projections.read('node', { filter: {}, progress: [] }, { order: 'cluster' }), refusal)
})

t.test('export refuses an unknown order, also without a running node', async t => {
  const { err } = await runCli(await createFolder(t), ['export', 'all.ndjson', '--order', 'time'])
  t.match(err, '--order is "time"; allowed: cluster, partition, or nothing')
})
