// `queries.verify` on whole nodes: what it calls equal, stale, not deterministic, or impossible to compare.
import t from 'tap'
import { reportVerification } from '../../../src/api/readers/describe-verification.ts'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { sqliteError } from '../../readers/query/open-runner.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { writeOlderEvents } from '../erasure/older-events.ts'

const person = defineAggregate({
  type: 'person',
  emptyState: {},
  subject: (_event, aggregateId) => aggregateId,
  personal: {},
  forgotten: state => state,
  handle: (_state, { type, data }) => ({ type, data }),
  apply: state => state,
})

/** Lists every event. A test plants a difference through the oldest connection that is open, which is the live one. */
function listing(fields = {}, { column = () => 0, skips = () => false } = {}) {
  const connections = []
  const query = defineQuery({
    name: 'list',
    init(db) {
      db.exec('create table if not exists list (id text primary key, type text, extra)')
      connections.push(db)
    },
    handle(_id, events, { db }) {
      for (const event of events)
        if (!event.type.startsWith('glyn.') && !skips(event))
          db.prepare('insert into list values (?, ?, ?)').run(event.id, event.type, column(event, events, db))
    },
    ...fields,
  })
  return { query, plant: (sql: string) => connections.find(db => db.open).exec(sql) }
}

const add = (node, id: string, by = 1) => node.execute('counter', id, { type: 'Add', data: { by } })
const dropRow = 'delete from list where rowid = 1'
const staleProblems = async node => (await node.status()).problems.filter(text => text.includes('stale rows'))

async function start(world, query, options = {}) {
  const node = await world.start(
    'a',
    {
      aggregates: [counter, person],
      queries: [query],
      partitions: 4,
      ...options,
    },
    {},
  )
  for (let number = 0; number < 12; number += 1) await add(node, `c-${Math.floor(number / 2)}`, number)
  await world.advance(3000)
  return node
}

t.test('stale rows are a problem until the read model is rebuilt or verified as equal', t =>
  onVirtualTime(t, async world => {
    const { query, plant } = listing()
    const node = await start(world, query)
    await t.rejects(node.queries.verification('list'), { code: 'ENTITY_NOT_FOUND' })
    t.match(await node.queries.verify('list'), { result: 'equal', isStale: false, tables: [], repair: null })

    plant(`update list set type = 'Planted' where rowid = 3`)
    t.match(await node.queries.verify('list'), {
      result: 'different',
      isStale: true,
      repair: /queries rebuild list/,
      tables: [
        {
          table: 'list',
          liveRows: 12,
          replayRows: 12,
          changed: 1,
          columns: ['type'],
          isStale: true,
          isDeterministic: true,
          samples: [{ live: { type: "'Planted'" }, replay: { type: "'Added'" } }],
        },
      ],
    })
    const [listed] = await node.queries.list()
    t.match(listed.verification, { result: 'different', tables: [{ changed: 1 }] })
    t.notMatch(
      JSON.stringify([listed, await node.status(), world.logs]),
      /Planted/,
      'lists and logs have no row values',
    )
    t.match(await staleProblems(node), [/query list has stale rows/])

    plant(`update list set type = 'Added'`)
    t.match(await node.queries.verify('list'), { result: 'equal', isStale: false })
    t.same(await staleProblems(node), [])

    plant(dropRow)
    t.match(await node.queries.verify('list'), { isStale: true, tables: [{ missing: 1 }] })
    await node.queries.rebuild('list')
    await world.until(async () => (await node.queries.list())[0].building === null, 'it is rebuilt')
    t.same(await staleProblems(node), [])
    await t.rejects(node.queries.verification('list'), { code: 'ENTITY_NOT_FOUND' })
    t.match(await node.queries.verify('list'), { result: 'equal' })
  }),
)

t.test('a stale search index is found although its content is equal', t =>
  onVirtualTime(t, async world => {
    let word = 'mueller'
    const column = (_event, _events, db) =>
      void db.exec(`create virtual table if not exists words using fts5(type, content=list);
        insert into words (rowid, type) select count(*) + 1, '${word}' from list`)
    const node = await start(world, listing({}, { column }).query)
    t.match(await node.queries.verify('list'), { result: 'equal' })
    word = 'muller'
    t.match(await node.queries.verify('list'), {
      result: 'different',
      tables: [{ table: 'words', columns: ['term'], isStale: true }],
    })
  }),
)

