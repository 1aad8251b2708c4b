// With default settings, the text of a deleted aggregate leaves the files of every replica.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { examine } from '../../../src/offline/doctor/doctor.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'

const note = defineAggregate({
  type: 'note',
  emptyState: { text: '', count: 0 },
  snapshotEvery: 2,
  handle: (_state, { data }: { type: 'Write'; data: { text: string } }) => [
    { type: 'Written', data },
    { type: 'Written', data },
  ],
  apply: ({ count }, { data }) => ({ text: data.text, count: count + 1 }),
})

async function start(t: Test, dataDirectory: string, bootstrap: readonly string[] = []): Promise<GlynNode> {
  const node = await createNode({
    topic: 'notes',
    dataDirectory,
    aggregates: [note],
    partitions: 2,
    bootstrap,
  })
  t.teardown(() => node.close())
  return node
}

/** Every tenth text is long enough to need overflow pages. */
function write(node: GlynNode, id: string, number: number) {
  const text = `TEXT-OF-${id}-${number};`.repeat(number % 10 === 0 ? 1000 : 3)
  return node.execute(
    'note',
    id,
    { type: 'Write', data: { text } },
    { commandId: `c-${number}`, timeoutMs: 60_000 },
  )
}

async function writeMany(node: GlynNode): Promise<void> {
  await Promise.all(
    Array.from({ length: 300 }, (_, number) => ['ann', 'bob'].map(id => write(node, id, number))).flat(),
  )
}

/** Counts the different texts of a note in the raw bytes, so that free pages and the write-ahead log count. */
function textsIn(directory: string, id: string, files = ['glyn.db', 'glyn.db-wal']): number {
  const bytes = files.map(name => readFileSync(join(directory, name), 'latin1')).join('')
  return new Set(bytes.match(new RegExp(`TEXT-OF-${id}-\\d+;`, 'g'))).size
}

t.test('the text of a small aggregate is gone when the node has stopped', async t => {
  const directory = join(directoryOf(t), 'a')
  const node = await start(t, directory)
  for (const id of ['ann', 'bob']) await write(node, id, 1)
  const { notReached } = await node.deleteAggregate('note', 'ann')
  t.match(notReached.map(({ text }) => text).join('\n'), /glyn\.db.*fragments.*VACUUM/)
  await node.close()
  t.same(
    ['ann', 'bob'].map(id => textsIn(directory, id, ['glyn.db'])),
    [0, 1],
  )
})

t.test('the text leaves glyn.db and its write-ahead log on running replicas', async t => {
  const folder = directoryOf(t)
  const directories = [join(folder, 'a'), join(folder, 'b')] as const
  const first = await start(t, directories[0])
  const second = await start(t, directories[1], first.addresses().slice(0, 1))
  await writeMany(first)
  for (const directory of directories)
    await eventually(() => textsIn(directory, 'ann') === 300, 'the replica has all texts')

  t.match(await first.deleteAggregate('note', 'ann'), { isDeleted: true })
  // SQLite leaves a few copies in the unused space of pages that it has split. Only VACUUM removes those.
  for (const directory of directories)
    await eventually(
      () => textsIn(directory, 'ann') <= 10,
      () => `the texts are overwritten, but ${textsIn(directory, 'ann')} are left`,
      20_000,
    )

  await t.rejects(write(second, 'ann', 7), { code: 'OUTCOME_REMOVED' }, 'a late retry is still recognized')
  t.match(await second.loadAggregate('note', 'bob'), { state: { count: 600 } })
  await Promise.all([first.close(), second.close()])
  for (const dataDirectory of directories) {
    const database = new Database(join(dataDirectory, 'glyn.db'))
    database.exec('vacuum')
    database.close()
    t.same(
      ['ann', 'bob'].map(id => textsIn(dataDirectory, id, ['glyn.db'])),
      [0, 300],
    )
    const checks = await examine({ configDirectory: null, dataDirectory, deep: true }, undefined)
    t.same(
      checks.filter(({ state }) => state === 'failed'),
      [],
    )
  }
})

t.test('a start erases what an older release has only marked as removed', async t => {
  const directory = join(directoryOf(t), 'a')
  const before = await start(t, directory)
  await writeMany(before)
  await before.close()
  const database = new Database(join(directory, 'glyn.db'))
  database.exec("insert into removals values ('note', 'ann', 598)")
  database.close()

  const node = await start(t, directory)
  await node.close()
  const after = new Database(join(directory, 'glyn.db'), { readonly: true })
  t.teardown(() => void after.close())
  t.same(after.prepare("select sequence from log where aggregate_id = 'ann'").pluck().all(), [599, 600])
})
