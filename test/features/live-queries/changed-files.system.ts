// Live queries on a query with its own thread, whose file changes, through every kind of client.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect } from '../../../src/client/connect.ts'
import { eventually } from '../../support/eventually.ts'
import { startQueryNode } from '../../support/query-node.ts'
import { record } from './totals.ts'

const fileOf = (factor: number, questions: readonly string[]): string => `
import { defineQuery } from 'glyn-node'
const count = db => ${factor} * db.prepare('select count(*) from payments').pluck().get()
export default defineQuery({
  name: 'payments',
  filter: { aggregateTypes: ['till'] },
  init: db => void db.exec('create table if not exists payments (id text)'),
  handle(id, events, { db }) {
    for (const event of events) db.prepare('insert into payments values (?)').run(event.id)
  },
  answer: { ${questions.map(question => `${question}: count`).join(', ')} },
})
`

t.test('a watch follows new code, and ends when its question or its query is gone', async t => {
  const queries = { 'payments.ts': fileOf(1, ['count', 'total']) }
  const { node, folder, url } = await startQueryNode(t, queries, { listen: ['/ip4/127.0.0.1/tcp/0'] })
  const [member] = node.addresses()
  const clients = [await connect(url), await connect(member), await connect(member, { lazy: true })]
  t.teardown(() => Promise.all(clients.map(client => client.close())))
  const callers = [node, ...clients]
  const pay = () => node.execute('till', 't-1', { type: 'Pay', data: {} })
  await pay()
  for (const caller of callers) t.equal(await caller.query('payments', 'count', {}, { after: 'now' }), 1)
  t.match(await node.queries.sql('payments', 'select count(*) n from payments', {}, { after: 'now' }), {
    rows: [{ n: 1 }],
  })
  const counts = callers.map(caller => record(caller.watch('payments', 'count', {})))
  const totals = callers.map(caller => record(caller.watch('payments', 'total', {})))
  const untilAll = (answer: number) =>
    eventually(() => counts.every(({ answers }) => answers.includes(answer)), `all watches have ${answer}`)
  await untilAll(1)
  await pay()
  await untilAll(2)

  const file = join(folder, 'config/queries/payments.ts')
  writeFileSync(file, fileOf(10, ['count']))
  await untilAll(20)
  await pay()
  await untilAll(30)
  await eventually(() => totals.every(({ isOver }) => isOver), 'the watches of the removed question end')
  for (const { error } of totals) t.match(error, { code: 'UNKNOWN_QUESTION' })

  rmSync(file)
  await eventually(() => counts.every(({ isOver }) => isOver), 'the watches end')
  for (const { answers, error } of counts) {
    t.same(answers, [1, 2, 20, 30])
    t.match(error, { code: 'UNKNOWN_QUERY' })
  }
})
