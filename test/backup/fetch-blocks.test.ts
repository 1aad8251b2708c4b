// What has left a node comes back while the archive has it, whatever was written there since.
import { readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { Entry } from '../../src/raft/entry.ts'
import { readElsewhere } from '../../src/store/read-elsewhere.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { createChain } from '../store/entries.ts'
import { nodeWithArchive } from './node-with-archive.ts'
import { clusterId, startArchiver } from './some-archive.ts'

const entriesOf = async (store: LocalStore, to = 1e6): Promise<readonly Entry[]> =>
  await readElsewhere(store, () => store.log(1).entries(1, to, 1e9))

t.test('a later series that turns off within a block, and lacks its rest, does not hide it', async t => {
  for (const kind of ['not filled yet', 'of a copy of the cluster']) {
    const { store, place, archive, entries, leaving } = await nodeWithArchive(t, { events: 60 })
    await leaving.work()
    const ends = store.archivable.ends(1, { afterIndex: 19, throughIndex: 20, limit: 1 })
    t.strictSame(ends, [], 'no block ends with the first increment')
    const chain = createChain({ from: entries.get(1)?.slice(0, 20) ?? [] })
    if (kind !== 'not filled yet') for (let count = 0; count < 40; count += 1) chain.command('other')
    const other = new Map([...entries, [1, chain.entries]])
    await startArchiver(archive, { entries: other, grow() {}, lose() {} }).work()
    t.strictSame(readdirSync(join(place, clusterId)).includes('0002'), true)
    t.strictSame(await entriesOf(store), entries.get(1), kind)
  }
})

t.test('a block that ends in an object newer than the last list of the archive is found', async t => {
  const { store, place, entries, leaving } = await nodeWithArchive(t, { events: 40 })
  await leaving.work()
  const folder = join(place, clusterId, '0001')
  const [, second = ''] = readdirSync(folder).sort()
  const [first] = store.archivable.ends(1, { afterIndex: 0, throughIndex: 20, limit: 1 })
  if (first === undefined) throw new Error('there is no block')
  // As it was when somebody began to read.
  renameSync(join(folder, second), join(place, 'later'))
  const aggregate = { type: 'bank_account', id: 'p1-0' }
  const range = { partition: 1, fromSequence: 1, throughIndex: 1e6, limit: 1 }
  await store.fetch?.([{ ...first, partition: 1, previousHash: new Uint8Array(32), series: 1, increment: 1 }])
  t.equal(store.readAggregate(aggregate, range).length, 1)
  renameSync(join(place, 'later'), join(folder, second))
  t.strictSame(await entriesOf(store), entries.get(1))
})
