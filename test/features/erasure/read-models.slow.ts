// Read models lose a forgotten person without any erasure code, and `forget` waits for that.
import { existsSync, linkSync, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { createMemoryKeyStore } from '../../../src/store/memory/memory-key-store.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { filesWith } from './customers.ts'
import { book, hotelWith, olderHotel, queryOf, rowsOf } from './hotel.ts'
import { early } from './older-events.ts'

const [minute, hour] = [60_000, 3600_000]
const test = (name, run) => t.test(name, t => onVirtualTime(t, world => run(t, world)))
const start = (world, queries, { name = 'a', aggregate = hotelWith(), tuning = {}, path = '' } = {}) =>
  world.start(
    name,
    { aggregates: [aggregate], queries: queries.map(({ definition }) => definition), partitions: 1 },
    tuning,
    ports =>
      path ? { openDirectory: async request => ({ ...(await ports.openDirectory(request)), path }) } : {},
  )

async function startFilled(world, queries, options?) {
  const node = await start(world, queries, options)
  await book(node, 'g1', 'Zebulon', 100)
  await book(node, 'g2', 'Ada', 200)
  await world.advance(3000)
  return node
}

/** Files are overwritten in real time. */
async function forgetOnDisk(world, node, subject: string) {
  await node.forget(subject)
  await world.until(async () => (await node.forgetStatus(subject)).complete, 'it is complete', {
    withinMs: hour,
  })
}

test('only the query that has read her fields is rebuilt, and the amounts stay', async (t, world) => {
  const [names, totals] = [queryOf('names', 'name'), queryOf('totals', 'cents')]
  const node = await startFilled(world, [names, totals])
  t.match(await node.forget('g1'), { complete: true, readModels: [] })
  t.same(await rowsOf(node, 'names'), ['Former guest', 'Ada'])
  t.same(await rowsOf(node, 'totals'), [100, 200])
  await world.advance(minute)
  t.same([names.counts.builds, totals.counts.builds], [2, 1])
})

test('a query that has read only other guests is not rebuilt for her', async (t, world) => {
  const ada = queryOf('ada', 'cents', { before: ({ data }) => data.guest === 'g2' && data.name })
  const node = await startFilled(world, [ada])
  t.match(await node.forget('g1'), { complete: true })
  await world.advance(minute)
  t.equal(ada.counts.builds, 1)
})

/** Its rebuilds fail at a stand-in while `isBroken` is set. */
function fragile(fields = {}) {
  const state = { isBroken: true }
  const before = event => {
    if (state.isBroken && event.isErased) throw new Error('no stand-ins, please')
  }
  return Object.assign(state, queryOf('names', 'name', { before, ...fields }))
}

test('an erasure during a build does not cancel it, and the next build follows', async (t, world) => {
  const names = fragile()
  const node = await start(world, [names])
  await book(node, 'g2', 'Ada')
  await world.advance(3000)
  await book(node, 'g1', 'Zebulon')
  await world.advance(3000)
  t.match(await node.forget('g1'), {
    complete: false,
    readModels: [{ node: 'a', query: 'names', state: 'blocked', text: /rebuild is stalled: .*no stand-ins/ }],
  })
  t.same(await rowsOf(node, 'names'), ['Zebulon', 'Ada'], 'the old version answers')
  t.match((await node.status()).problems, [
    /new version is stalled/,
    /query names still holds erased personal data/,
  ])
  await node.forget('g2', { until: 'due' })
  names.isBroken = false
  t.match(await node.forget('g1', { timeoutMs: minute }), { complete: true }, 'g2 does not delay g1')
  t.same([await rowsOf(node, 'names'), names.counts.builds], [['Former guest', 'Ada'], 2])

  t.match(await node.forget('g2'), { complete: true })
  t.same(await rowsOf(node, 'names'), ['Former guest', 'Former guest'])
})

test('a build that parks a stand-in is discarded, and the report has the error', async (t, world) => {
  const node = await startFilled(world, [fragile({ onError: 'park', attempts: 1 })])
  t.match(await node.forget('g1'), {
    complete: false,
    readModels: [{ state: 'blocked', text: /no stand-ins/ }],
  })
  t.same(await rowsOf(node, 'names'), ['Zebulon', 'Ada'])
})

test('a parked event counts as read, and keeps its amount', async (t, world) => {
  const state = { isBroken: true }
  const before = ({ data }) => {
    if (state.isBroken && data.guest === 'g1') throw new Error('not now')
  }
  const totals = queryOf('totals', 'cents', { before, onError: 'park', attempts: 1, afterParked: 'handle' })
  const path = directoryOf(t)
  const node = await startFilled(world, [totals], { path })
  t.not(filesWith(path, 'Zebulon').length, 0)
  await forgetOnDisk(world, node, 'g1')
  t.same(filesWith(path, 'Zebulon'), [])
  state.isBroken = false
  await node.queries.retryParked('totals', { all: true })
  t.same(await rowsOf(node, 'totals'), [100, 200])
})

test('the old file is overwritten and deleted, and so is a damaged one', async (t, world) => {
  const path = directoryOf(t)
  const node = await startFilled(world, [queryOf('names', 'name')], { path })
  const file = join(path, 'queries', 'names.db')
  writeFileSync(`${file}.damaged`, 'Zebulon')
  const old = openSync(file, 'r')
  await forgetOnDisk(world, node, 'g1')
  t.same([...new Set(readFileSync(old))], [0])
  t.same(filesWith(path, 'Zebulon'), [])
  t.same(
    readdirSync(join(path, 'queries')).filter(name => /erased|damaged|next/.test(name)),
    [],
  )
})

test('a restart finishes the overwriting, but spares a copy that the operator has linked', async (t, world) => {
  const path = directoryOf(t)
  await startFilled(world, [queryOf('names', 'name')], { path })
  await world.stop('a')
  const [left, copy] = [join(path, 'queries', 'names.db.1.erased'), join(path, 'copy')]
  writeFileSync(left, 'kept')
  linkSync(left, copy)
  await start(world, [queryOf('names', 'name')], { path })
  await world.until(() => !existsSync(left), 'it is gone', {
    withinMs: hour,
  })
  t.equal(readFileSync(copy, 'utf8'), 'kept')
})

test('a member that was down rebuilds after its return, without another call', async (t, world) => {
  const path = directoryOf(t)
  const a = await start(world, [queryOf('names', 'name')])
  await start(world, [queryOf('names', 'name')], { name: 'b' })
  await start(world, [queryOf('names', 'name')], { name: 'c', path })
  await world.untilVoters(a, 3)
  await book(a, 'g1', 'Zebulon')
  await world.advance(3000)
  await world.stop('c')
  t.match(await a.forget('g1'), { complete: false, readModels: [] })
  const c = await start(world, [queryOf('names', 'name')], { name: 'c', path })
  await world.advance(minute)
  t.same(await rowsOf(c, 'names'), ['Former guest'])
})

test('a paused query and the file of a removed one keep forget unfinished', async (t, world) => {
  const path = directoryOf(t)
  const [names, totals, gone] = [
    queryOf('names', 'name'),
    queryOf('totals', 'cents'),
    queryOf('gone', 'name'),
  ]
  await startFilled(world, [names, totals, gone], { path })
  await world.stop('a')
  const node = await start(world, [names], { path })
  await node.queries.pause('names')
  t.match((await node.forget('g1')).readModels, [
    { query: 'names', state: 'blocked', text: /queries resume names/ },
    { query: 'gone', state: 'blocked', text: /gone\.db.*delete the file/ },
  ])
})

test('a query with onMessage cannot read a personal field, even if it catches the error', async (t, world) => {
  const onMessage = () => {}
  const before = ({ data }) => {
    try {
      return data.name
    } catch {}
  }
  const queries = [
    queryOf('names', 'cents', { onMessage, before }),
    queryOf('totals', 'cents', { onMessage }),
  ]
  const node = await startFilled(world, queries)
  t.match(await node.queries.list(), [
    { state: 'retrying', reason: /personal field name of Booked, but it has an onMessage.*separate query/ },
    { state: 'running' },
  ])
  t.match(await node.forget('g1'), { complete: true })
})

test('accepted rows wait for an operator, and a verification shows no sample of hers', async (t, world) => {
  const node = await startFilled(world, [queryOf('names', 'name')])
  await node.queries.verify('names', { accept: true })
  t.match(await node.forget('g1'), {
    complete: false,
    readModels: [{ state: 'blocked', text: /operator has accepted its rows.*queries rebuild names/ }],
  })
  t.match(await node.forget('g1', { until: 'due' }), { complete: true, readModels: [{ state: 'blocked' }] })
  const verification = await node.queries.verify('names')
  t.match(verification, { result: 'cannot-compare', obstacles: [{ kind: 'erased' }] })
  t.notMatch(JSON.stringify(verification), /Zebulon/)
  await node.queries.rebuild('names')
  t.match(await node.forget('g1'), { complete: true })
})

const forgotten = state => state

test('older events are refused without `forgotten`, also with force', async (t, world) => {
  await book(await startFilled(world, [], { tuning: early, aggregate: olderHotel }), 'g1', 'Zebulon')
  await world.stop('a')
  const node = await start(world, [])
  await t.rejects(node.forget('g1', { force: true }), {
    code: 'INVALID_ARGUMENT',
    message: /2 older events.*hotel\/h.*add `forgotten/,
  })
  t.match(await node.forgetStatus('g1'), { members: [{ state: 'remembers' }] })
})

test('no rebuild takes the amounts of older events away by itself', async (t, world) => {
  const path = directoryOf(t)
  const totals = queryOf('totals', 'cents')
  const notified = queryOf('notified', 'name', { filter: { eventTypes: ['Booked', 'glyn.Forgotten'] } })
  await startFilled(world, [totals, notified], { tuning: early, aggregate: olderHotel, path })
  await world.stop('a')
  const node = await start(world, [totals, notified], {
    aggregate: hotelWith({ forgotten }),
    path,
  })
  notified.counts.builds = 0
  const { readModels, notReached } = await node.forget('g1', { timeoutMs: minute })
  t.match(readModels, [{ query: 'totals', state: 'blocked', text: /only copy of events that were erased/ }])
  t.match(notReached.map(({ text }) => text).join('\n'), /read models of notified: .*must delete/m)
  t.same([await rowsOf(node, 'totals'), notified.counts.builds], [[100, 200], 0])
})

test('a read model that release 0.12.0 has advanced holds all its keys, from the next erasure on', async (t, world) => {
  const path = directoryOf(t)
  const names = queryOf('names', 'name')
  await startFilled(world, [names], { tuning: early, path })
  await world.stop('a')
  const db = new Sqlite(join(path, 'queries', 'names.db'))
  db.exec(`update glyn_inputs set positions = positions + 1, events = events, erased = erased, messages = messages;
    update glyn_inputs set positions = positions - 1`)
  t.same(
    db.prepare('select * from glyn_keys').all(),
    [],
    'the verification of that release finds no unknown rows',
  )
  db.close()
  const node = await start(world, [names], { path })
  names.counts.builds = 0
  await world.advance(minute)
  t.equal(names.counts.builds, 0)
  await forgetOnDisk(world, node, 'g1')
  t.same(await rowsOf(node, 'names'), ['Former guest', 'Ada'])
})

test('rows whose key was declared lost are never rebuilt automatically', async (t, world) => {
  const path = directoryOf(t)
  const names = queryOf('names', 'name')
  await startFilled(world, [names], { path })
  await world.stop('a')
  const keys = createMemoryKeyStore()
  const node = await world.start(
    'a',
    { aggregates: [hotelWith()], queries: [names.definition] },
    {},
    ports => ({
      openDirectory: async request => ({ ...(await ports.openDirectory(request)), path, keys }),
    }),
  )
  t.match(await node.forgetLostKeys(), { keys: 2 })
  await book(node, 'g3', 'Grace')
  await world.advance(minute)
  t.match(await node.forget('g3'), { readModels: [{ state: 'blocked', text: /whose keys were lost/ }] })
  t.same(await rowsOf(node, 'names'), ['Zebulon', 'Ada', 'Grace'])
})