t.test('a table that cannot be read is named, whether or not the others differ', t =>
  onVirtualTime(t, async world => {
    const { query, plant } = listing()
    const node = await start(world, query)
    plant('create virtual table words using fts5(type, content=absent)')
    const alone = await node.queries.verify('list')
    t.match(alone, { result: 'cannot-compare', tables: [], obstacles: [{ kind: 'unreadable' }] })
    t.match(reportVerification(alone), [/the table words was not compared/])
    plant(dropRow)
    t.match(
      reportVerification(await node.queries.verify('list'))[0],
      /stale rows in list; the table words was not compared/,
    )
  }),
)

const rowsBefore = (_event, _events, db) => db.prepare('select count(*) from list').pluck().get()

for (const order of [undefined, 'cluster', 'partition'])
  t.test(`a read model in the order ${order ?? 'causal'} is equal on each of three busy nodes`, t =>
    onVirtualTime(t, async world => {
      // Outside `order: 'partition'`, each row records its place in the order.
      const { query } = listing({ order }, order === 'partition' ? {} : { column: rowsBefore })
      const options = { aggregates: [counter], queries: [query], partitions: 4 }
      const nodes = [
        await world.start('a', options),
        await world.start('b', options),
        await world.start('c', options),
      ]
      await world.untilVoters(nodes[0], 3)
      await world.advance(10_000)
      let isLoaded = true
      const load = nodes.map(async (node, client) => {
        for (let number = 0; isLoaded; number += 1) await add(node, `c-${client}-${number % 7}`)
      })
      for (const node of nodes) {
        await world.advance(170)
        t.match(await node.queries.verify('list'), { result: 'equal' })
      }
      isLoaded = false
      await Promise.all(load)
    }),
  )

t.test('a paused query is compared up to its own checkpoint', t =>
  onVirtualTime(t, async world => {
    for (const order of [undefined, 'cluster', 'partition']) {
      const node = await start(world, listing({ order }).query)
      await node.queries.pause('list')
      for (const id of ['c-0', 'c-1', 'c-2', 'c-3']) await add(node, id)
      await world.advance(3000)
      t.match(await node.queries.verify('list'), { result: 'equal' }, `${order}`)
      world.wipe('a')
    }
  }),
)

t.test('a query in the global order is compared while its checkpoint lies within a cut', t =>
  onVirtualTime(t, async world => {
    const skips = ({ data }) => {
      if (data.by === 100) throw new Error('it stalls here')
    }
    const node = await start(world, listing({ order: 'cluster' }, { skips }).query)
    await Promise.all([1, 2, 3, 4, 100, 5, 6, 7].map(by => add(node, `burst-${by}`, by)))
    await world.advance(3000)
    t.match(await node.queries.list(), [{ state: 'retrying' }])
    t.match(await node.queries.verify('list'), { result: 'equal' })
  }),
)

let calls = 0
const unstable = {
  'the uptime': [{}, () => process.uptime()],
  'a variable': [{}, () => (calls += 1)],
  'the grouping of events': [{}, (_event, events) => events.length],
  "the order across aggregates, with order: 'partition'": [{ order: 'partition' }, rowsBefore],
}
for (const [cause, [fields, column]] of Object.entries(unstable))
  t.test(`rows that depend on ${cause} are different, and not stale`, t =>
    onVirtualTime(t, async world => {
      const { query, plant } = listing(fields, { column })
      const node = await world.start('a', { aggregates: [counter], queries: [query], partitions: 4 })
      for (let number = 0; number < 12; number += 1) {
        await add(node, `c-${Math.floor(number / 2)}`)
        await world.advance(1500)
      }
      t.match(await node.queries.verify('list'), {
        result: 'different',
        isStale: false,
        repair: /^Make the rows depend only on the events/,
        tables: [{ columns: ['extra'], isStale: false, isDeterministic: false }],
      })
      t.same(await staleProblems(node), [])
      plant(dropRow)
      t.match(
        await node.queries.verify('list'),
        { isStale: true, tables: [{ missing: 1, isDeterministic: false }] },
        'a missing row still is',
      )
    }),
  )

t.test('a foreign key does not keep the second replay from reading the partitions backwards', t =>
  onVirtualTime(t, async world => {
    const { query, plant } = listing({
      order: 'partition',
      handle(id, events, { db }) {
        db.exec(
          'create table if not exists parent (id primary key); create table if not exists child (id references parent)',
        )
        for (const { data } of events)
          db.prepare(data.by === 0 ? 'insert into parent values (?)' : 'insert into child values (?)').run(
            data.by === 0 ? id : 'c-0',
          )
      },
    })
    const node = await start(world, query)
    await world.advance(10_000)
    plant('delete from child')
    t.match(await node.queries.verify('list'), { isStale: true, tables: [{ table: 'child', missing: 11 }] })
  }),
)

