// The start of a node: how it checks and fills its cache, and what it does if the database differs from it.
import t from 'tap'
import { rememberRemoval } from '../../src/cluster/node-settings.ts'
import { CacheMismatch, resolveMismatch } from '../../src/log-engine/cache-mismatch.ts'
import { decodeRecord } from '../../src/store/record-codec.ts'
import { removedEntry, withinRun } from '../../src/store/removed-entry.ts'
import { batchOf } from '../store/entries.ts'
import { memoryScene, nodeOf } from './memory-scene.ts'
import { outage, refusal } from './scripted-context.ts'

const deposit = chain => chain.command('ann')
const removed = entry => removedEntry(entry, decodeRecord(entry.payload))

/** The cache has the three entries of partition 1. */
async function withCache() {
  const scene = memoryScene()
  await scene.open()
  scene.extend(2, deposit)
  await scene.open()
  scene.calls.length = 0
  return {
    ...scene,
    row: scene.tables.partitions[1],
    submit: command =>
      scene.extend(1, chain => chain.command('cluster', { data: JSON.stringify(command) }), 0),
    written: () =>
      scene
        .argsOf('write')
        .flatMap(([batch]) => batch.partitions.filter(one => one.partition === 1))
        .map(one => one.entries.length),
  }
}

t.test('of two nodes that start at once, only the one that forms the cluster says so', async t => {
  const { open, progress } = memoryScene()
  await Promise.all([open(), open({ store: memoryScene().store, createClusterId: () => 'd' })])
  t.same(progress, ['forming cluster c with 1 partition'])
})

t.test('neither a query node nor a used directory forms a cluster', async t => {
  const { open, clock, tables } = memoryScene()
  await t.rejects(open({ store: (await withCache()).store }), { message: /it has no cluster, but/ })
  await Promise.all([
    t.rejects(open({ role: 'query' }), { message: /Start a full node first/ }),
    clock.advance(60_000),
  ])
  t.equal(tables.cluster, undefined)
})

t.test('a release that is too old reads no data partition', async t => {
  const { open, submit, extend, written } = await withCache()
  submit({ type: 'raise-level', level: 14 })
  extend(1)
  await t.rejects(open(), { code: 'STORE_FORMAT' })
  t.same(written(), [])
  await open({ understood: 14 })
  t.same(written(), [1])
})

t.test('a node refuses another scope, and a cluster that is adopted during its start', async t => {
  const { open, before, tables } = await withCache()
  await t.rejects(open({ wanted: { topic: 'bank', scope: 'us' } }), { message: /--scope eu/ })
  before.confirm = () => Object.assign(tables.cluster, { settings: { clusterId: 'd' } })
  await t.rejects(open(), { code: 'CLUSTER_MISMATCH', message: /it belongs to cluster d/ })
})

for (const [what, node, wasRemoved, prepare] of [
  ['is a member', nodeOf('a'), false],
  ['is not listed', nodeOf('b'), false],
  ['is listed as removed', nodeOf('a', { state: 'removed' }), true],
  ['is listed with another disk', nodeOf('a', { storageId: '2' }), true],
  ['remembers its removal', nodeOf('b'), true, store => rememberRemoval(store, 'c')],
])
  t.test(`a node that ${what} ${wasRemoved ? 'needs a new' : 'keeps its'} identity`, async t => {
    const { open, submit, store } = await withCache()
    submit({ type: 'put-node', node })
    await store.write(batchOf({ settings: { followedServer: 'old' } }))
    await prepare?.(store)
    t.has(await open(), { wasRemoved, isNewMember: false })
    t.equal(
      store.settings().has('followedServer'),
      node.peerId === 'a',
      'an unlisted node forgets its server',
    )
  })

t.test('an empty directory is a new member only if the cluster has members', async t => {
  const { open, submit } = await withCache()
  t.has(await open({ store: memoryScene().store }), { isNewMember: false })
  submit({ type: 'put-node', node: nodeOf('b') })
  t.has(await open({ store: memoryScene().store }), { isNewMember: true })
})

t.test('a short history is written page by page, and a long one in bulk, 4 MiB at a time', async t => {
  const { open, extend, written, argsOf, store } = await withCache()
  extend(999)
  await open()
  t.same([written(), argsOf('setWriteMode')], [[500, 499], []])
  extend(2, chain => chain.append('noop', new Uint8Array(2 ** 21)))
  extend(998)
  await open()
  t.same(written().slice(2), [2, 998])
  t.same(argsOf('setWriteMode').flat(), ['filling', 'serving'])
  extend(1000)
  await open({ store: { ...store, setWriteMode: undefined } })
  t.same(written().slice(4), [500, 500], 'unless the store has no such mode')
})

