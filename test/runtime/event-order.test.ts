// Queries with `order: 'cluster'` see one order of all events: on nodes with and without replicas, live and in a rebuild, before and after the
// order was turned on.
import t, { type Test } from 'tap'
import { toCut } from '../../src/core/event-order.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { defineQuery } from '../../src/query/define-query.ts'
import { createQueryHost, type QueryHost } from '../../src/query/query-host.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { createMemoryCluster, type MemoryCluster, type MemoryNode } from './memory-cluster.ts'
import { settle } from './settle.ts'

/** Remembers in which order events came. */
const seen = defineQuery({
  name: 'seen',
  order: 'cluster',
  init: db => void db.exec('create table if not exists seen (place integer primary key, id text not null)'),
  handle(_id, events, { db }) {
    const add = db.prepare('insert into seen (id) values (?)')
    for (const { id } of events) add.run(id)
  },
  answer: { all: db => db.prepare('select id from seen order by place').pluck().all() },
})

async function read(t: Test, { parts }: MemoryNode): Promise<QueryHost> {
  const { feed, order } = parts
  const host = createQueryHost({
    queries: [seen],
    dataDirectory: null,
    source: {
      ...{ heads: feed.heads, onAdvance: feed.onAdvance, read: feed.read, localLog: null },
      ...(order === undefined ? {} : { readCuts: order.readCuts }),
    },
    clock: systemClock,
    log: { debug() {}, info() {}, warn() {}, error() {} },
  })
  t.teardown(() => host.close())
  await host.start()
  return host
}

const all = async (host: QueryHost): Promise<readonly string[]> =>
  (await host.ask('seen', 'all', {}, { timeoutMs: 60_000 })) as string[]

/** Until each has seen so many events. */
const seeAll = (hosts: readonly QueryHost[], count: number): Promise<void> =>
  eventually(
    async () => (await Promise.all(hosts.map(all))).every(({ length }) => length === count),
    () => `each has seen ${count} events; ${JSON.stringify(hosts.map(host => host.status()))}`,
  )

const leads = ({ parts }: MemoryNode): boolean => parts.engine.status(1)?.role === 'leader'

/** Three nodes with replicas and one without. The first two do not lead partition 1, whose leader writes the cuts. */
async function start(t: Test, releaseLevel: number): Promise<readonly [MemoryCluster, ...MemoryNode[]]> {
  const cluster = createMemoryCluster({ partitions: 4, replicas: 3 })
  t.teardown(() => cluster.stop())
  for (const name of ['a', 'b', 'c']) await cluster.start(name, { releaseLevel })
  const reader = await cluster.start('reader', { role: 'query', releaseLevel })
  await settle(cluster)
  await eventually(() => cluster.nodes.some(leads), 'partition 1 has a leader')
  const full = cluster.nodes
    .filter(({ role }) => role === 'full')
    .sort((one, other) => +leads(one) - +leads(other))
  return [cluster, ...full, reader]
}

t.test(
  'two nodes and a rebuild see one order, also of what came before, and through a change of leaders',
  async t => {
    const [, one, two, leader, reader] = await start(t, 4)
    if (one === undefined || two === undefined || leader === undefined || reader === undefined)
      throw new Error('four nodes were started')
    const add = (id: string) => one.execute(id, { type: 'Add', data: { by: 1 } })
    const before: string[] = []
    for (let number = 0; number < 40; number += 1) {
      await add(`a${number % 13}`)
      before.push(`counter/a${number % 13}/${Math.floor(number / 13) + 1}`)
      // Times tell them apart.
      await new Promise(resolve => setTimeout(resolve, 2))
    }
    const hosts = [await read(t, one), await read(t, reader)]
    await seeAll(hosts, 40)
    t.same(await all(hosts[0] as QueryHost), before, 'what was there before the first cut comes by its times')

    await Promise.all(Array.from({ length: 200 }, (_, number) => add(`b${number % 17}`)))
    await seeAll(hosts, 240)
    leader.crash()
    await Promise.all(Array.from({ length: 200 }, (_, number) => add(`c${number % 17}`)))
    await seeAll(hosts, 440)

    hosts.push(await read(t, two))
    await seeAll(hosts, 440)
    const [first, ...others] = await Promise.all(hosts.map(all))
    for (const other of others) t.same(other, first)
    t.equal(new Set(first).size, 440, 'each event once')

    const end = one.parts.feed.heads().get(1)
    await new Promise(resolve => setTimeout(resolve, 1500))
    t.equal(one.parts.feed.heads().get(1), end, 'where nothing happens nothing is written')
  },
)

/** Turns the order on. */
async function firstCutOf({ parts }: MemoryNode): Promise<readonly (readonly [number, number])[]> {
  const read = async () => (await parts.order?.readCuts(0, new AbortController()))?.events[0]
  await eventually(async () => (await read()) !== undefined, 'there is a cut')
  const first = await read()
  return first === undefined ? [] : toCut(first).reaches
}

t.test(
  'the first cut names a command once, however many events it has: it has to fit into one entry',
  async t => {
    const cluster = createMemoryCluster({ partitions: 2, replicas: 1 })
    t.teardown(() => cluster.stop())
    const many = {
      ...counter,
      handle: () => Array.from({ length: 100 }, () => ({ type: 'Added', data: { by: 1 } })),
    }
    const one = await cluster.start('a', { releaseLevel: 4, aggregates: [many] })
    await settle(cluster)
    await eventually(() => one.parts.state().level === 4, 'the level has risen')
    for (const id of 'abcd') await one.execute(id, { type: 'Add', data: {} })
    const reaches = (await firstCutOf(one)).map(String)
    t.ok(reaches.length >= 4)
    t.equal(reaches.length, new Set(reaches).size)
  },
)

t.test(
  'a node that has the order in its log, and does not know yet that it is committed, waits for cuts',
  async t => {
    const [cluster] = await start(t, 4)
    const isReady = ({ parts }: MemoryNode): boolean =>
      parts.controller.isLeader() && parts.state().level === 4
    await eventually(() => cluster.nodes.some(isReady), 'the level has risen')
    const node = cluster.nodes.find(isReady)
    if (node === undefined) throw new Error('the controller has a leader')
    // As after a start, while the controller has no leader.
    for (const other of cluster.nodes) if (other !== node) cluster.network.mute(node.peerId, other.peerId)
    await t.rejects(node.parts.controller.submit({ type: 'begin-cuts', list: 'one' }, { timeoutMs: 50 }))
    t.equal(node.parts.state().settings?.cuts, undefined)
    await t.rejects(async () => await node.parts.order?.whenAllReached(new Map([[2, 1]])), {
      code: 'QUERY_LAGGING',
    })
  },
)

t.test('while a member cannot read cuts, none are written, and the query says why it waits', async t => {
  const [cluster, one] = await start(t, 3)
  if (one === undefined) throw new Error('four nodes were started')
  const host = await read(t, one)
  await eventually(() => host.status()[0]?.state === 'retrying', 'it waits')
  t.match(
    host.status()[0]?.reason,
    /^`order: 'cluster'` is new, and .* still runs a release that does not understand it/,
  )
  t.equal(cluster.nodes[0]?.parts.state().settings?.cuts, undefined)
})

t.test('on a shared store there is no such order, and the query does not load', async t => {
  const [, one] = await start(t, 4)
  if (one === undefined) throw new Error('four nodes were started')
  const host = await read(t, { ...one, parts: { ...one.parts, order: undefined } })
  await eventually(() => host.status()[0]?.state === 'failed', 'it is refused')
  t.match(host.status()[0]?.reason, /needs a local store/)
})
