// What every adapter of LogStore must do. It runs on the memory adapter, on a Store and on PostgreSQL.
import type { Test } from 'tap'
import type { ClusterSettings } from '../../src/cluster/cluster-state.ts'
import type { Append, LogStore, NodeReport } from '../../src/log-engine/log-store.ts'
import type { Entry } from '../../src/raft/entry.ts'
import { decodeRecord } from '../../src/store/record-codec.ts'
import { removedEntry } from '../../src/store/removed-entry.ts'
import { type Chain, createChain } from '../store/entries.ts'

/** Creates an empty database, and returns a function that opens one more store on it. */
export type CreateDatabase = (t: Test) => () => LogStore

export const clusterId = 'cluster-1'
export const settings: ClusterSettings = { clusterId, topic: 't', scope: 's', partitions: 2, replicas: 3 }
export const first = createChain().noop()

export const reportOf = (name: string): NodeReport => ({
  node: { peerId: name, storageId: '1', name, role: 'full', state: 'active', addresses: [] },
  phase: 'running',
  lag: {},
  isCutOff: false,
})

export interface Leader {
  readonly chain: Chain
  /** Returns an append of the entries that `add` puts on the chain. */
  next(add?: (chain: Chain) => unknown): Append
}

/** Makes `leader` take over a partition that has only its first entry, in term 2. */
export async function takeOver(store: LogStore, partition: number, leader = 'a'): Promise<Leader> {
  const row = await store.assign({ clusterId, partition, term: 1, leader })
  if (row === undefined) throw new Error(`partition ${partition} was not assigned`)
  const chain = createChain({ partition, from: [first] })
  chain.term = row.term
  return {
    chain,
    next(add = () => chain.command('acc-1')) {
      const after = chain.entries.at(-1) as Entry
      add(chain)
      return { partition, term: chain.term, after, entries: chain.entries.slice(after.index) }
    },
  }
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const shown = (entries: readonly Entry[] = []) =>
  entries.map(({ index, term, kind, payload, hash }) => [index, term, kind, hex(payload), hex(hash)])

export const logOf = async (store: LogStore, partition: number): Promise<readonly Entry[]> =>
  (await store.read([{ partition, after: 0, through: 1000 }], 2 ** 30)).get(partition) ?? []

export async function checkLogStore(
  t: Test,
  createDatabase: CreateDatabase,
  { knowsServer = true } = {},
): Promise<void> {
  async function formed(t: Test): Promise<LogStore> {
    const store = createDatabase(t)()
    await store.form(settings, first)
    return store
  }
  const committed = async (store: LogStore, leader: string, ...appends: Append[]): Promise<number[]> =>
    [...(await store.commit(leader, appends))].sort()

  await t.test('of several nodes that form a cluster at once, one wins', async t => {
    const open = createDatabase(t)
    const store = open()
    t.equal(await store.cluster(), undefined)
    const rows = await Promise.all(
      [1, 2, 3, 4].map(count =>
        open().form({ ...settings, clusterId: `c${count}`, partitions: count }, first),
      ),
    )
    const winner = await store.cluster()
    t.same(rows, [winner, winner, winner, winner])
    t.equal(winner?.halt, null)
    const view = await store.confirm()
    t.equal(view.clusterId, winner?.settings.clusterId)
    t.same(view.nodes, [])
    t.same(
      view.partitions.map(({ partition, term, leader, end }) => [
        partition,
        term,
        leader,
        end.index,
        hex(end.hash),
      ]),
      Array.from({ length: Number(winner?.settings.partitions) + 1 }, (_, at) => [
        at,
        1,
        null,
        1,
        hex(first.hash),
      ]),
    )
    t.same(shown(await logOf(store, 1)), shown([first]))
  })

  await t.test('a heartbeat raises the counter and replaces the report', async t => {
    const store = await formed(t)
    const lagging = { ...reportOf('a "\\ \u0000 é'), lag: { 1: 7 } }
    await store.heartbeat(clusterId, 'a', reportOf('a'))
    await store.heartbeat(clusterId, 'a', lagging)
    const view = await store.heartbeat(clusterId, 'b', reportOf('b'))
    t.same(
      view.nodes.find(({ id }) => id === 'a'),
      { id: 'a', counter: 2, report: lagging },
    )
    t.match(view, { clusterId, halt: null, partitions: { length: 3 } })
    t.equal((await store.heartbeat('another', 'c', reportOf('c'))).clusterId, clusterId)
    await store.deleteNodes(['a', 'unknown'])
    t.same((await store.confirm()).nodes, [{ id: 'b', counter: 1, report: reportOf('b') }])
  })

  await t.test('one of several takeovers of a term wins', async t => {
    const store = await formed(t)
    const assign = (term: number, leader: string | null) =>
      store.assign({ clusterId, partition: 1, term, leader })
    const winners = (await Promise.all(['a', 'b', 'c'].map(name => assign(1, name)))).filter(Boolean)
    t.match(winners, { length: 1, 0: { partition: 1, term: 2, end: { index: 1 } } })
    t.same((await store.confirm()).partitions[1], winners[0])
    t.equal(await assign(3, 'a'), undefined, 'a later term')
    t.equal(await store.assign({ clusterId: 'another', partition: 1, term: 2, leader: 'a' }), undefined)
    t.hasStrict(await assign(2, null), { term: 3, leader: null }, 'a release')
  })

  await t.test('committed entries are read back exactly', async t => {
    const store = await formed(t)
    const leaders = [await takeOver(store, 0), await takeOver(store, 1), await takeOver(store, 2)]
    const data = JSON.stringify({ text: `\u0000 ' " \\ é 😀 ${'long '.repeat(100_000)}` })
    for (const add of [
      (chain: Chain) => [chain.noop(), chain.config(['a'])],
      (chain: Chain) => [chain.command('é/😀', { events: 2, data }), chain.command('b')],
    ])
      t.same(await committed(store, 'a', ...leaders.map(one => one.next(add))), [0, 1, 2])
    const { partitions } = await store.confirm()
    for (const [partition, { chain }] of leaders.entries()) {
      t.ok(JSON.stringify(shown(await logOf(store, partition))) === JSON.stringify(shown(chain.entries)))
      const end = partitions[partition]?.end as Entry
      t.same([end.index, hex(end.hash)], [5, hex((chain.entries[4] as Entry).hash)])
    }
  })

  await t.test('an append needs the term, the leader, the index and the hash of its row', async t => {
    const store = await formed(t)
    const [one, other] = [await takeOver(store, 1), await takeOver(store, 2)]
    const append = one.next()
    t.same(await committed(store, 'b', append), [], 'another leader')
    for (const [name, wrong] of Object.entries({
      'an earlier term': { term: 1 },
      'a later term': { term: 3 },
      'another index': { after: { ...append.after, index: 2 } },
      'another hash': { after: { index: 1, hash: new Uint8Array(32) } },
    }))
      t.same(await committed(store, 'a', { ...append, ...wrong }, other.next()), [2], name)
    t.equal((await logOf(store, 1)).length, 1, 'a refused append leaves no entry')
    t.same(shown(await logOf(store, 2)), shown(other.chain.entries), 'the rest of its turn is committed')
    t.same(await committed(store, 'a', append), [1])
    t.same(await committed(store, 'a', append), [], 'a duplicate is refused')
  })

  await t.test('a takeover fences the entries, reads and notes of the old term', async t => {
    const store = await formed(t)
    const leader = await takeOver(store, 1)
    const fence = { partition: 1, term: 2, leader: 'a' }
    const read = leader.next(() => {})
    t.same(await committed(store, 'a', read), [1])
    t.equal(await store.note(1), null)
    t.equal(await store.saveNote(fence, 'kept'), true)
    t.equal(await store.saveNote({ ...fence, leader: 'b' }, 'of a stranger'), false)
    await store.assign({ clusterId, partition: 1, term: 2, leader: 'a' })
    t.same(await committed(store, 'a', read), [])
    t.same(await committed(store, 'a', leader.next()), [])
    t.equal(await store.saveNote(fence, 'late'), false)
    t.same([await store.note(1), await store.note(2)], ['kept', null])
  })

  await t.test(
    'a takeover returns the end of an append that races with it, or refuses that append',
    async t => {
      const store = await formed(t)
      const append = (await takeOver(store, 1)).next()
      const [advanced, row] = await Promise.all([
        committed(store, 'a', append),
        store.assign({ clusterId, partition: 1, term: 2, leader: 'b' }),
      ])
      t.equal(row?.end.index, 1 + advanced.length)
      t.equal((await logOf(store, 1)).length, row?.end.index)
    },
  )

  await t.test('each range ends with the entry that reaches the byte limit', async t => {
    const store = await formed(t)
    const add = (chain: Chain) => ['a', 'b', 'c', 'd', 'e'].map(id => chain.command(id))
    const leaders = [await takeOver(store, 1), await takeOver(store, 2)]
    await committed(store, 'a', ...leaders.map(one => one.next(add)))
    const size = Number(leaders[0]?.chain.entries[1]?.payload.length)
    const indexes = async (bytesMax: number): Promise<number[][]> => {
      const ranges = [
        { partition: 1, after: 1, through: 6 },
        { partition: 2, after: 3, through: 5 },
        { partition: 0, after: 1, through: 9 },
      ]
      const pages = await store.read(ranges, bytesMax)
      return ranges.map(({ partition }) => (pages.get(partition) ?? []).map(({ index }) => index))
    }
    t.same(await indexes(1), [[2], [4], []])
    t.same(await indexes(2 * size), [[2, 3], [4, 5], []])
    t.same(await indexes(2 * size + 1), [[2, 3, 4], [4, 5], []])
    t.same(await indexes(100 * size), [[2, 3, 4, 5, 6], [4, 5], []])
  })

  await t.test('a range is empty unless the database has its confirmed entry', async t => {
    const store = await formed(t)
    const append = (await takeOver(store, 1)).next(chain => ['a', 'b'].map(id => chain.command(id)))
    await store.commit('a', [append])
    const { index, hash } = append.entries[1] as Entry
    async function lengths(confirmed: { index: number; hash: Uint8Array }): Promise<number[]> {
      const ranges = [
        { partition: 2, after: 0, through: 1 },
        { partition: 1, after: 1, through: 2, confirmed },
      ]
      const pages = await store.read(ranges, 1000)
      return ranges.map(({ partition }) => pages.get(partition)?.length ?? 0)
    }
    t.same(await lengths({ index, hash }), [1, 1])
    t.same(await lengths({ index, hash: first.hash }), [1, 0], 'another hash')
    t.same(await lengths({ index: index + 1, hash }), [1, 0], 'a shorter log')
  })

  await t.test('a removal replaces the commands whose hashes match', async t => {
    const store = await formed(t)
    const leader = await takeOver(store, 1)
    const append = leader.next(chain => ['a', 'b', 'c'].map(id => chain.command(id)))
    await committed(store, 'a', append)
    const [, b, c] = append.entries as Entry[]
    const [removed, wrong] = append.entries.map(one =>
      removedEntry(one, decodeRecord(one.payload)),
    ) as Entry[]
    const expected = shown([first, removed, b, c] as Entry[])
    const noop = { ...first, kind: 'removed' }
    await store.removeEntries(1, [noop, removed, { ...wrong, hash: first.hash }] as Entry[])
    t.same(shown(await logOf(store, 1)), expected)
    await store.removeEntries(1, [removed as Entry])
    t.same(shown(await logOf(store, 1)), expected, 'it is idempotent')
    t.same(await committed(store, 'a', leader.next()), [1], 'the log continues')
  })

  await t.test('a halt stops appends, takeovers and notes, but not heartbeats', async t => {
    const store = await formed(t)
    const leader = await takeOver(store, 1)
    await store.halt('another', 'of another cluster')
    t.same(await committed(store, 'a', leader.next()), [1])
    await store.halt(clusterId, 'first')
    await store.halt(clusterId, 'second')
    t.equal((await store.cluster())?.halt, 'first')
    t.same(await committed(store, 'a', leader.next()), [])
    t.equal(await store.assign({ clusterId, partition: 2, term: 1, leader: 'a' }), undefined)
    t.equal(await store.saveNote({ partition: 1, term: 2, leader: 'a' }, 'late'), false)
    t.equal((await store.heartbeat(clusterId, 'a', reportOf('a'))).halt, 'first')
    t.match(await store.confirm(), { halt: 'first', nodes: [{ id: 'a' }] })
  })

  await t.test('the server is recorded at formation and on request, if it is known', async t => {
    const store = await formed(t)
    const { recorded, current } = (await store.confirm()).server
    t.match(`${current}`, knowsServer ? /^\w+\/1$/ : 'null')
    t.equal(recorded, current)
    await store.confirmServer('another/2')
    t.strictSame((await store.heartbeat(clusterId, 'a', reportOf('a'))).server, {
      recorded: knowsServer ? 'another/2' : null,
      current,
    })
  })

  await t.test('the first key store stays', async t => {
    const store = await formed(t)
    t.equal((await store.cluster())?.keyStore, null)
    t.same([await store.bindKeyStore('one'), await store.bindKeyStore('two')], ['one', 'one'])
    t.equal((await store.cluster())?.keyStore, 'one')
  })

  await t.test('a closed store rejects calls', async t => {
    const store = await formed(t)
    await store.close()
    await store.close()
    await t.rejects(store.confirm(), { name: 'GlynError' })
  })
}
