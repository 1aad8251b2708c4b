// A placed query in a file, on real threads and sockets: HTTP, permissions, SQL, the CLI, and changes of the file.
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect } from '../../../src/client/connect.ts'
import { eventually } from '../../support/eventually.ts'
import { startQueryNode } from '../../support/query-node.ts'
import { record } from '../live-queries/totals.ts'

/** `born` differs between any two read models. The query's name is not that of its file. */
const fileOf = (copies: string): string => `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'payments',${copies}
  init: db => void db.exec(\`create table if not exists payments (id text);
    create table if not exists born as select hex(randomblob(8)) id\`),
  handle(id, events, { db }) {
    for (const event of events) db.prepare('insert into payments values (?)').run(event.id)
  },
  answer: {
    count: db => db.prepare('select count(*) from payments').pluck().get(),
    born: db => db.prepare('select id from born').pluck().get(),
    large: () => 'x'.repeat(6_000_000),
  },
})
`

t.test('a node without a copy serves the query, and follows changes of its file', async t => {
  const queries = { 'sums.ts': fileOf('\n  copies: 1,') }
  const options = { listen: ['/ip4/127.0.0.1/tcp/0'], partitions: 2 }
  const a = await startQueryNode(t, queries, { ...options, name: 'a' })
  const copiesOn = async ({ node }) => (await node.queries.list())[0]?.copies
  await eventually(async () => (await copiesOn(a))?.nodes.length === 1, 'the query is placed')
  const b = await startQueryNode(t, queries, { ...options, name: 'b', bootstrap: a.node.addresses() })
  const hasFile = ({ folder }): boolean => existsSync(join(folder, 'data/queries/payments.db'))
  await eventually(async () => (await copiesOn(b))?.answeredBy === 'a' && !hasFile(b), 'b has no copy')

  const client = await connect(b.url)
  t.teardown(() => client.close())
  const seen = record(client.watch('payments', 'count', {}))
  const { token } = await client.execute('till', 't-1', { type: 'Pay', data: {} })
  t.equal(await client.query('payments', 'count', {}, { after: token }), 1)
  await eventually(() => seen.answers.includes(1), 'the watch sees the payment')
  const large = await Promise.all(
    [1, 2].map(() => client.query('payments', 'large', {}, { timeoutMs: 60_000 })),
  )
  t.same(
    large.map(text => text.length),
    [6_000_000, 6_000_000],
  )
  t.match(
    await b.node.queries.sql('payments', 'select count(*) + :n n from payments', { n: 1 }, { after: 'now' }),
    { rows: [{ n: 2 }] },
  )
  t.match(
    (await b.cli(['queries'])).out,
    /payments .*running.*\n\npayments: 1 copy, on a; the row above shows the copy on a/,
  )
  t.match((await b.cli(['queries', 'rebuild', 'payments'])).err, 'Send it to a node that runs the query: a')

  const born = await a.node.query('payments', 'born', {})
  const deploy = (copies: string): void => {
    for (const { folder } of [a, b]) writeFileSync(join(folder, 'config/queries/sums.ts'), fileOf(copies))
  }
  deploy('\n  copies: 2,')
  await eventually(
    async () => (await b.node.query('payments', 'born', {})) !== born,
    'b answers from its own copy',
  )
  await eventually(
    async () => (await copiesOn(a))?.wanted === 2 && (await a.node.queries.list())[0].building === null,
    'a has the new file',
  )
  t.equal(await a.node.query('payments', 'born', {}), born, 'a has kept its read model')
  deploy('\n  copies: 1,')
  await eventually(() => hasFile(a) !== hasFile(b), 'one copy is deleted')
  const idle = hasFile(a) ? b : a
  await client.execute('till', 't-1', { type: 'Pay', data: {} })
  await eventually(() => seen.answers.includes(2), 'the watch has survived the moves')

  const { token: bearer } = await idle.node.tokens.create('web', { may: ['query payments count'] })
  const get = (question: string) =>
    fetch(`${idle.url}/v1/queries/payments/${question}`, { headers: { authorization: `Bearer ${bearer}` } })
  t.same([(await get('count')).status, (await get('born')).status], [200, 403])

  rmSync(join(idle.folder, 'config/queries/sums.ts'))
  await eventually(
    () => idle.node.definitions().queries.length === 0,
    'a query without a copy is removed with its file',
  )
})
