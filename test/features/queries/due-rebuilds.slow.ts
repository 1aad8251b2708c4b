// What a node does about late entries without an operator, and how an operator ends the notes that remain.
import t from 'tap'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { add, idIn } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { writeOlderEvents } from '../erasure/older-events.ts'
import { readModelsOnDisk } from './read-models-on-disk.ts'

const person = defineAggregate({
  type: 'person',
  emptyState: {},
  subject: (_event, id) => id,
  personal: {},
  forgotten: state => state,
  handle: (_state, { type, data }) => ({ type, data }),
  apply: state => state,
})
const [first, second] = [idIn(1, 2), idIn(2, 2)]
const minute = 60_000
const byDefault = { includesInline: undefined }
const createLines = 'create table if not exists lines (event text primary key, id text, value)'

/** The query `lines` numbers its events, so its rows depend on their order. */
async function startScene(world, { fields, limits, options, ports, ...own } = {}) {
  const scene = { isBroken: own.isBroken === true, opened: 0, onOpen() {} }
  const fail = id => {
    if (scene.isBroken && [first, 'ann'].includes(id)) throw new Error('a passing fault')
  }
  const lines = defineQuery({
    name: 'lines',
    handlesRemoved: true,
    init(db) {
      db.exec(createLines)
      scene.db = db
      scene.onOpen(++scene.opened)
    },
    handle(id, events, { db }) {
      fail(id)
      for (const event of events.filter(({ type }) => !type.startsWith('glyn.'))) {
        const value = db.prepare('select count(*) from lines').pluck().get()
        db.prepare('insert into lines values (?, ?, ?)').run(event.id, id, value)
      }
    },
    answer: { ids: db => db.prepare('select id from lines order by rowid').pluck().all() },
    ...fields,
  })
  const asFunction = { lines: id => fail(id) }
  const queries = [own.isFunction ? asFunction.lines : lines]
  if (own.hasAnn)
    await writeOlderEvents(
      world,
      { aggregates: [person], partitions: 2 },
      old => old.execute('person', 'ann', { type: 'Named', data: {} }),
      ports,
    )
  const node = await world.start(
    'a',
    {
      aggregates: [counter, person],
      queries,
      partitions: 2,
      ...options,
    },
    { dueRebuilds: { includesInline: true, ...limits } },
    ports,
  )
  const status = async () => (await node.queries.list())[0]
  const ids = () => node.query('lines', 'ids', {}, { after: 'now' })
  return Object.assign(scene, {
    node,
    status,
    ids,
    async overtake() {
      scene.isBroken = true
      for (const id of [first, second]) await node.execute('counter', id, add(1))
      await world.advance(6000)
      scene.isBroken = false
    },
    async makeLate() {
      await scene.overtake()
      await world.until(async () => (await status()).lag === 0, 'the event is handled')
    },
    /** Resolves when the node's rebuild has begun, and keeps it from finishing until `isBroken` is reset. */
    async stallRebuild() {
      scene.onOpen = () => {
        scene.isBroken = world.logs.some(line => line.includes('rebuilding because of'))
      }
      await world.until(() => scene.isBroken, 'the rebuild has begun')
      scene.onOpen = () => {}
    },
    async reports() {
      const { problems, notes, noteDetails } = await node.status()
      const marked = notes.map(
        (note, at) => `${noteDetails[at].needsAction ? 'action' : 'harmless'}: ${note}`,
      )
      return [...problems, ...marked].filter(text => text.includes('query lines'))
    },
  })
}

const test = (name, setup, run) =>
  t.test(name, t => onVirtualTime(t, async world => run(t, world, await startScene(world, setup))))

const rebuilds = world => world.logs.filter(line => line.includes('rebuilding because of')).length

test('the node repairs the rows after a late entry', {}, async (t, world, scene) => {
  await scene.makeLate()
  t.same(await scene.ids(), [second, first])
  t.match(await scene.reports(), [/^harmless: .*1 entry out of order.*rebuild it automatically/])
  t.match(await scene.status(), { lateEntriesCheck: 'pending', dueRebuild: { reasons: ['late-entries'] } })
  await world.advance(20_000)
  t.same([await scene.ids(), await scene.reports()], [[first, second], []])
  t.equal((await scene.status()).dueRebuild, undefined)
})

