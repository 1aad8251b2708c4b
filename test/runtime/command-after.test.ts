// A command that is sent `after` a token waits until its events come later for all who read events in one order.
import t from 'tap'
import { hasCode } from '../../src/core/errors.ts'
import type { EventEnvelope } from '../../src/core/event.ts'
import { createNode, defineQuery } from '../../src/index.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'

/** Remembers in which order events came. */
const seen = defineQuery({
  name: 'seen',
  order: 'cluster',
  init: db => void db.exec('create table if not exists seen (place integer primary key, id text not null)'),
  handle(_id, events: readonly EventEnvelope[], { db }) {
    for (const { id } of events) db.prepare('insert into seen (id) values (?)').run(id)
  },
  answer: { all: db => db.prepare('select id from seen order by place').pluck().all() },
})

const add = { type: 'Add', data: { by: 1 } }

t.test('without readers of such an order, the command is decided at once', async t => {
  const node = await createNode({ topic: 'after', dataDirectory: null, aggregates: [counter] })
  t.teardown(() => node.close())
  t.match(await node.execute('counter', 'a', add, { after: '2:999999' }), { type: 'accepted' })
  await t.rejects(node.execute('counter', 'a', add, { after: 'yesterday' }), { code: 'INVALID_ARGUMENT' })
})

t.test('with them, it comes after what it was sent after, or not at all', async t => {
  const node = await createNode({
    topic: 'after',
    dataDirectory: null,
    aggregates: [counter],
    queries: [seen],
  })
  t.teardown(() => node.close())
  const all = async (): Promise<readonly string[]> => (await node.query('seen', 'all', {})) as string[]
  await node.execute('counter', 'first', add)
  await eventually(async () => (await all()).length === 1, 'the order has begun')

  let after = ''
  const sent: string[] = []
  for (const id of ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']) {
    const outcome = await node.execute('counter', id, add, { after })
    if (outcome.type === 'rejected') throw new Error(outcome.message)
    after = outcome.token
    sent.push(`counter/${id}/1`)
  }
  await eventually(async () => (await all()).length === 9, 'all were seen')
  t.same((await all()).slice(1), sent)

  const far = { after: '1:999999,2:999999', timeoutMs: 1000, commandId: 'x' }
  const error = await node.execute('counter', 'a', add, far).catch((error: unknown) => error)
  t.ok(hasCode(error, 'QUERY_LAGGING'))
  t.match(error, {
    message: /^the order of events has not reached [12]:999999, after which the command is to come$/,
  })
  const again = { commandId: 'x', retry: true }
  t.match(await node.execute('counter', 'a', add, again), { replayed: false }, 'nothing was done')
  t.match(await node.execute('counter', 'a', add, far), { replayed: true }, 'a retry gets the outcome')
})
