// When a node removes the deleted text of older events, which no rebuild erases, from the files of its read models.
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { customer, filesWith, tell } from './customers.ts'
import { writeOlderEvents } from './older-events.ts'

function setUp(t, world, fields = {}) {
  const path = directoryOf(t)
  const calls = { count: 0, failsAtErasure: false }
  const names = defineQuery({
    name: 'names',
    init: db => void db.exec('create virtual table if not exists names using fts5 (id unindexed, name)'),
    handle(id, events, { db }) {
      calls.count += 1
      for (const { type, data } of events)
        if (type === 'Registered') db.prepare('insert into names values (?, ?)').run(id, data.name)
        else if (calls.failsAtErasure) throw new Error('not today')
        else db.prepare('delete from names where id = ?').run(id)
    },
    answer: { rows: (db, { sql = 'select rowid, name from names' }) => db.prepare(sql).raw().all() },
    ...fields,
  })
  const onDisk = ports => ({
    openDirectory: async request => ({ ...(await ports.openDirectory(request)), path }),
  })
  const start = (aggregates = [customer]) =>
    world.start('a', { aggregates, queries: [names], partitions: 1 }, {}, onDisk)
  const rows = (sql?: string) => world.nodes()[0].query('names', 'rows', { sql }, { after: 'now' })
  const isOnDisk = (): boolean => filesWith(path, 'zebulon').length > 0
  return {
    file: join(path, 'queries', 'names.db'),
    calls,
    start,
    rows,
    isOnDisk,
    untilGone: () => world.until(() => !isOnDisk(), 'the name has left the files', { withinMs: 60_000 }),
    async fill(aggregates = [customer], { areOlder = true } = {}) {
      async function register(node) {
        await tell(node, '1', 'Register', { name: 'zebulon' })
        await tell(node, '2', 'Register', { name: 'ada' })
      }
      if (areOlder) await writeOlderEvents(world, { aggregates, partitions: 1 }, register, onDisk)
      const node = await start(aggregates)
      if (!areOlder) await register(node)
      await rows()
      return node
    },
  }
}

t.test('a restart right after the erasure does not prevent the scrubbing, and nothing is rebuilt', t =>
  onVirtualTime(t, async world => {
    const { fill, start, rows, calls, isOnDisk, untilGone } = setUp(t, world)
    await (await fill()).forget('person-1')
    await rows()
    await world.stop('a')
    t.ok(isOnDisk())
    await start()
    await untilGone()
    t.same([await rows(), calls.count], [[[2, 'ada']], 3])
  }),
)

t.test('a read model of a release that did not scrub is scrubbed once', t =>
  onVirtualTime(t, async world => {
    const { fill, start, rows, file, untilGone } = setUp(t, world)
    await (await fill()).forget('person-1')
    await rows()
    await world.stop('a')
    new Sqlite(file).exec('drop table glyn_scrub').close()
    await start()
    await untilGone()
    await world.stop('a')
    await start()
    t.same(await rows('select is_due from glyn_scrub'), [[0]])
  }),
)

t.test('the text of a deleted aggregate leaves too, although no event announces its erasure', t =>
  onVirtualTime(t, async world => {
    const { fill, rows, isOnDisk, untilGone } = setUp(t, world)
    const node = await fill()
    await node.deleteAggregate('customer', '1')
    t.same([await rows(), isOnDisk()], [[[2, 'ada']], true])
    await node.forget('person-1')
    await untilGone()
  }),
)

t.test('a parked erasure is scrubbed when it is retried', t =>
  onVirtualTime(t, async world => {
    const { fill, calls, isOnDisk, untilGone } = setUp(t, world, { onError: 'park', attempts: 1 })
    const node = await fill()
    calls.failsAtErasure = true
    await node.forget('person-1')
    await world.advance(30_000)
    t.ok(isOnDisk())
    calls.failsAtErasure = false
    await node.queries.retryParked('names', { all: true })
    await untilGone()
  }),
)

t.test('a program that keeps reading the file is reported, and delays no answer', t =>
  onVirtualTime(t, async world => {
    const { fill, rows, file, untilGone } = setUp(t, world)
    const node = await fill()
    const other = new Sqlite(file, { readonly: true }).exec('begin; select * from names')
    await node.forget('person-1')
    await world.advance(18_000)
    t.match(await node.queries.list(), [
      { state: 'running', lastError: { message: /^erased data may remain .* close that program$/ } },
    ])
    t.same(await rows(), [[2, 'ada']])
    const problems = async () => (await node.status()).problems.join()
    await world.advance(110_000)
    t.match(await problems(), /query names has not finished removing erased data .*: another program keeps/)
    other.close()
    await untilGone()
    await world.advance(10_000)
    t.equal(await problems(), '')
  }),
)

t.test(
  'status notes a virtual table that cannot be scrubbed, if the query can receive personal data',
  async t => {
    const init = db => void db.exec('create virtual table if not exists names using fts4 (id, name)')
    for (const subject of [customer.subject, undefined])
      await onVirtualTime(t, async world => {
        const node = await setUp(t, world, { init }).fill([
          subject ? customer : { ...customer, subject, personal: undefined },
        ])
        if (subject !== undefined) await node.forget('person-1')
        await world.advance(10_000)
        const { notes, problems } = await node.status()
        const note = /query names may keep erased values of older events in the virtual table names/
        t.same([note.test(JSON.stringify(notes)), problems], [subject !== undefined, []])
      })
  },
)

t.test('only a query that can receive personal data pays for erasure', async t => {
  const visitor = { ...customer, type: 'visitor', subject: undefined, personal: undefined }
  for (const [aggregates, filter, pays] of [
    [[customer], {}, 1],
    [[customer, visitor], { aggregateTypes: ['visitor'] }, 0],
    [[{ ...customer, subject: undefined, personal: undefined }], {}, 0],
  ])
    await t.test(JSON.stringify([filter, pays]), t =>
      onVirtualTime(t, async world => {
        const { fill, rows } = setUp(t, world, { filter })
        const node = await fill(aggregates)
        t.same(await rows('pragma secure_delete'), [[pays]])
        if (aggregates.includes(customer)) await node.forget('person-1')
        t.same(await rows(`select count(*) from sqlite_master where name = 'glyn_scrub'`), [[pays]])
      }),
    )
})

t.test('a read model without older events is rebuilt instead, whatever tables it has', t =>
  onVirtualTime(t, async world => {
    const init = db => void db.exec('create virtual table if not exists names using fts4 (id, name)')
    const { fill, rows, untilGone } = setUp(t, world, { init, filter: { eventTypes: ['Registered'] } })
    await (await fill([customer], { areOlder: false })).forget('person-1')
    await untilGone()
    t.same(await rows('select name from names'), [['erased'], ['ada']])
    t.same(await rows(`select count(*) from sqlite_master where name = 'glyn_scrub'`), [[0]])
  }),
)
