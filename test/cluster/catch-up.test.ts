// A member that misses what was changed through another one asks before it says no.
import t from 'tap'
import { createMemoryCluster } from '../runtime/memory-cluster.ts'
import { isolate, required } from '../runtime/steering.ts'
import { eventually } from '../support/eventually.ts'

t.test('after it has asked, each member knows a token that was made a moment before', async t => {
  const cluster = createMemoryCluster({ partitions: 1, replicas: 3 })
  t.teardown(() => cluster.stop())
  const release = { releaseLevel: 3 }
  for (const name of ['n0', 'n1', 'n2']) await cluster.start(name, release)
  const reader = await cluster.start('reader', { role: 'query', ...release })
  const { nodes } = cluster
  await eventually(() => nodes.every(({ parts }) => parts.state().level === 3), 'no tokens yet')
  for (let round = 0; round < 12; round += 1) {
    const maker = required(nodes[round % 3])
    const name = `token-${round}`
    const token = { name, hash: name, may: ['metrics'], created: '2026-01-01T00:00:00.000Z' }
    await maker.parts.controller.submit({ type: 'create-token', token }, { timeoutMs: 10_000 })
    await Promise.all(
      nodes.map(async ({ peerId, parts }) => {
        await parts.catchUp({ timeoutMs: 10_000 })
        t.ok(parts.state().tokens.has(name), `${name} on ${peerId}`)
      }),
    )
  }

  isolate(cluster, reader)
  await t.rejects(reader.parts.catchUp({ timeoutMs: 300 }), {
    code: 'UNAVAILABLE',
    message: /^this node does not know within 300 ms what was changed last: /,
  })
})