t.test('a fill reads one page ahead of its only write, and ends after the last', async t => {
  const { open, extend, hold, clock, argsOf, written, submit } = await withCache()
  submit({ type: 'put-node', node: nodeOf('a') })
  await open()
  extend(501)
  const releaseFirst = hold('write')
  const opening = open()
  await clock.advance(0)
  t.same([written(), argsOf('read').at(-1)[0][0].after], [[500], 503])
  const releaseLast = hold('write')
  releaseFirst()
  t.equal(await Promise.race([opening, clock.advance(0)]), undefined)
  releaseLast()
  await opening
})

t.test('a fill reports its progress once a second', async t => {
  const { open, extend, before, clock, progress } = await withCache()
  extend(2000)
  before.read = () => clock.advance(600)
  await open()
  t.same(
    progress.slice(1).map(text => text.split(': ')[1]),
    ['1,000 of 2,000 entries (50 %)', '2,000 of 2,000 entries (100 %)'],
  )
})

t.test('a node that never catches up starts after ten passes, and a warm one after one', async t => {
  const { open, extend, before, written, calls } = await withCache()
  await open()
  t.same(
    calls.map(({ name }) => name).filter(name => name !== 'write'),
    ['confirm'],
  )
  before.confirm = () => written().length < 12 && extend(1001)
  await open()
  t.equal(written().length, 10)
})

for (const count of [1, 1000])
  t.test(`a cancelled fill of ${count} entries neither reads on nor writes`, async t => {
    const { open, extend, before, cancel, written, argsOf } = await withCache()
    extend(count)
    before.read = ([{ confirmed }]) => confirmed && cancel.abort()
    await t.rejects(open(), { name: 'AbortError' })
    t.same([written(), argsOf('read').at(-1)[0][0].after], [[], 3])
  })

t.test('a fill fails if confirmed entries are missing', async t => {
  const { open, extend, before, row } = await withCache()
  extend(1)
  before.read = () => row.log.splice(3)
  await t.rejects(open(), { code: 'STORE_CORRUPT', message: /entries after 3 are missing/ })
})

for (const [what, added] of Object.entries({ shorter: 0, 'as long': 1, longer: 2 }))
  t.test(`a log that has lost a cached entry halts the cluster if it is ${what}`, async t => {
    const { open, extend, row, tables, written } = await withCache()
    row.log.pop()
    extend(added, chain => chain.command('bob'))
    // A removed entry carries its own hash, so it continues any chain.
    row.log = row.log.map(entry => (entry.index === 4 ? removed(entry) : entry))
    await t.rejects(open(), { code: 'HISTORY_TRUNCATED', message: /the cluster is halted/ })
    t.match(tables.cluster.halt, /lost entry 3 of partition 1/)
    t.same(written(), [])
  })

t.test('a cache may end within a run of entries that were removed since', async t => {
  const { open, extend, row, written } = await withCache()
  extend(1, deposit)
  row.log.splice(2, 2, withinRun(removed(row.log[2])), removed(row.log[3]))
  await open()
  t.same(written(), [1])
})

function damageCache({ store }) {
  const log = store.log(1)
  const entries = (...range) =>
    log.entries(...range).map(one => (one.index === 3 ? { ...one, term: 2 } : one))
  store.log = () => ({ ...log, entries })
}

for (const [what, prepare, message, attempts] of [
  ['the cache is damaged', damageCache, /entry 3 of partition 1 is damaged/, 0],
  ['the database has the entry after all', () => {}, /do not continue entry 3/, 1],
  [
    'the cluster was adopted',
    ({ tables }) => Object.assign(tables.cluster.settings, { clusterId: 'd' }),
    /to cluster d/,
    1,
  ],
  ['the database refuses', ({ fail }) => fail('confirm', refusal), /not be halted: permission/, 1],
  ['an outage lasts a minute', ({ fail }) => fail('confirm', outage), /not be halted: the connection/, 241],
])
  t.test(`a mismatch stops only its own node if ${what}`, async t => {
    const scene = await withCache()
    prepare(scene)
    const error = resolveMismatch(new CacheMismatch(1, scene.row.log[2]), { ...scene.ports, clusterId: 'c' })
    await scene.clock.advance(70_000)
    t.same([scene.argsOf('confirm').length, scene.argsOf('halt')], [attempts, []])
    t.match(await error, { message })
  })
