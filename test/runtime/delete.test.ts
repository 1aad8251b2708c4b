// Somebody deletes an aggregate: readers get all of its events first, then hear that they are gone.
import t from 'tap'
import { defineHandler } from '../../src/reaction/define-handler.ts'
import { eventually } from '../support/eventually.ts'
import { startQueryNode } from '../support/query-node.ts'
import { tryToDelete } from './shop.ts'

const tills = `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'tills',
  init: db => db.exec('create table if not exists tills (id text, type text)'),
  handle(id, events, { db }) {
    for (const { type } of events)
      if (type === 'glyn.Removed') db.prepare('delete from tills where id = ?').run(id)
      else db.prepare('insert into tills values (?, ?)').run(id, type)
  },
  answer: { all: db => db.prepare('select id, count(*) as events from tills group by id order by id').all() },
})
`
/** It knows nothing of what is removed. */
const count = `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'count',
  filter: { eventTypes: ['Paid'] },
  init: db => db.exec('create table if not exists paid (id text)'),
  handle(id, events, { db }) {
    for (const { data } of events) db.prepare('insert into paid values (?)').run(id + data.by)
  },
  answer: { all: db => db.prepare('select count(*) as paid from paid').get() },
})
`

t.test('an aggregate is deleted when everybody has handled its events', async t => {
  let letGo = (): void => {}
  const isFree = new Promise<void>(resolve => {
    letGo = resolve
  })
  const handled: string[] = []
  const mail = defineHandler({
    name: 'mail',
    startFrom: 'beginning',
    async handle({ aggregate, type }) {
      if (aggregate.id === 'a') await isFree
      handled.push(`${aggregate.id} ${type}`)
    },
  })
  const { node, cli } = await startQueryNode(
    t,
    { 'tills.ts': tills, 'count.ts': count },
    { handlers: [mail] },
  )
  const pay = (id: string, commandId: string) =>
    node.execute('till', id, { type: 'Pay', data: { by: 1 } }, { commandId })
  for (const id of ['a', 'b']) for (const number of ['1', '2']) await pay(id, number)

  await eventually(
    async () => (await node.queries.list()).every(({ state, lag }) => state === 'running' && lag === 0),
    'queries have handled all events',
  )
  t.match(await tryToDelete(node, 'till', 'a'), {
    isDeleted: false,
    waitsFor: [{ text: 'handler mail has not handled all events of till/a' }],
  })
  t.match(await cli(['delete', 'till', 'a', '--yes', '--timeout', '500ms']), {
    code: 4,
    out: /till\/a is not deleted yet.*handler mail/s,
  })
  t.match(await cli(['delete', 'till', 'a']), { code: 2, err: /cannot be undone.*--yes/s })
  t.equal((await node.loadEvents('till', 'a')).length, 2, 'nothing has happened')

  letGo()
  const done = await cli(['delete', 'till', 'a', '--yes', '--json'])
  const report = JSON.parse(done.out) as Awaited<ReturnType<typeof node.deleteAggregate>>
  t.match(report, { isDeleted: true, waitsFor: [] })
  const notReached = report.notReached.map(({ text }) => text).join('\n')
  t.match(notReached, /query count keeps what it has/)
  t.match(notReached, /query tills: it gets glyn\.Removed/)
  t.match(
    (await node.loadEvents('till', 'a')).map(({ type, sequence, data }) => [type, sequence, data]),
    [['glyn.Removed', 3, { through: 2 }]],
  )
  await eventually(async () => {
    const rows = await node.query('tills', 'all', {})
    return JSON.stringify(rows) === '[{"id":"b","events":2}]'
  }, 'the query has heard it')
  t.same(await node.query('count', 'all', {}), { paid: 4 }, 'it got nothing that it does not know')
  await eventually(() => handled.includes('a glyn.Removed'), 'so has the handler')
  t.same(
    handled.filter(one => one.startsWith('a')),
    ['a Paid', 'a Paid', 'a glyn.Removed'],
  )

  await t.rejects(pay('a', '3'), { code: 'AGGREGATE_ENDED' })
  await t.rejects(pay('a', '1'), { code: 'OUTCOME_REMOVED' })
  await t.rejects(node.deleteAggregate('till', 'c'), { code: 'ENTITY_NOT_FOUND' })
  t.match(await node.deleteAggregate('till', 'a'), { isDeleted: true }, 'once more')
  t.equal((await node.loadEvents('till', 'a')).length, 1)

  await node.queries.rebuild('tills')
  await eventually(async () => {
    const [status] = (await node.queries.list()).filter(({ name }) => name === 'tills')
    return status?.building === null && status.lag === 0
  }, 'it is built again')
  t.same(await node.query('tills', 'all', {}), [{ id: 'b', events: 2 }], 'old and new agree')
})
