// What has left a node comes back while the archive has it, whatever was written there since.
import { readdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Entry } from '../../src/raft/entry.ts'
import { readElsewhere } from '../../src/store/read-elsewhere.ts'
import { decodeRecord } from '../../src/store/record-codec.ts'
import { removedEntry, withinRun } from '../../src/store/removed-entry.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { createChain } from '../store/entries.ts'
import { nodeWithArchive, until } from './node-with-archive.ts'
import { clusterId, startArchiver } from './some-archive.ts'

const entriesOf = async (store: LocalStore, to = 1e6): Promise<readonly Entry[]> =>
  await readElsewhere(store, () => store.log(1).entries(1, to, 1e9))

for (const kind of ['not filled yet', 'of a copy of the cluster'])
  t.test(`a series ${kind} does not hide the block within which it turns off`, async t => {
    const { store, place, archive, entries, leaving } = await nodeWithArchive(t, { events: 60 })
    await leaving.work()
    const ends = store.archivable.ends(1, { afterIndex: 19, throughIndex: 20, limit: 1 })
    t.strictSame(ends, [], 'no block ends with the first increment')
    const chain = createChain({ from: entries.get(1)?.slice(0, 20) ?? [] })
    if (kind !== 'not filled yet') for (let count = 0; count < 40; count += 1) chain.command('other')
    const other = new Map([...entries, [1, chain.entries]])
    await startArchiver(archive, { entries: other, grow() {}, lose() {} }).work()
    t.ok(readdirSync(join(place, clusterId)).includes('0002'))
    t.strictSame(await entriesOf(store), entries.get(1))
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

/** The entries 1 to 40 are removed after they have left, and 21 to 40 are written again from a node whose block has them all. */
async function repairedWithRun(t: Test, commandId: (own: string) => string) {
  const { store, place, entries, leaving, check } = await nodeWithArchive(t, { events: 60 })
  await leaving.work()
  const aggregates = [0, 1, 2, 3, 4].map(number => ({ type: 'bank_account', id: `p1-${number}` }))
  await store.removeEvents(
    1,
    aggregates.map(aggregate => ({ aggregate, throughSequence: 8 })),
  )
  const whole = entries.get(1) ?? []
  const run = whole.slice(20, 40).map(entry => {
    const record = decodeRecord(entry.payload)
    const removed = removedEntry(entry, { ...record, commandId: commandId(record.commandId) })
    return entry.index < 40 ? withinRun(removed) : removed
  })
  entries.set(1, whole.toSpliced(20, 20, ...run))
  const folder = join(place, clusterId, '0001')
  const [, second = ''] = readdirSync(folder).sort()
  writeFileSync(join(folder, second), '')
  check()
  await until(() => !readdirSync(folder).includes(second))
  return { store, whole }
}

t.test('a block comes back that ends within a run of removed entries of a repair', async t => {
  const { store, whole } = await repairedWithRun(t, own => own)
  const found = await entriesOf(store)
  t.ok(found.slice(0, 40).every(({ kind }) => kind === 'removed'))
  t.strictSame(found.slice(40), whole.slice(40))
})

t.test('a run that remembers other commands is not taken for the block', async t => {
  const { store } = await repairedWithRun(t, own => `not-${own}`)
  await t.rejects(entriesOf(store), { message: /not those that this node had/ })
})
