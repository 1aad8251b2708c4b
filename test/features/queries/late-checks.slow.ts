// What a node does about late entries without an operator, and how an operator ends the notes that remain.
import t from 'tap'
import { createNode, defineAggregate, defineQuery } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { add, idIn } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { readModelsOnDisk } from './read-models-on-disk.ts'

const person = defineAggregate({
  type: 'person',
  emptyState: {},
  subject: (_event, id) => id,
  handle: (_state, { type, data }) => ({ type, data }),
  apply: state => state,
})
const [first, second] = [idIn(1, 2), idIn(2, 2)]
const minute = 60_000
const unordered = { column: () => 0 }

/** The query `lines` numbers its events, so its rows depend on their order, unless `column` gives another value. */
async function startScene(world, { mode = 'rebuild', fields, limits, options, ports, ...own } = {}) {
  const scene = { isBroken: false, opened: 0, onOpen() {} }
  const fail = id => {
    if (scene.isBroken && id === first) throw new Error('a passing fault')
  }
  const lines = defineQuery({
    name: 'lines',
    init(db) {
      db.exec('create table if not exists lines (event text primary key, id text, value)')
      scene.onOpen(++scene.opened)
    },
    handle(id, events, { db }) {
      fail(id)
      for (const event of events.filter(({ type }) => !type.startsWith('glyn.'))) {
        const value = own.column?.() ?? db.prepare('select count(*) from lines').pluck().get()
        db.prepare('insert into lines values (?, ?, ?)').run(event.id, id, value)
      }
    },
    answer: { ids: db => db.prepare('select id from lines order by rowid').pluck().all() },
    ...fields,
  })
  const asFunction = { lines: id => fail(id) }
  const queries = [
    own.isFunction ? asFunction.lines : lines,
    { name: 'other', order: 'partition', handle() {} },
  ]
  const node = await world.start(
    'a',
    {
      aggregates: [counter, person],
      queries,
      partitions: 2,
      ...(mode && { onLateEntries: mode }),
      ...options,
    },
    { lateChecks: { includesInline: true, ...limits } },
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
    async addAnn() {
      await node.execute('person', 'ann', { type: 'Named', data: {} })
      await ids()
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

test(
  'by default, equal rows end the note, at most once in ten minutes',
  { mode: null, ...unordered },
  async (t, world, scene) => {
    await scene.makeLate()
    t.match(await scene.reports(), [/^harmless: .*1 entry out of order.*automatically/])
    await world.advance(15_000)
    t.same(await scene.reports(), [])
    t.match((await scene.status()).verification, { result: 'equal', isAutomatic: true, lateEntries: 1 })
    await scene.makeLate()
    await world.advance(9 * minute)
    t.match([await scene.reports(), scene.opened], [[/^harmless/], 2])
    await world.advance(minute)
    t.same([await scene.reports(), scene.opened], [[], 3])
  },
)

test(
  'by default, stale rows are shown, and neither rebuilt nor verified again',
  { mode: null, limits: { intervalMs: 0 } },
  async (t, world, scene) => {
    await scene.makeLate()
    await world.advance(minute)
    t.match(await scene.reports(), [/has stale rows.*queries rebuild lines/])
    t.same([await scene.ids(), scene.opened], [[second, first], 3])
  },
)

test('with rebuild, stale rows are corrected', {}, async (t, world, scene) => {
  await scene.makeLate()
  t.same(await scene.ids(), [second, first])
  await world.advance(20_000)
  t.same([await scene.ids(), await scene.reports()], [[first, second], []])
})

test("an operator's verification does not keep the node from rebuilding", {}, async (t, world, scene) => {
  await scene.makeLate()
  await scene.node.queries.verify('lines')
  await world.advance(20_000)
  t.same(await scene.ids(), [first, second])
})

t.test("an operator's rebuild of stale rows continues after a restart", t =>
  onVirtualTime(t, async world => {
    // The node starts no check of a query that is passed in code, so only the operator's rebuild can correct the rows.
    const setup = { limits: { includesInline: false }, ports: readModelsOnDisk(t) }
    const scene = await startScene(world, setup)
    await scene.makeLate()
    t.match(await scene.node.queries.verify('lines'), { isStale: true })
    scene.isBroken = true
    await scene.node.queries.rebuild('lines')
    await world.until(async () => (await scene.status()).building?.state === 'retrying', 'the rebuild fails')
    await world.stop('a')
    const restarted = await startScene(world, setup)
    await world.advance(5000)
    t.same(await restarted.ids(), [first, second])
  }),
)

test('a node that has stopped does not poll for a pending check', {}, async (t, world, scene) => {
  await scene.overtake()
  // The node stops before its first poll. A status would cache the counts that this poll reads from the store.
  await world.until(async () => (await scene.node.query('lines', 'ids')).length === 2, 'the event is handled')
  // `world.stop` would also discard the node's timers.
  await scene.node.close()
  await world.advance(2000)
  t.notMatch(world.logs.join('\n'), /cannot be checked/)
})

test('no replay starts while the cause lasts', {}, async (t, world, scene) => {
  await scene.makeLate()
  scene.isBroken = true
  await scene.node.execute('counter', first, add(1))
  await world.advance(minute)
  t.equal(scene.opened, 1)
  scene.isBroken = false
  await world.advance(30_000)
  t.same([await scene.ids(), await scene.reports()], [[first, second, first], []])
})

for (const [name, setup] of Object.entries({
  'the setting report': { mode: 'report' },
  'a query that is passed in code': { limits: { includesInline: false } },
  "rebuildOn: 'version'": { fields: { rebuildOn: 'version' } },
  'a long replay': { limits: { replayMsMax: 0.05 } },
  'a history on other nodes': { options: { role: 'query' } },
}))
  t.test(`the note is left to an operator with ${name}`, t =>
    onVirtualTime(
      t,
      async world => {
        if (setup.options) await world.start('full', { aggregates: [counter, person], partitions: 2 })
        const scene = await startScene(world, setup)
        await scene.makeLate()
        await world.advance(20_000)
        t.match(
          [await scene.reports(), scene.opened],
          [[/^action: .*run `glyn-node queries verify lines`/], 1],
        )
      },
      { engine: 'raft' },
    ),
  )

let calls = 0
for (const [name, setup] of Object.entries({
  'code that is not deterministic': { column: () => ++calls },
  'a query that takes messages': { fields: { onMessage() {} } },
}))
  test(`the node does not rebuild ${name}`, setup, async (t, world, scene) => {
    await scene.makeLate()
    await world.advance(20_000)
    t.match(await scene.status(), { lateEntriesCheck: 'done', verification: { result: 'different' } })
    t.same(await scene.ids(), [second, first])
  })

for (const [kind, lose] of Object.entries({
  erased: node => node.forget('ann'),
  removed: node => node.deleteAggregate('person', 'ann'),
})) {
  test(`the rows of ${kind} events stay, and accepting them ends the note`, {}, async (t, world, scene) => {
    await scene.addAnn()
    await lose(scene.node)
    await scene.makeLate()
    await world.advance(20_000)
    t.match(await scene.reports(), [
      /^action: .*cannot compare[^`]*`glyn-node queries verify lines --accept`[^`]*$/,
    ])
    const { opened } = scene
    t.match(await scene.node.queries.verify('lines', { accept: true }), {
      result: 'skipped',
      acceptedAt: String,
    })
    t.same([await scene.reports(), await scene.ids(), scene.opened], [[], ['ann', second, first], opened])
  })
}

// A deletion, in contrast, waits for the rebuild.
test('a rebuild is discarded if events are erased meanwhile', {}, async (t, world, scene) => {
  await scene.addAnn()
  await scene.makeLate()
  // After the live read model and two replays, the fourth is the rebuild.
  scene.onOpen = count => {
    scene.isBroken = count === 4
  }
  await world.until(() => scene.isBroken, 'the rebuild has begun')
  await scene.node.forget('ann')
  scene.isBroken = false
  await world.advance(30_000)
  t.same([await scene.ids(), (await scene.status()).building], [['ann', second, first], null])
  t.match(await scene.reports(), [/whether a rebuild is safe/])
})

for (const [title, mode, isRequested] of [
  ["the node's own rebuild stays guarded after a restart with another setting", 'verify', false],
  ['a rebuild that an operator has taken over loses its guard, also after a restart', 'rebuild', true],
])
  t.test(title, t =>
    onVirtualTime(t, async world => {
      const ports = readModelsOnDisk(t)
      const scene = await startScene(world, { ports })
      await scene.addAnn()
      await scene.makeLate()
      scene.onOpen = () => {
        scene.isBroken = world.logs.some(line => line.includes('a rebuild replaces its stale rows'))
      }
      await world.until(() => scene.isBroken, 'the rebuild has begun')
      await scene.node.forget('ann')
      if (isRequested) await scene.node.queries.rebuild('lines')
      await world.stop('a')
      const restarted = await startScene(world, { ports, mode })
      await world.advance(5000)
      t.same((await restarted.ids()).slice(-2), isRequested ? [first, second] : [second, first])
      t.equal((await restarted.status()).building, null)
    }),
  )

test('accepted rows are not rebuilt after further late entries', {}, async (t, world, scene) => {
  await scene.makeLate()
  t.match(await scene.node.queries.verify('lines'), { isStale: true })
  await scene.node.queries.verify('lines', { accept: true })
  t.same(await scene.reports(), [])
  await scene.makeLate()
  await world.advance(20_000)
  t.match((await scene.status()).verification, { isAutomatic: true, isStale: true })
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

test(
  "an automatic verification gives way to an operator's, and is repeated",
  { limits: { intervalMs: 0 } },
  async (t, world, scene) => {
    await scene.makeLate()
    await world.until(async () => (await scene.status()).verification?.result === 'running', 'it has begun')
    t.match(await scene.node.queries.verify('other'), { result: 'equal' })
    t.match(await scene.reports(), [/^harmless: .*gave way/])
    await world.advance(20_000)
    t.same([await scene.ids(), await scene.reports()], [[first, second], []])
  },
)

test(
  "an operator's verification stays the only one after an automatic one has given way",
  {},
  async (t, world, scene) => {
    await scene.makeLate()
    await world.until(async () => (await scene.status()).verification?.result === 'running', 'it has begun')
    // The failing event prolongs the operator's replay.
    scene.isBroken = true
    const verified = scene.node.queries.verify('lines')
    await world.until(() => world.logs.some(line => line.includes('gave way')), 'it has given way', {
      everyMs: 10,
    })
    t.match((await scene.status()).verification, { result: 'running', isAutomatic: undefined })
    await t.rejects(scene.node.queries.verify('other'), { code: 'OVERLOADED' })
    await verified
  },
)

test(
  'after three failed verifications, the note needs action',
  { limits: { intervalMs: 0 } },
  async (t, world, scene) => {
    await scene.makeLate()
    scene.isBroken = true
    await world.advance(2 * minute)
    t.match([await scene.reports(), scene.opened], [[/^action: .*a rebuild would stall.*--accept/], 4])
  },
)

test(
  'a check that becomes due again starts without a further event',
  { column: () => ++calls, limits: { intervalMs: 0 } },
  async (t, world, scene) => {
    await scene.makeLate()
    await world.advance(20_000)
    scene.isBroken = true
    t.match(await scene.node.queries.verify('lines'), { result: 'failed' })
    scene.isBroken = false
    await world.advance(minute)
    t.match(await scene.reports(), [/^action: .*not deterministic/])
  },
)

test(
  'a verification that outlasts its estimate is ended for good',
  { limits: { intervalMs: 0, replayMsMax: 100 } },
  async (t, world, scene) => {
    await scene.makeLate()
    await world.advance(minute)
    t.match([await scene.reports(), scene.opened], [[/^action: .*may take only 0.3 s/], 2])
  },
)

t.test('another setting is refused', t =>
  t.rejects(createNode({ topic: 'test', dataDirectory: null, onLateEntries: 'heal' }), {
    code: 'INVALID_ARGUMENT',
    message: /report, verify, rebuild/,
  }),
)
