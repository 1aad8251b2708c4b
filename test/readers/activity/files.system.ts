// An activity in config/handlers runs on its own thread. Its results, errors and reads cross to the node.
import t from 'tap'
import { eventually } from '../../support/eventually.ts'
import { createPlace, reactionOf } from '../reactions/on-a-node.ts'
import { order, pay, seenBy } from './orders.ts'

t.setTimeout(120_000)

t.test('an activity file loads, reads, pages, retries, gives up and handles rejections', async t => {
  const place = createPlace(t)
  place.write({
    'queries/count.ts': `import { defineQuery } from 'glyn-node'
      export default defineQuery({
        name: 'count',
        filter: { eventTypes: ['Pay'] },
        init: db => db.exec('create table if not exists paid (id text)'),
        handle: (_, events, { db }) => void db.prepare('insert into paid values (?)').run(events[0].id),
        answer: { all: db => db.prepare('select count(*) from paid').pluck().get() },
      })`,
    'handlers/charge.ts': `import { defineActivity, PermanentError, RetryAfterError, send } from 'glyn-node'
      import { note } from './_note.ts'
      const record = (text, type = 'Record') => send('order', 'o1', { type, data: { note: text } })
      export default defineActivity({
        name: 'charge',
        filter: { eventTypes: ['Pay'] },
        giveUpAfter: '1h',
        async handle({ aggregate }, { attempt, cursor, load, query }) {
          note('calls', String(Date.now()))
          if (cursor !== undefined) throw new PermanentError('declined')
          if (attempt === 1) throw new RetryAfterError('1s')
          const { state } = await load('order', aggregate.id)
          const code = await load('ordr', 'o1').catch(error => error.code)
          const text = [state.seen, await query('count', 'all', {}), code].join(' ')
          return { commands: [record(text), record('', 'Refuse')], cursor: 'next' }
        },
        onGiveUp: (_, { code, message, cursor }) => record([code, message, cursor].join(' '), 'Unknown'),
        rejected: (_, { code }) => record(code, 'Undo'),
      })`,
  })
  const node = await place.start({ aggregates: [order] })
  await eventually(async () => (await reactionOf(node, 'charge'))?.state === 'running', 'the activity runs')
  await pay(node, 'o1')
  await eventually(async () => (await seenBy(node, 'o1')).length === 4, 'all commands have taken effect')
  t.same(await seenBy(node, 'o1'), [
    'Pay',
    'Record Pay 1 UNKNOWN_AGGREGATE_TYPE',
    'Undo refused',
    'Unknown permanent declined next',
  ])
  const [first, second] = place.notes('calls').map(Number)
  t.ok(second - first >= 990, 'the retry waits as long as the error says')
  t.match(await reactionOf(node, 'charge'), { isActivity: true, file: /charge\.ts$/, refused: 0 })
  t.same(
    place.lines.filter(({ message }) => /unknown field/i.test(message)),
    [],
  )
})

t.test('the result of an activity file is erased with the person whom that call has loaded', async t => {
  const place = createPlace(t)
  place.write({
    'handlers/charge.ts': `import { defineActivity, send } from 'glyn-node'
      export default defineActivity({
        name: 'charge',
        filter: { eventTypes: ['Pay'] },
        async handle({ aggregate: { id } }, { load }) {
          await load('person', id)
          return send('order', id, { type: 'Summarize', data: {} })
        },
      })`,
  })
  const person = { ...order, type: 'person', subject: (_, id) => id, personal: { Name: { note: () => '' } } }
  const node = await place.start({ aggregates: [order, person] })
  await eventually(async () => (await reactionOf(node, 'charge'))?.state === 'running', 'the activity runs')
  const people = ['ann', 'bob']
  for (const id of people) await node.execute('person', id, { type: 'Name', data: { note: id } })
  await Promise.all(people.map(id => pay(node, id)))
  for (const id of people) await eventually(async () => (await seenBy(node, id)).length === 2, 'it is sent')
  t.match(await node.forget('ann', { timeoutMs: 60_000 }), { complete: true })
  const isErased = async (id: string) =>
    /result was forgotten/.test(JSON.stringify(await node.story(`order/${id}`)))
  t.same([await isErased('ann'), await isErased('bob')], [true, false])
})