t.test('it also repairs a query whose history is on other nodes', t =>
  onVirtualTime(
    t,
    async world => {
      await world.start('full', { aggregates: [counter, person], partitions: 2 })
      const scene = await startScene(world, { options: { role: 'query' } })
      await scene.makeLate()
      await world.advance(20_000)
      t.same([await scene.ids(), await scene.reports()], [[first, second], []])
    },
    { engine: 'raft' },
  ),
)

t.test('a long build uses up the savings, and the query then rests, also across a restart', t =>
  onVirtualTime(t, async world => {
    const ports = readModelsOnDisk(t)
    const scene = await startScene(world, { ports })
    await scene.makeLate()
    await scene.stallRebuild()
    await world.advance(5 * minute)
    scene.isBroken = false
    await world.until(async () => (await scene.status()).building === null, 'the rebuild has ended')
    await world.advance(1000)
    await world.stop('a')
    const restarted = await startScene(world, { ports })
    await world.advance(minute)
    t.match(await restarted.reports(), [/^harmless: .*automatically, after 20/])
    t.equal(rebuilds(world), 1)
    world.turnCalendar(3 * 60 * minute)
    await world.advance(minute)
    t.same([await restarted.ids(), await restarted.reports()], [[first, second], []])
  }),
)

test(
  'a late entry in a build does not cancel it, and another build follows',
  { limits: { restMsMax: minute } },
  async (t, world, scene) => {
    await scene.makeLate()
    await scene.stallRebuild()
    await world.advance(6000)
    scene.isBroken = false
    await world.until(async () => (await scene.status()).building === null, 'the rebuild has ended')
    t.match(world.logs.join('\n'), /the read model was rebuilt/)
    t.same(await scene.ids(), [second, first])
    await world.advance(2 * minute)
    t.same([await scene.ids(), rebuilds(world)], [[first, second], 2])
  },
)

test('a failure starts the due rebuild at once, but only one', {}, async (t, world, scene) => {
  await scene.makeLate()
  scene.isBroken = true
  await scene.node.execute('counter', first, add(1))
  await world.advance(1500)
  t.equal(rebuilds(world), 1)
  await world.advance(minute)
  t.equal(rebuilds(world), 1)
  scene.isBroken = false
  await world.advance(30_000)
  t.same([await scene.ids(), await scene.reports()], [[first, second, first], []])
})

test(
  'a verification that finds stale rows does not keep the node from rebuilding',
  {},
  async (t, world, scene) => {
    await scene.makeLate()
    t.match(await scene.node.queries.verify('lines'), { isStale: true })
    await world.advance(20_000)
    t.same([await scene.ids(), await scene.reports()], [[first, second], []])
  },
)

t.test('the late entries that release 0.12.0 has counted start no rebuild', t =>
  onVirtualTime(t, async world => {
    const ports = readModelsOnDisk(t)
    const scene = await startScene(world, { ports })
    await scene.makeLate()
    scene.db.exec('alter table glyn_query drop column due')
    await world.stop('a')
    const restarted = await startScene(world, { ports })
    await world.advance(minute)
    t.match(await restarted.reports(), [/^action: .*run `glyn-node queries verify lines`/])
    t.equal(rebuilds(world), 0)
  }),
)

t.test("with rebuildOn: 'version', only the code that has built the rows rebuilds them", t =>
  onVirtualTime(t, async world => {
    const ports = readModelsOnDisk(t)
    const scene = await startScene(world, { ports, fields: { rebuildOn: 'version' } })
    await scene.makeLate()
    await world.advance(20_000)
    t.same(await scene.ids(), [first, second])
    await world.stop('a')
    const changed = await startScene(world, { ports, fields: { rebuildOn: 'version', init() {} } })
    await changed.makeLate()
    await world.advance(5 * minute)
    t.match(await changed.reports(), [/^action: .*its code may have changed under rebuildOn/])
    t.same(await changed.ids(), [first, second, second, first])
  }),
)