t.test('messages are an obstacle only once one has written a row', t =>
  onVirtualTime(t, async world => {
    const { query, plant } = listing({
      onMessage({ type }, { db }) {
        if (type === 'Note') db.exec(`insert into list values ('note', 'Note', 0)`)
      },
    })
    const node = await start(world, query)
    await node.publish({ type: 'Ignored', data: {} })
    await world.advance(1000)
    plant(dropRow)
    t.match(await node.queries.verify('list'), { result: 'different', isStale: true })
    await node.publish({ type: 'Note', data: {} })
    await world.advance(1000)
    t.match(await node.queries.verify('list'), {
      result: 'cannot-compare',
      obstacles: [{ kind: 'messages' }],
      tables: [{ missing: 1, extra: 1 }],
      repair: null,
      isStale: true,
    })
    const { problems } = await node.status()
    t.notMatch(problems.join(), /queries rebuild/, 'no rebuild is advised any more')
  }),
)

const losses = {
  erased: node => node.forget('ann'),
  removed: node => node.deleteAggregate('person', 'ann'),
}
for (const [kind, lose] of Object.entries(losses)) {
  async function withLoss(world, fields) {
    const { query, plant } = listing(fields)
    await writeOlderEvents(world, { aggregates: [person], partitions: 4 }, async old => {
      await old.execute('person', 'ann', { type: 'Named', data: {} })
      await old.execute('person', 'bob', { type: 'Moved', data: {} })
    })
    const node = await start(world, query)
    await world.advance(3000)
    await lose(node)
    await world.advance(10_000)
    return { node, plant }
  }

  t.test(`${kind} events are an obstacle until a rebuild, even if the filter hides their notice`, t =>
    onVirtualTime(t, async world => {
      const { node, plant } = await withLoss(world, { filter: { eventTypes: ['Named', 'Moved'] } })
      const blocked = { result: 'cannot-compare', obstacles: [{ kind }], repair: null, isStale: false }
      const found = await node.queries.verify('list')
      t.match(found, { ...blocked, tables: [{ extra: 1 }] })
      t.equal(found.tables[0].samples, undefined, 'the rows may be those of the lost events')
      await node.queries.rebuild('list')
      await world.until(async () => (await node.queries.list())[0].building === null, 'it is rebuilt')
      plant(dropRow)
      t.match(await node.queries.verify('list'), { result: 'different', isStale: true })
      plant('update glyn_inputs set positions = 0, events = 0, erased = 0')
      t.match(
        await node.queries.verify('list'),
        { ...blocked, isStale: true },
        'an earlier release has counted nothing',
      )
    }),
  )

  t.test(`${kind} events that the query has never wanted are no obstacle`, t =>
    onVirtualTime(t, async world => {
      const { node, plant } = await withLoss(world, { filter: { eventTypes: ['Moved', 'Added'] } })
      plant(dropRow)
      t.match(await node.queries.verify('list'), { result: 'different', isStale: true, obstacles: [] })
    }),
  )

  t.test(`a query that deletes the rows of ${kind} events is equal`, t =>
    onVirtualTime(t, async world => {
      const { node } = await withLoss(world, {
        handle(id, events, { db }) {
          for (const { type } of events)
            db.prepare(
              type.startsWith('glyn.')
                ? 'delete from list where id = ?'
                : 'replace into list (id) values (?)',
            ).run(id)
        },
      })
      t.match(await node.queries.verify('list'), { result: 'equal' })
    }),
  )
}

t.test('parked events are an obstacle, and a dropped one is a missing row', t =>
  onVirtualTime(t, async world => {
    let isBroken = true
    const skips = ({ data }) => {
      if (isBroken && data.by === 11) throw new Error('personal data')
    }
    const node = await start(world, listing({ onError: 'park', attempts: 1 }, { skips }).query)
    t.match(await node.queries.verify('list'), {
      result: 'cannot-compare',
      obstacles: [{ kind: 'parked', text: /parked 1 entry/ }],
    })
    await node.queries.dropParked('list', { all: true })
    const dropped = await node.queries.verify('list')
    t.match(dropped, {
      result: 'cannot-compare',
      obstacles: [{ kind: 'parked', text: /a rebuild would park/ }],
    })
    t.notMatch(JSON.stringify(dropped), /personal data/, 'the stored result quotes no error')
    isBroken = false
    t.match(await node.queries.verify('list'), {
      result: 'different',
      isStale: true,
      tables: [{ missing: 1 }],
    })
  }),
)

