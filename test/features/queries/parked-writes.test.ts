// A query that parks a client's write has passed it, but its answers lack it.
import t from 'tap'
import { anyType, formatWritten } from '../../../src/api/commands/own-writes.ts'
import { readingOwnWrites } from '../../../src/api/commands/reading-own-writes.ts'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const note = defineAggregate({
  type: 'note',
  emptyState: {},
  handle: (_state, { data }) => ({ type: 'Written', data }),
  apply: state => state,
})
const notes = defineQuery({
  name: 'notes',
  onError: 'park',
  attempts: 1,
  init: db => db.exec('create table if not exists notes (text text not null)'),
  handle(_id, events, { db }) {
    for (const { data } of events) db.prepare('insert into notes values (?)').run(data.text)
  },
  answer: { all: db => db.prepare('select text from notes').pluck().all() },
})
const write = (client, id: string, text: string | null) =>
  client.execute('note', id, { type: 'Write', data: { text } })
const ask = (client, options = {}) => client.query('notes', 'all', {}, options)
const lacking = ({ position: { partition, index } }) => ({
  code: 'QUERY_FAILED',
  message: new RegExp(`^query notes lacks the write at ${partition}:${index}, because that entry is parked`),
})

const test = (name, run) =>
  t.test(name, t =>
    onVirtualTime(t, async world => {
      const node = await world.start('a', { aggregates: [note], queries: [notes], partitions: 1 })
      await ask(node)
      await run(t, readingOwnWrites(node))
    }),
  )

test('a session learns once of a write that is parked or held', async (t, node) => {
  for (const text of [null, 'held']) {
    const outcome = await write(node, 'secret', text)
    await t.rejects(ask(node), lacking(outcome))
    t.same(await ask(node), [])
  }
})

test('a token fails until its own entry is handled, and names no event', async (t, node) => {
  await write(node, 'secret', null)
  const held = await write(node, 'secret', 'held')
  const other = await write(node, 'other', 'other')
  t.same(await ask(node, { after: other.token }), ['other'])
  await t.rejects(ask(node, { after: held.token }), lacking(held))
  const error = await ask(node, { after: held.token }).catch(thrown => thrown)
  t.match(error, lacking(held))
  t.notMatch(JSON.stringify([error.message, error.details]), /secret|Written|NOT NULL/)
  await node.queries.dropParked('notes', { of: `1:${held.position.index - 1}` })
  t.same(await ask(node, { after: held.token }), ['other', 'held'])
})

test('the heads of the partitions are no write of the caller', async (t, node) => {
  const { token } = await write(node, 'secret', null)
  t.same(await ask(node, { stale: true, after: 'now' }), [])
  t.same(await ask(node, { stale: true, written: formatWritten([[anyType, token]]) }), [])
})
