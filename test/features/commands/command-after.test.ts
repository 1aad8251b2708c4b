// A command that is sent `after` a token waits until its events come later for all who read events in one order.

import t from 'tap'
import { hasCode } from '../../../src/core/errors.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { defineQuery } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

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

t.test('without a reader of the global order, the command is decided at once', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [counter] })
    t.match(await node.execute('counter', 'a', add, { after: '2:999999' }), { type: 'accepted' })
    await t.rejects(node.execute('counter', 'a', add, { after: 'yesterday' }), { code: 'INVALID_ARGUMENT' })
  }),
)

t.test('with such a reader, the command is ordered after its token or is not executed', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { partitions: 8, aggregates: [counter], queries: [seen] })
    const all = async (): Promise<readonly string[]> => (await node.query('seen', 'all', {})) as string[]
    await node.execute('counter', 'first', add)
    await world.until(async () => (await all()).length === 1, 'the order has begun')

    let after = ''
    const sent: string[] = []
    for (const id of ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']) {
      const outcome = await node.execute('counter', id, add, { after })
      if (outcome.type === 'rejected') throw new Error(outcome.message)
      after = outcome.token
      sent.push(`counter/${id}/1`)
    }
    await world.until(async () => (await all()).length === 9, 'all were seen')
    t.same((await all()).slice(1), sent)

    const far = { after: '1:999999,2:999999', timeoutMs: 1000, commandId: 'x' }
    const error = await node.execute('counter', 'a', add, far).catch((error: unknown) => error)
    t.ok(hasCode(error, 'QUERY_LAGGING'))
    t.match(error, {
      message: /^the global order has not reached [12]:999999, which the command must follow$/,
    })
    const again = { commandId: 'x', retry: true }
    t.match(await node.execute('counter', 'a', add, again), { replayed: false }, 'nothing was done')
    t.match(await node.execute('counter', 'a', add, far), { replayed: true }, 'a retry gets the outcome')
  }),
)