t.test('equal clears the note about late entries', t =>
  onVirtualTime(t, async world => {
    let isBroken = true
    const skips = ({ data }) => {
      if (isBroken && data.by === 3) throw new Error('not yet')
    }
    const node = await start(world, listing({}, { skips }).query)
    await world.advance(2000)
    isBroken = false
    await world.advance(20_000)
    const notes = async () => (await node.status()).notes.filter(text => text.includes('out of order'))
    t.match(await notes(), [/queries verify list/])
    t.match(await node.queries.verify('list'), { result: 'equal' })
    t.same(await notes(), [])
    t.equal((await node.queries.list())[0].lateEntries, undefined)
  }),
)

t.test('code that can no longer handle the history fails the verification, and the query keeps running', t =>
  onVirtualTime(t, async world => {
    let isBroken = false
    const skips = ({ data }) => {
      if (isBroken && data.by === 3) throw new Error('the old shape')
    }
    const node = await start(world, listing({}, { skips }).query)
    isBroken = true
    t.match(await node.queries.verify('list'), {
      result: 'failed',
      error: /a rebuild would stall.*the old shape/,
    })
    t.match(await node.queries.list(), [
      { state: 'running', lastError: null, verification: { result: 'failed' } },
    ])
  }),
)

t.test('a replay whose database is damaged fails the verification, and does not start again', t =>
  onVirtualTime(t, async world => {
    const errors = []
    const skips = () => {
      if (errors.length > 0) throw errors.pop()
    }
    const node = await start(world, listing({}, { skips }).query)
    // After a failure, the entries of the aggregate are handled again one by one.
    errors.push(sqliteError('CORRUPT'), sqliteError('CORRUPT'))
    t.match(await node.queries.verify('list'), { result: 'failed', error: /CORRUPT/ })
    t.match(await node.queries.verify('list'), { result: 'equal' })
  }),
)

t.test('a node runs one verification at a time, and skips a function query', t =>
  onVirtualTime(t, async world => {
    const { query, plant } = listing()
    let effects = 0
    const mails = () => {
      effects += 1
    }
    const other = { ...listing().query, name: 'other' }
    const node = await start(world, query, { queries: [query, other, mails] })
    plant(dropRow)
    // Otherwise a replay takes no virtual time.
    const { feed } = world.partsOf('a')
    const { read } = feed
    feed.read = (...args) => world.advance(200).then(() => read(...args))
    const begun = await node.queries.verify('list', { wait: false })
    t.match(begun, { result: 'running', progress: { phase: 'copying' } })
    await t.rejects(node.queries.verify('other'), { code: 'OVERLOADED', message: /verifying query list/ })
    await t.rejects(node.queries.verify('list', { timeoutMs: 100 }), {
      code: 'TIMEOUT',
      message: /continues/,
    })
    t.match(
      await node.queries.verify('list'),
      { result: 'different', startedAt: begun.startedAt },
      'a call joins it',
    )
    const before = effects
    t.match(await node.queries.verify('mails'), { result: 'skipped' })
    t.equal(effects, before)
    await t.rejects(node.queries.verify('lost'), { code: 'UNKNOWN_QUERY' })
    await t.rejects(node.queries.verify('list', { wait: 'no' }), { code: 'INVALID_ARGUMENT' })
  }),
)

t.test('a rebuild, an erasure and a stop each end a verification', t =>
  onVirtualTime(t, async world => {
    const { query, plant } = listing()
    const node = await start(world, query)
    await node.execute('person', 'ann', { type: 'Named', data: {} })
    await node.execute('person', 'bob', { type: 'Named', data: {} })
    await world.advance(3000)
    plant(`delete from list where type = 'Named'`)
    t.equal((await node.queries.verify('list')).tables[0].samples.length, 2)
    const [forgotten] = await Promise.all([node.queries.verify('list'), node.forget('ann')])
    t.match(forgotten, { result: 'failed', error: /an erasure has deleted its copies/, isStale: true })
    await node.queries.verify('list')
    await node.forget('bob')
    t.same(
      (await node.queries.verification('list')).tables.map(({ samples }) => samples),
      [undefined],
      'samples are discarded',
    )

    await node.queries.rebuild('list')
    await t.rejects(node.queries.verify('list'), { code: 'QUERY_LAGGING' })
    await world.until(async () => (await node.queries.list())[0].building === null, 'it is rebuilt')
    plant(dropRow)
    const [rebuilt] = await Promise.all([node.queries.verify('list'), node.queries.rebuild('list')])
    t.match(rebuilt, { result: 'failed', error: /rebuilt/ })
    await world.until(async () => (await node.queries.list())[0].building === null, 'it is rebuilt')
    plant(dropRow)
    const [stopped] = await Promise.all([node.queries.verify('list'), world.stop('a')])
    t.match(stopped, { result: 'failed', error: /stopping/ })
  }),
)