test(
  'a query in code whose init only runs SQL is repaired, and loses a deleted aggregate',
  { limits: byDefault, fields: { init: db => db.exec(createLines), handlesRemoved: false } },
  async (t, world, scene) => {
    await scene.makeLate()
    await world.advance(20_000)
    t.same([await scene.ids(), await scene.reports()], [[first, second], []])
    await scene.node.deleteAggregate('counter', first)
    await world.advance(5 * minute)
    t.same([await scene.ids(), await scene.reports()], [[second], []])
  },
)

let select: { all(): unknown } | undefined
function keptIds(db) {
  select ??= db.prepare('select id from lines order by rowid').pluck()
  return select.all()
}

test(
  'an answer that keeps its statement still works after a late entry',
  { limits: byDefault, fields: { init: db => db.exec(createLines), answer: { ids: keptIds } } },
  async (t, world, scene) => {
    await scene.ids()
    await scene.makeLate()
    await world.advance(5 * minute)
    t.same((await scene.ids()).toSorted(), [first, second].toSorted())
  },
)

t.test('a statement that init has kept counts no event twice in a rebuild', t =>
  onVirtualTime(t, async world => {
    let insert: { run(id: string): unknown }
    let isStalled = false
    const fields = {
      init(db) {
        insert = db.exec('create table if not exists lines (id)').prepare('insert into lines values (?)')
      },
      handle(id, events) {
        if (isStalled && id === first) throw new Error('a passing fault')
        for (const _ of events) insert.run(id)
      },
    }
    const { node, ids, status } = await startScene(world, { fields })
    await node.execute('counter', first, add(1))
    await ids()
    isStalled = true
    await node.queries.rebuild('lines')
    await node.execute('counter', second, add(1))
    await world.advance(3000)
    isStalled = false
    await world.advance(minute)
    t.same((await ids()).toSorted(), [first, second].toSorted())
    t.match(await status(), { state: 'running', building: null })
  }),
)

for (const [name, setup, reason] of [
  [
    'a query in code whose init keeps its database',
    { limits: byDefault },
    /may keep the database in a variable/,
  ],
  ['a query that takes messages', { fields: { onMessage() {} } }, /rows of its onMessage/],
])
  test(`${name} is left to an operator`, setup, async (t, world, scene) => {
    await scene.makeLate()
    await world.advance(20_000)
    t.match(await scene.reports(), [/^action: .*does not rebuild it.*Run `glyn-node queries verify lines`/])
    t.match(await scene.status(), { lateEntriesCheck: 'manual', dueRebuild: { obstacle: reason } })
    t.same([await scene.ids(), rebuilds(world)], [[second, first], 0])
  })

for (const [kind, lose] of Object.entries({
  erased: node => node.forget('ann'),
  deleted: node => node.deleteAggregate('person', 'ann'),
})) {
  test(
    `the rows of ${kind} events stay, and accepting them ends the note`,
    { hasAnn: true },
    async (t, world, scene) => {
      await scene.ids()
      await lose(scene.node)
      await scene.makeLate()
      await world.advance(10 * minute)
      t.match(await scene.reports(), [new RegExp(`^action: .*only copy of events that were ${kind}`)])
      t.equal(rebuilds(world), 1)
      t.match(await scene.node.queries.verify('lines', { accept: true }), {
        result: 'skipped',
        acceptedAt: String,
      })
      t.same([await scene.reports(), await scene.ids()], [[], ['ann', second, first]])
    },
  )

  test(
    `events that were ${kind} before the last build are no obstacle`,
    { hasAnn: true },
    async (t, world, scene) => {
      await scene.ids()
      await lose(scene.node)
      await scene.node.queries.rebuild('lines')
      await world.advance(5000)
      await scene.makeLate()
      await world.advance(20_000)
      t.same([await scene.ids(), await scene.reports()], [[first, second], []])
    },
  )
}

for (const [what, fields] of Object.entries({
  'does not declare glyn.Removed': { handlesRemoved: false },
  'filters glyn.Removed out': { filter: { eventTypes: ['Added'] } },
}))
  test(
    `a query that ${what} loses a deleted aggregate by one rebuild`,
    { fields },
    async (t, world, scene) => {
      for (const id of [first, second]) await scene.node.execute('counter', id, add(1))
      t.same(await scene.ids(), [first, second])
      await scene.node.deleteAggregate('counter', first)
      await world.advance(5 * minute)
      t.same(
        [await scene.ids(), rebuilds(world), (await scene.status()).dueRebuild],
        [[second], 1, undefined],
      )
    },
  )

