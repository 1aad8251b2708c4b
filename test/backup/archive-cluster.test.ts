// An archive of real nodes: whoever leads copies, and everything that was acknowledged before a restore point is in it.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import type { Archiver } from '../../src/backup/archive/archiver.ts'
import { openObjectStore } from '../../src/backup/archive/open-object-store.ts'
import { parseToken } from '../../src/core/token.ts'
import { createMemoryCluster, type MemoryNode } from '../runtime/memory-cluster.ts'
import { settle } from '../runtime/settle.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { runCli } from '../support/memory-io.ts'
import { serveNode } from './served-node.ts'
import { archiverOf, clusterId, restored } from './some-archive.ts'

t.test('three nodes, of which the one that copies dies', async t => {
  const cluster = createMemoryCluster({ clusterId })
  t.teardown(() => cluster.stop())
  for (const peerId of ['a', 'b', 'c']) await cluster.start(peerId)
  await settle(cluster)
  const place = await openObjectStore(pathToFileURL(directoryOf(t)).href)
  const copying = new Map<MemoryNode, Archiver>(
    cluster.nodes.map(node => [node, archiverOf(place, node.parts)]),
  )
  const acknowledged: { readonly partition: number; readonly index: number }[] = []
  let isOver = false
  t.teardown(() => {
    isOver = true
  })
  const load = Promise.all(
    [1, 2, 3, 4].map(async worker => {
      for (let n = 0; !isOver; n += 1) {
        const node = [...copying.keys()][n % copying.size]
        const command = { type: 'Add', data: { by: 1 } }
        const outcome = await node
          ?.execute(`k${worker}-${n % 10}`, command, { timeoutMs: 30_000 })
          .catch(() => null)
        if (outcome?.type === 'accepted') acknowledged.push(outcome.position)
      }
    }),
  )
  /** All of them work; one copies. What it has then, was acknowledged before. */
  async function check(text: string): Promise<void> {
    const before = [...acknowledged]
    await eventually(async () => {
      // A node hears a moment later what another one has acknowledged, and a round may fail in an election.
      const informed = [...copying].filter(([{ parts }]) =>
        before.every(({ partition, index }) => index <= (parts.feed.heads().get(partition) ?? 0)),
      )
      const began = new Date().toISOString()
      for (const archiver of copying.values()) await archiver.work()
      return informed.some(([, one]) => one.state().isWriter && (one.state().completeUntil ?? '') >= began)
    }, 'somebody has copied')
    const { token, events } = await restored(place)
    const positions = parseToken(token)
    t.ok(before.length > 0 && events >= before.length, `${text}: ${events} events`)
    t.same(
      before.filter(({ partition, index }) => index > (positions.get(partition) ?? 0)),
      [],
    )
  }
  await eventually(() => acknowledged.length > 100, 'some load')
  for (let n = 0; n < 10; n += 1) await check('all are there')
  const writer = [...copying].find(([, archiver]) => archiver.state().isWriter)?.[0]
  if (writer === undefined) throw new Error('nobody copies')
  copying.delete(writer)
  writer.crash()
  await check('another one goes on')
  isOver = true
  await load
  await check('at the end')
})

t.test('a user starts a node with an archive, and restores it', { timeout: 120_000 }, async t => {
  const folder = directoryOf(t)
  const place = join(folder, 'archive')
  const archive = pathToFileURL(place).href
  mkdirSync(place)
  const { node, close } = await serveNode(t, join(folder, 'data'), { archive })
  const add = (id: string) => node.execute('counter', id, { type: 'Add', data: { by: 1 } })
  await add('a')
  const added = new Date().toISOString()
  const complete = async () => (await node.status()).archive?.completeUntil ?? ''
  await eventually(async () => (await complete()) > added, 'it is copied', 20_000)
  const before = new Date().toISOString()
  await add('b')
  const after = new Date().toISOString()
  await eventually(async () => (await complete()) > after, 'the rest, too', 20_000)
  t.match(
    (await runCli(folder, ['status', '--data-dir', 'data'])).out,
    /^archive {4}file:.*: restore point of /m,
  )
  await close()

  const run = async (...args: string[]) => await runCli(folder, args)
  t.match(await run('restore', archive, '--data-dir', 'new', '--json'), { code: 0, out: /"events":2,/ })
  t.match(await run('restore', archive, '--data-dir', 'old', '--at', before, '--json'), {
    out: /"events":1,/,
  })
  t.match(await run('restore', archive, '--data-dir', 'x', '--at', '2020-01-01'), {
    code: 5,
    err: /no restore point/,
  })
  t.match(await run('restore', archive, '--data-dir', 'x', '--at', '2020-13-01'), { code: 2, err: /at is/ })
  t.match(await run('restore', place, '--data-dir', 'x'), {
    code: 2,
    err: `is a folder; allowed: a backup, or an archive: ${archive}`,
  })
  t.match(await run('backup', 'verify', archive), { code: 0, out: /is whole: .* entries/ })
  const [cluster = ''] = readdirSync(place).filter(name => !name.startsWith('.'))
  const again = await serveNode(t, join(folder, 'new'), { archive })
  t.equal((await again.node.loadAggregate('counter', 'b')).sequence, 1)
  await again.close()

  const last = join(
    place,
    cluster,
    '0001',
    readdirSync(join(place, cluster, '0001'))
      .sort()
      .at(-1) ?? '',
  )
  const bytes = readFileSync(last)
  writeFileSync(last, bytes.fill(0, bytes.length - 30, bytes.length - 10))
  t.match(await run('backup', 'verify', archive, '--cluster', cluster), { code: 1, err: /damaged|checksum/ })
})
