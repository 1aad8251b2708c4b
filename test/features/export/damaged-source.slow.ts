// An export from a running node must not copy a value that the disk has changed.
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { runningSource } from '../../../src/features/export/event-source.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { counter } from '../../support/counter.ts'
import { gather } from '../../support/gather.ts'
import { add, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const corrupt = { code: 'STORE_CORRUPT', message: /partition 1, index \d+: .*does not match its hash/ }

async function exported(node, { from = '', types = null, ...options } = {}) {
  const source = await runningSource(node, options)
  return await gather(source.events({ from, types, signal: new AbortController().signal }))
}

t.test('a changed row fails every export that includes it', async t => {
  const dataDirectory = t.testdir()
  const start = () => createNode({ topic: 'damaged', dataDirectory, aggregates: [counter], partitions: 1 })
  const first = await start()
  await first.execute(counter, 'b', add(1))
  const beforeDamage = await first.heads()
  await first.execute(counter, 'a', add(1234))
  const afterDamage = await first.heads()
  await first.execute(counter, 'b', add(1))
  await first.close()
  const database = new Database(join(dataDirectory, 'glyn.db'))
  database.exec("update log set data = replace(data, '1234', '1235') where aggregate_id = 'a'")
  database.close()

  const node = await start()
  t.teardown(() => node.close())
  for (const options of [{}, { types: ['counter'] }, { upcast: true }, { order: 'cluster' }])
    await t.rejects(exported(node, options), corrupt, JSON.stringify(options))
  t.equal((await exported(node, { from: afterDamage })).length, 1)
  t.equal((await gather(node.subscribe({ from: '', until: beforeDamage }))).length, 1)
  t.strictSame(await exported(node, { types: ['other'] }), [])
})

t.test('a leaf exports from an intact replica, and fails if there is none', t =>
  onVirtualTime(t, async world => {
    let damaged: string[] = []
    for (const name of ['a', 'b']) {
      const disk = world.diskOf(name)
      const change = entry => (damaged.includes(name) ? { ...entry, term: entry.term + 1 } : entry)
      const log = partition => {
        const intact = disk.store.log(partition)
        return { ...intact, entries: (...range) => intact.entries(...range).map(change) }
      }
      world.setDisk(name, { ...disk, store: { ...disk.store, log } })
      await startMember(world, name, { partitions: 1 })
    }
    await settle(world)
    await world.nodes()[0].execute(counter, 'a', add(1))
    await world.advance(10_000)
    const leaf = await startMember(world, 'leaf', { partitions: 1, role: 'query' })
    await world.advance(10_000)
    for (const types of [null, ['counter']]) {
      for (const name of ['a', 'b']) {
        damaged = [name]
        t.equal((await exported(leaf, { types })).length, 1)
      }
      damaged = ['a', 'b']
      await t.rejects(exported(leaf, { types }), corrupt)
    }
    damaged = []
  }),
)
