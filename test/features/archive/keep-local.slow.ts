// Old events that rest in the archive only: what may go there, and that readers get all of it back, or are refused.
import { readdirSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import type { OffloadLimit } from '../../../src/features/archive/offload/offload-blocks.ts'
import { createNode } from '../../../src/node/create-node.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { openBlock } from '../../../src/store/block.ts'
import { readWithFetch } from '../../../src/store/read-with-fetch.ts'
import { archivedIn, fetchedOf, nodeWithArchive, until } from './node-with-archive.ts'
import { clusterId, growingLog, startArchiver } from './some-archive.ts'

const everything = { afterIndex: 0, throughIndex: 1e6, limit: 1e6 }
const elsewhere = { code: 'UNAVAILABLE', message: /rest in the archive only/ }
const gone = { type: 'bank_account', id: 'p1-3' }

t.test('what has left is refused, and comes back as it was for each kind of reader', async t => {
  const { store, entries, leaving } = await nodeWithArchive(t)
  const aggregate = { type: 'bank_account', id: 'p1-3' }
  const range = { partition: 1, fromSequence: 1, throughIndex: 1e6, limit: 1e6 }
  const command = { partition: 1, commandId: 'none', throughIndex: 1e6 }
  const before = [store.readPartition(1, everything), store.readAggregate(aggregate, range)]
  await leaving.work()
  t.equal(leaving.state().damage, null)
  t.ok(archivedIn(store) > 500, `${archivedIn(store)} entries`)
  t.throws(() => store.readPartition(1, everything), elsewhere)
  t.throws(() => store.readAggregate(aggregate, range), elsewhere)
  t.throws(() => store.log(2).entries(1, 9, 1e9), elsewhere)
  t.strictSame(store.readCommand(aggregate, command), [], 'that a command id is new is known without it')
  t.strictSame(await readWithFetch(store, () => store.readAggregate(aggregate, range)), before[1])
  t.strictSame(await readWithFetch(store, () => store.readPartition(1, everything)), before[0])
  t.strictSame(await readWithFetch(store, () => store.log(2).entries(1, 1e6, 1e9)), entries.get(2))
  await leaving.work()
  t.equal(leaving.state().heldUpBy, null)
})

t.test('an archive that is away, or has lost something, means UNAVAILABLE, and never less', async t => {
  const { store, place, entries, leaving, problem } = await nodeWithArchive(t, { events: 100 })
  renameSync(place, `${place}-away`)
  await leaving.work()
  t.match(leaving.state().heldUpBy, /cannot be compared with file:.*there is no folder/)
  t.equal(archivedIn(store), 0)
  renameSync(`${place}-away`, place)
  await leaving.work()
  const read = async () => await readWithFetch(store, () => store.log(1).entries(1, 1e6, 1e9))
  renameSync(place, `${place}-away`)
  await t.rejects(read(), { code: 'UNAVAILABLE', message: /archive file:.*there is no folder/ })
  t.match(problem(), /there is no folder/)
  renameSync(`${place}-away`, place)
  const folder = join(place, clusterId, '0001')
  const [object = ''] = readdirSync(folder)
  renameSync(join(folder, object), join(place, 'elsewhere'))
  await t.rejects(read(), { code: 'UNAVAILABLE', message: /is missing/ })
  renameSync(join(place, 'elsewhere'), join(folder, object))
  await until(() => problem() === null)
  t.pass('the problem ends though nobody reads')
  t.strictSame(await read(), entries.get(1))
})

t.test('what came back makes room for others, and a page that needs more than fits is refused', async t => {
  const { store, path, entries, leaving } = await nodeWithArchive(t, { events: 200, fetchedBytesMax: 3000 })
  await leaving.work()
  const read = async (from: number, to: number) =>
    await readWithFetch(store, () => store.log(2).entries(from, to, 1e9))
  for (let from = 1; from < 190; from += 8)
    t.strictSame(await read(from, from + 7), entries.get(2)?.slice(from - 1, from + 7))
  const database = new Database(path, { readonly: true })
  const bytes = database.prepare('select sum(length(text)) from fetched_blocks').pluck().get()
  t.ok(Number(bytes) <= 3000, `${bytes} bytes`)
  t.throws(() => database.prepare('select count(*) from events').get(), {
    message: /The oldest rest in the archive\. See events_here/,
  })
  database.close()
})

t.test('nothing leaves that is new, or that somebody has not read, and status can say who', async t => {
  const young = await nodeWithArchive(t, { events: 60, keepMs: 1e13 })
  await young.leaving.work()
  t.equal(archivedIn(young.store), 0)
  const boundOf = async (partition: number): Promise<OffloadLimit> =>
    partition === 1
      ? { throughIndex: 30, heldUpBy: 'query balance' }
      : { throughIndex: 1, heldUpBy: 'handler mail' }
  const held = await nodeWithArchive(t, { events: 60, boundOf })
  await held.leaving.work()
  t.equal(held.leaving.state().heldUpBy, 'handler mail')
  t.ok((held.store.archivable.lastArchived(1)?.lastIndex ?? 0) > 20)
  t.ok((held.store.archivable.lastArchived(1)?.lastIndex ?? 99) <= 30)
  t.equal(held.store.archivable.lastArchived(2), undefined)
})

t.test('a first block without any event holds up no others', async t => {
  const { store, leaving } = await nodeWithArchive(t, { events: 20, elections: 100 })
  await leaving.work()
  t.ok(archivedIn(store) > 200, `${archivedIn(store)} entries`)
})

t.test('nothing leaves to an archive that has another history, or has said "written" of half', async t => {
  const other = await nodeWithArchive(t, { events: 20 })
  rmSync(join(other.place, clusterId), { recursive: true })
  const stranger = growingLog()
  for (const partition of [1, 2]) stranger.grow(partition, 20)
  await startArchiver(other.archive, stranger).work()
  await other.leaving.work()
  t.match(other.leaving.state().damage, /differs from the entry on this node/)
  t.equal(archivedIn(other.store), 0)

  const { store, place, archive, entries, leaving } = await nodeWithArchive(t, { events: 20 })
  rmSync(join(place, clusterId), { recursive: true })
  await startArchiver(archive, { ...stranger, entries }).work()
  // It was whole when it was read back, from a cache.
  const folder = join(place, clusterId, '0001')
  for (const object of readdirSync(folder))
    truncateSync(join(folder, object), statSync(join(folder, object)).size - 40)
  await leaving.work()
  t.match(leaving.state().damage, /is truncated/)
  t.equal(archivedIn(store), 0)
})

t.test('nothing leaves where the archive is damaged', async t => {
  const { store, place, leaving } = await nodeWithArchive(t, { events: 60 })
  const folder = join(place, clusterId, '0001')
  const [object = ''] = readdirSync(folder)
  const bytes = readFileSync(join(folder, object))
  bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 1
  writeFileSync(join(folder, object), bytes)
  await leaving.work()
  t.match(leaving.state().damage, new RegExp(object))
  t.equal(archivedIn(store), 0)
})

t.test('a block that is damaged on the node stays, fails no write, and holds up no others', async t => {
  const { store, path, leaving } = await nodeWithArchive(t, { events: 60 })
  const database = new Database(path)
  database.exec(
    'update blocks set text = zeroblob(50) where partition = 1 and 30 between first_idx and last_idx',
  )
  database.close()
  await leaving.work()
  t.strictSame(leaving.state(), { heldUpBy: null, damage: null })
  t.ok(archivedIn(store) > 100, `${archivedIn(store)} entries`)
  t.throws(() => store.log(1).entries(30, 30, 1e9), { code: 'STORE_CORRUPT' })
})

t.test('a block that a reader has open is written anew and leaves: it reads no less', async t => {
  const { store, leaving } = await nodeWithArchive(t, { events: 60 })
  const before = store.readPartition(1, everything).events
  await store.removeEvents(1, [{ aggregate: gone, throughSequence: 12 }])
  await leaving.work()
  t.ok(archivedIn(store) > 60)
  t.strictSame(
    (await readWithFetch(store, () => store.readPartition(1, everything))).events,
    before.filter(({ aggregateId }) => aggregateId !== gone.id),
  )
})

t.test('deleted events that the archive still has are not read, kept or sent to a replica', async t => {
  for (const isFetchedBefore of [false, true]) {
    const { store, path, leaving } = await nodeWithArchive(t, { events: 60 })
    const command = { partition: 1, commandId: 'command-1-1-4', throughIndex: 1e6 }
    await leaving.work()
    const read = async () => (await readWithFetch(store, () => store.readPartition(1, everything))).events
    if (isFetchedBefore)
      await readWithFetch(store, () => store.readBlocks?.(1, { afterIndex: 0, bytesMax: 1 }))
    await store.removeEvents(1, [{ aggregate: gone, throughSequence: 11 }])
    const sent = await readWithFetch(store, () => store.readBlocks?.(1, { afterIndex: 0, bytesMax: 1 }))
    const ids = (sent?.blocks ?? []).flatMap(block =>
      openBlock(block)
        .events({ partition: 1, ...everything })
        .map(({ aggregateId }) => aggregateId),
    )
    t.strictSame([ids.includes('p1-2'), ids.includes(gone.id)], [true, false])
    const left = (await read()).filter(({ aggregateId }) => aggregateId === gone.id)
    t.match(left, { length: 1, 0: { sequence: 12 } })
    t.equal(
      (await readWithFetch(store, () => store.log(1).entries(1, 60, 1e9))).length,
      60,
      'with their chain',
    )
    const again = await readWithFetch(store, () => store.readCommand(gone, command))
    t.notOk(again.some(({ sequence }) => sequence === 1))
    t.same(fetchedOf(path, ['p1-2', gone.id]), ['p1-2'])
  }
})

t.test('a node from which nothing could ever leave is refused, with what to do', async t => {
  const whole = { topic: 'x', dataDirectory: t.testdir(), keepLocalMs: 86_400_000 }
  const archive = 'file:///mnt/archive'
  const refusals: readonly (readonly [NodeOptions, RegExp])[] = [
    [{ ...whole, compressAfter: 0 }, /is 24 h, but there is no archive.*--archive file:/],
    [{ ...whole, archive }, /only compressed events can be offloaded\. Add.*--compress-after/],
    [{ ...whole, archive, compressAfter: 0, dataDirectory: null }, /are kept in memory/],
    [{ ...whole, keepLocalMs: 0 }, /keepLocalMs is 0; allowed: a whole number of milliseconds above 0/],
    [{ ...whole, keepLocalMs: '30d' as unknown as number }, /keepLocalMs is "30d"; allowed/],
    [{ ...whole, archiveAlone: 'false' as unknown as boolean }, /archiveAlone is "false"; allowed/],
    [{ topic: 'x', dataDirectory: null, archiveAlone: true }, /archiveAlone is true.*--keep-local/],
  ]
  for (const [options, message] of refusals)
    await t.rejects(createNode(options), { code: 'INVALID_ARGUMENT', message })
  t.strictSame(readdirSync(whole.dataDirectory), [], 'before anything is made')
})
