// The events of a deleted aggregate leave the disk of a node that compresses them, and a machine that takes its place never gets them.
import { join } from 'node:path'
import { inflateSync } from 'node:zlib'
import Database from 'better-sqlite3'
import t from 'tap'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { examine } from '../../../src/offline/doctor/doctor.ts'
import { eventually } from '../../support/eventually.ts'
import { gather } from '../../support/gather.ts'

t.setTimeout(120_000)

const account = defineAggregate({
  type: 'account',
  emptyState: { total: 0 },
  handle: (_state, command: { type: 'Deposit'; data: { text: string } }) => ({
    type: 'Deposited',
    data: command.data,
  }),
  apply: state => ({ total: state.total + 1 }),
})

t.test('a deleted account leaves the disk, and does not come to the next machine', async t => {
  const start = (dataDirectory: string, bootstrap: readonly string[] = []) =>
    createNode({
      topic: 'deleted',
      dataDirectory,
      aggregates: [account],
      partitions: 1,
      compressAfter: 50,
      bootstrap,
    })
  const folder = t.testdir()
  const [before, after] = [join(folder, 'one'), join(folder, 'two')]
  const first = await start(before)
  const deposit = (node: typeof first, number: number) => {
    const data = { text: `deposit of ${number % 5} `.repeat(20) }
    return node.execute('account', `a-${number % 5}`, { type: 'Deposit', data }, { commandId: `c-${number}` })
  }
  await Promise.all(Array.from({ length: 600 }, (_, number) => deposit(first, number)))
  const textIn = (dataDirectory: string): string => {
    const database = new Database(join(dataDirectory, 'glyn.db'), { readonly: true })
    const texts = database.prepare('select text from blocks').pluck().all() as Buffer[]
    database.close()
    return texts.map(text => inflateSync(text).toString()).join('')
  }
  await eventually(() => textIn(before).includes('deposit of 3'), 'some are compressed')
  await eventually(async () => (await first.deleteAggregate('account', 'a-3')).isDeleted, 'it is deleted')
  await eventually(() => !textIn(before).includes('deposit of 3'), 'it has left the compressed events')
  t.match(textIn(before), /deposit of 2/)

  const second = await start(after, first.addresses().slice(0, 1))
  await eventually(() => textIn(after).includes('deposit of 2'), 'it has compressed events')
  const texts = (database: Database.Database): number =>
    Number(database.prepare("select count(*) from log where data like '%deposit of 3%'").pluck().get())
  const database = new Database(join(after, 'glyn.db'), { readonly: true })
  t.equal(texts(database), 0)
  database.close()
  t.notMatch(textIn(after), /deposit of 3/)
  for (const node of [first, second]) {
    await t.rejects(deposit(node, 3), { code: 'OUTCOME_REMOVED' })
    t.match(await deposit(node, 2), { type: 'accepted', sequence: 1 })
    const events = await gather(node.subscribe({ from: 'start', until: 'now' }))
    t.strictSame(
      Object.entries(Object.groupBy(events, ({ aggregate }) => aggregate.id)).map(
        ([id, all]) => `${id}: ${all?.length}`,
      ),
      ['a-0: 120', 'a-1: 120', 'a-2: 120', 'a-4: 120', 'a-3: 1'],
    )
  }
  await Promise.all([first.close(), second.close()])
  for (const dataDirectory of [before, after]) {
    const checks = await examine({ configDirectory: null, dataDirectory, deep: true }, undefined)
    const wrong = checks.filter(({ state }) => state === 'failed')
    t.strictSame(wrong, [], 'doctor --deep finds nothing')
    t.match(
      checks.find(({ name }) => name === 'compressed events'),
      { state: 'ok' },
    )
  }
})