test('so does a first build that had handled the aggregate', {}, async (t, world, before) => {
  for (const id of [second, first]) await before.node.execute('counter', id, add(1))
  await world.stop('a')
  const scene = await startScene(world, { fields: { handlesRemoved: false }, isBroken: true })
  await world.advance(10_000)
  t.match(await scene.node.deleteAggregate('counter', second), { isDeleted: true })
  await world.advance(10_000)
  t.ok((await scene.status()).incomplete)
  scene.isBroken = false
  await world.advance(5 * minute)
  t.same([await scene.ids(), rebuilds(world)], [[first], 1])
  t.ok(world.logs.some(line => /rebuilding because of.*deletion/.test(line)))
})

test(
  'the deletion of a type that a query does not read causes no rebuild',
  { fields: { handlesRemoved: false, filter: { aggregateTypes: ['person'] } } },
  async (t, world, scene) => {
    await scene.node.execute('counter', first, add(1))
    await scene.node.deleteAggregate('counter', first)
    await world.advance(minute)
    t.equal(rebuilds(world), 0)
  },
)

for (const [title, isRequested] of [
  ["the node's own rebuild loses no erased rows, also after a restart", false],
  ['a rebuild that an operator has taken over has no condition, also after a restart', true],
])
  t.test(title, t =>
    onVirtualTime(t, async world => {
      const ports = readModelsOnDisk(t)
      const scene = await startScene(world, { ports, hasAnn: true })
      await scene.ids()
      await scene.makeLate()
      await scene.stallRebuild()
      await scene.node.forget('ann')
      if (isRequested) await scene.node.queries.rebuild('lines')
      await world.stop('a')
      const restarted = await startScene(world, { ports })
      await world.advance(5000)
      // The comparison copies a file in real time.
      await world.until(async () => (await restarted.status()).building === null, 'the rebuild has ended', {
        withinMs: 60 * minute,
      })
      t.same(await restarted.ids(), isRequested ? [first, second] : ['ann', second, first])
    }),
  )

test(
  'a rebuild that parks more than the present rows is discarded',
  { fields: { onError: 'park', attempts: 1 } },
  async (t, world, scene) => {
    await scene.overtake()
    await scene.node.queries.retryParked('lines', { all: true })
    await scene.stallRebuild()
    await world.advance(5000)
    t.match(await scene.status(), { building: null, dueRebuild: { obstacle: /parks events/ } })
    t.same(await scene.ids(), [second, first])
  },
)

test('accepted rows are not rebuilt after further late entries', {}, async (t, world, scene) => {
  await scene.makeLate()
  await scene.node.queries.verify('lines', { accept: true })
  t.same([await scene.reports(), (await scene.status()).dueRebuild], [[], undefined])
  await scene.makeLate()
  await world.advance(20_000)
  t.match(await scene.reports(), [/^action: .*an operator has accepted its rows/])
  t.same(await scene.ids(), [second, first, second, first])
})

test(
  'the note of a function query advises only what ends it',
  { isFunction: true },
  async (t, world, scene) => {
    await scene.makeLate()
    t.match(await scene.reports(), [/^action: [^`]*`glyn-node queries verify lines --accept`[^`]*$/])
    await t.rejects(scene.node.queries.verify('lines', { accept: 'yes' }), { code: 'INVALID_ARGUMENT' })
    await t.rejects(scene.node.queries.verify('lines', { accept: true, signal: AbortSignal.abort() }))
    await world.advance(1000)
    t.equal((await scene.reports()).length, 1, 'an aborted call accepts nothing')
    await scene.node.queries.verify('lines', { accept: true })
    t.same(await scene.reports(), [])
  },
)

test('a node that has stopped starts no rebuild', {}, async (t, world, scene) => {
  await scene.makeLate()
  // `world.stop` would also discard the node's timers.
  await scene.node.close()
  await world.advance(20_000)
  t.notMatch(world.logs.join('\n'), /rebuilding because of|cannot start/)
})
