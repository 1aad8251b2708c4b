// Deleting an aggregate: readers get all of its events first, and then `glyn.Removed`.

import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { createSimulatedReadModels } from '../../../src/testing/simulator/world/simulated-read-models.ts'
import { till } from '../../node/shop.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const tills = defineQuery({
  name: 'tills',
  handlesRemoved: true,
  init: db => db.exec('create table if not exists tills (id text, type text)'),
  handle(id, events, { db }) {
    for (const { type } of events)
      if (type === 'glyn.Removed') db.prepare('delete from tills where id = ?').run(id)
      else db.prepare('insert into tills values (?, ?)').run(id, type)
  },
  answer: { all: db => db.prepare('select id, count(*) as events from tills group by id order by id').all() },
})
/** This query does not read `glyn.Removed`. */
const count = defineQuery({
  name: 'count',
  filter: { eventTypes: ['Paid'] },
  init: db => db.exec('create table if not exists paid (id text)'),
  handle(id, events, { db }) {
    for (const { data } of events)
      db.prepare('insert into paid values (?)').run(id + (data as { by: number }).by)
  },
  answer: { all: db => db.prepare('select count(*) as paid from paid').get() },
})

t.test('an aggregate is deleted once every reader has handled its events', t =>
  onVirtualTime(t, async world => {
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
    const node = await world.start('a', { aggregates: [till], queries: [tills, count], handlers: [mail] })
    const pay = (id: string, commandId: string) =>
      node.execute('till', id, { type: 'Pay', data: { by: 1 } }, { commandId })
    for (const id of ['a', 'b']) for (const number of ['1', '2']) await pay(id, number)

    await world.until(
      async () => (await node.queries.list()).every(({ state, lag }) => state === 'running' && lag === 0),
      'queries have handled all events',
    )
    t.match(await node.deleteAggregate('till', 'a'), {
      isDeleted: false,
      waitsFor: [{ text: 'handler mail has not handled all events of till/a' }],
    })
    t.equal((await node.loadEvents('till', 'a')).length, 2, 'nothing has happened')

    letGo()
    const report = await node.deleteAggregate('till', 'a')
    t.match(report, { isDeleted: true, waitsFor: [] })
    const notReached = report.notReached.map(({ text }) => text).join('\n')
    t.match(notReached, /query count may keep its data.*rebuilds it/)
    t.match(notReached, /query tills: the query receives glyn\.Removed/)
    t.match(
      (await node.loadEvents('till', 'a')).map(({ type, sequence, data }) => [type, sequence, data]),
      [['glyn.Removed', 3, { through: 2 }]],
    )
    await world.until(async () => {
      const rows = await node.query('tills', 'all', {})
      return JSON.stringify(rows) === '[{"id":"b","events":2}]'
    }, 'the query has heard it')
    t.same(await node.query('count', 'all', {}), { paid: 4 }, 'it got nothing that it does not know')
    await world.until(() => handled.includes('a glyn.Removed'), 'so has the handler')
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
    await world.until(async () => {
      const [status] = (await node.queries.list()).filter(({ name }) => name === 'tills')
      return status?.building === null && status.lag === 0
    }, 'it is built again')
    t.same(await node.query('tills', 'all', {}), [{ id: 'b', events: 2 }], 'old and new agree')
  }),
)

t.test('a node without a replica no longer delivers the events of a deleted aggregate', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [till], partitions: 1 })
    const reader = await world.start('b', { aggregates: [till], role: 'query' })
    const pay = (id: string) => node.execute('till', id, { type: 'Pay', data: { by: 1 } })
    await world.advance(2000)
    const { token } = await pay('kept')
    await pay('deleted')
    t.match(await node.deleteAggregate('till', 'deleted'), { isDeleted: true })
    await world.advance(200)

    const events = await Array.fromAsync(reader.subscribe({ from: token, until: 'now' }))
    t.match(events, [{ type: 'glyn.Removed' }])
  }),
)

for (const isPaused of [false, true])
  t.test(`a power failure after a deletion loses no amount that a query keeps, paused: ${isPaused}`, t =>
    onVirtualTime(t, async world => {
      const revenue = defineQuery({ ...count, handlesRemoved: true, filter: { aggregateTypes: ['till'] } })
      /** While it is true, every commit reaches the disk. A crash always loses the others. */
      let isLucky = true
      const disk = createSimulatedReadModels({ chance: () => isLucky })
      const start = () =>
        world.start('a', { aggregates: [till], queries: [revenue] }, {}, () => ({
          readModels: { directory: '/a', connect: disk.connect, remove: disk.remove },
        }))
      const rowsOn = async node => (await node.query('count', 'all', {}, { after: 'now' })).paid
      const node = await start()
      t.equal(await rowsOn(node), 0)
      isLucky = false
      await node.execute('till', 'a', { type: 'Pay', data: { by: 1 } })
      t.equal(await rowsOn(node), 1)
      if (isPaused) await node.queries.pause('count')
      t.match(await node.deleteAggregate('till', 'a'), { isDeleted: true })
      world.kill('a')
      isLucky = true
      disk.crash()
      t.equal(await rowsOn(await start()), 2, 'the payment and glyn.Removed')
    }),
  )
