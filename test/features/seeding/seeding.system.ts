// A new node copies a read model from a member, on real threads, files and sockets, unless that is unsafe.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { eventually } from '../../support/eventually.ts'
import { type QueryNode, startQueryNode } from '../../support/query-node.ts'

/** `born` differs between any two read models that were built apart. */
const fileOf = (name: string, fields = ''): string => `
export default {
  name: '${name}', ${fields}
  init: db => void db.exec(\`create table if not exists payments (id text);
    create table if not exists born as select hex(randomblob(8)) id\`),
  handle(id, events, { db }) {
    for (const event of events) if (event.type === 'Paid') db.prepare('insert into payments values (?)').run(event.id)
  },
  answer: {
    count: db => db.prepare('select count(*) from payments').pluck().get(),
    born: db => db.prepare('select id from born').pluck().get(),
  },
}
`
const events = 10_000
const options = { listen: ['/ip4/127.0.0.1/tcp/0'], partitions: 2 }
const ask = ({ node }: QueryNode, name: string, question: string) =>
  node.query(name, question, {}, { after: 'now', timeoutMs: 60_000 })

t.setTimeout(180_000)

t.test('a new node copies the read models that are safe to copy, and builds the others', async t => {
  const queries = {
    'same.mjs': fileOf('same'),
    'changed.mjs': fileOf('changed', "rebuildOn: 'version',"),
    'messages.mjs': fileOf('messages', 'onMessage() {},'),
    'stale.mjs': fileOf('stale'),
  }
  const a = await startQueryNode(t, queries, { ...options, name: 'a' })
  const pay = (id: string) => a.node.execute('till', id, { type: 'Pay', data: {} }, { timeoutMs: 60_000 })
  for (let sent = 0; sent < events; sent += 500)
    await Promise.all(Array.from({ length: 500 }, (_, number) => pay(`t-${number}`)))
  for (const name of ['same', 'changed', 'messages', 'stale']) await ask(a, name, 'count')
  new Sqlite(join(a.folder, 'data/queries/stale.db')).exec('delete from payments where rowid = 1').close()
  t.match(await a.node.queries.verify('stale'), { isStale: true })
  const joining = { ...options, bootstrap: a.node.addresses() }

  const changed = `${queries['changed.mjs']}// another release\n`
  const b = await startQueryNode(t, { ...queries, 'changed.mjs': changed }, { ...joining, name: 'b' })
  await pay('t-0')
  for (const [name, isCopied] of Object.entries({
    same: true,
    changed: false,
    messages: false,
    stale: false,
  })) {
    t.equal(await ask(b, name, 'count'), events + 1, `${name} has every event once`)
    t.equal(
      (await ask(b, name, 'born')) === (await ask(a, name, 'born')),
      isCopied,
      `${name} is copied: ${isCopied}`,
    )
  }
  t.notOk(existsSync(join(b.folder, 'data/queries/seeds/received')))

  await b.node.queries.rebuild('same')
  const born = await ask(a, 'same', 'born')
  await eventually(async () => (await ask(b, 'same', 'born')) !== born, 'a rebuild starts from the events')

  await a.node.deleteAggregate('till', 't-1')
  const reasons: unknown[] = []
  const log = {
    ...silentLog,
    info: (fields: { reasons?: unknown[] }) => reasons.push(...(fields.reasons ?? [])),
  }
  const c = await startQueryNode(t, { 'same.mjs': queries['same.mjs'] }, { ...joining, name: 'c', log })
  t.not(await ask(c, 'same', 'born'), born, 'a read model may hold data that was deleted')
  t.match(reasons, ['a: events were removed from the history', /^b: /])
})
