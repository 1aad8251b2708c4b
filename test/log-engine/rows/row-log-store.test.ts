// The LogStore on a Store: the conformance suite, the cost in calls and bytes, and stores that misbehave.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { createRowLogStore } from '../../../src/log-engine/rows/row-log-store.ts'
import { decodeRecord } from '../../../src/store/record-codec.ts'
import { removedEntry } from '../../../src/store/removed-entry.ts'
import {
  checkLogStore,
  clusterId,
  first,
  logOf,
  reportOf,
  settings,
  takeOver,
} from '../log-store-conformance.ts'
import { createWatchedStore } from './watched-store.ts'

t.test('it conforms', t =>
  checkLogStore(
    t,
    () => {
      const { connect } = createWatchedStore()
      return () => createRowLogStore(connect())
    },
    { knowsServer: false },
  ),
)

async function formed() {
  const watched = createWatchedStore()
  const log = createRowLogStore(watched.connect())
  await log.form(settings, first)
  return { ...watched, log, leader: await takeOver(log, 1) }
}

const commands = (count: number, data?: string) => chain =>
  Array.from({ length: count }, (_, at) => chain.command(`acc-${at}`, { data }))
const fence = { partition: 1, term: 2, leader: 'a' }

t.test('a commit of several partitions is one write and no read, also after a note', async t => {
  const { log, leader, cost } = await formed()
  const other = await takeOver(log, 2)
  const commit = () => log.commit('a', [leader.next(), other.next()])
  await commit()
  await log.saveNote(fence, 'note')
  t.hasStrict(await cost(commit), { reads: 0, writes: 1 })
  t.equal((await logOf(log, 1)).length, 3)
})

t.test('other programs can read a command as JSON', async t => {
  const { log, leader, all } = await formed()
  await log.commit('a', [leader.next()])
  const [row] = await all('log/0001/000000000000002')
  t.match(JSON.parse(row.value), {
    command: { aggregate: { id: 'acc-1' }, events: [{ data: '{"amount":100}' }] },
  })
})

t.test('a write that arrives again, however late, changes nothing', async t => {
  const { log, leader, changedByRepeats } = await formed()
  for (const round of ['one', 'two']) {
    await log.commit('a', [leader.next()])
    await log.commit('a', [leader.next(() => {})])
    await log.saveNote(fence, round)
    await log.heartbeat(clusterId, 'a', reportOf(round))
  }
  const [, entry] = leader.chain.entries
  await log.removeEntries(1, [removedEntry(entry, decodeRecord(entry.payload))])
  await log.assign({ clusterId, partition: 1, term: 2, leader: 'b' })
  await log.halt(clusterId, 'reason')
  t.strictSame(await changedByRepeats(), [])
})

t.test('a read of large entries stays near its byte limit, and a removal deletes their content', async t => {
  const { log, leader, cost, all } = await formed()
  const append = leader.next(chain => [commands(3)(chain), commands(40, `"${'x'.repeat(100_000)}"`)(chain)])
  await log.commit('a', [append])
  const read = await cost(() => log.read([{ partition: 1, after: 1, through: 44 }], 250_000))
  t.ok(read.largestRead < 110_000 && read.reads === 4, JSON.stringify(read))
  const removed = append.entries.map(entry => removedEntry(entry, decodeRecord(entry.payload)))
  t.ok((await cost(() => log.removeEntries(1, removed))).reads <= 4, 'neighbours share a read')
  t.strictSame(await all('large/'), [])
})

t.test('a reader of medium entries fetches few more rows than it returns', async t => {
  const { log, leader, cost } = await formed()
  await log.commit('a', [leader.next(commands(300, `"${'x'.repeat(4000)}"`))])
  const read = (after: number) => log.read([{ partition: 1, after, through: 301 }], 40_000)
  await read(1)
  t.hasStrict(await cost(() => read(11)), { reads: 1, rows: 11 })
})

t.test('a large entry that is removed during a read arrives as removed', async t => {
  const { log, leader, store, connect } = await formed()
  const append = leader.next(commands(1, `"${'x'.repeat(100_000)}"`))
  await log.commit('a', [append])
  const removed = append.entries.map(entry => removedEntry(entry, decodeRecord(entry.payload)))
  async function read(range) {
    if (range.from.startsWith('large/')) await log.removeEntries(1, removed)
    return store.read(range)
  }
  t.match(await logOf(createRowLogStore(connect({ read })), 1), [{ index: 1 }, { kind: 'removed' }])
})

t.test('a store that breaks its contract, or a damaged row, gets an error that says so', async t => {
  const { store, connect } = await formed()
  const beat = replaced => createRowLogStore(connect(replaced)).heartbeat(clusterId, 'a', reportOf('a'))
  const mapped = change => ({ read: async range => change(await store.read(range)) })
  const values = change => mapped(rows => rows.map(({ key, value }) => ({ key, value: change(value) })))
  const failing = (error: Error) => ({ write: () => Promise.reject(error) })
  for (const [replaced, code, message] of [
    [mapped(rows => rows.toReversed()), 'EVENT_STORE_ERROR', /in byte order.*checkStore/],
    [values(JSON.parse), 'EVENT_STORE_ERROR', /as strings.*checkStore/],
    [values(text => text.slice(0, 20)), 'STORE_CORRUPT', /a row is not JSON/],
    [values(text => text.replace('"format":1', '"format":2')), 'STORE_FORMAT', /it has format 2/],
    [mapped(rows => rows.slice(0, -1)), 'STORE_CORRUPT', /state\/head\/0002 is missing/],
    [{ async write() {} }, 'UNAVAILABLE', /must return true or false/],
    [{ write: async () => false }, 'UNAVAILABLE', /refused a write 50 times/],
    [failing(new Error('connection reset')), 'UNAVAILABLE', /^store memory: connection reset$/],
    [failing(new GlynError('TIMEOUT', 'too slow')), 'UNAVAILABLE', /too slow/],
    [failing(new GlynError('STORE_FULL', 'no space')), 'STORE_FULL', /no space/],
  ] as const)
    await t.rejects(beat(replaced), { code, message }, `${message}`)
})

t.test('closing rejects a pending call', async t => {
  const log = createRowLogStore(createWatchedStore().connect({ read: () => new Promise(() => {}) }))
  await Promise.all([t.rejects(log.confirm(), { code: 'UNAVAILABLE', message: /it is closed/ }), log.close()])
})
