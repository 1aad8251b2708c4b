// The main path on two nodes. seeding.system.ts has the read models that must not be copied.
import t from 'tap'
import { startQueryNode } from '../../support/query-node.ts'

/** `born` differs between any two read models that were built apart. */
const queries = {
  'born.mjs': `export default {
    name: 'born',
    init: db => void db.exec('create table if not exists born as select hex(randomblob(8)) id, 0 events'),
    handle: (_, events, { db }) => void db.prepare('update born set events = events + ?').run(events.length),
    answer: { row: db => db.prepare('select * from born').get() },
  }`,
}
/** A node builds a shorter history by itself. */
const events = 10_000
const options = { listen: ['/ip4/127.0.0.1/tcp/0'], partitions: 1 }

t.setTimeout(180_000)

t.test('a new node copies the read model of a member', async t => {
  const ask = node => node.query('born', 'row', {}, { after: 'now', timeoutMs: 60_000 })
  const { node: a } = await startQueryNode(t, queries, { ...options, name: 'a' })
  const pay = (id: string) => a.execute('till', id, { type: 'Pay', data: {} }, { timeoutMs: 60_000 })
  for (let sent = 0; sent < events; sent += 500)
    await Promise.all(Array.from({ length: 500 }, (_, number) => pay(`t-${number % 50}`)))
  const { id } = await ask(a)

  const { node: b } = await startQueryNode(t, queries, { ...options, name: 'b', bootstrap: a.addresses() })
  t.strictSame(await ask(b), { id, events })
})
