// Queries with `order: 'cluster'` see one global order: on nodes with and without replicas, live and in a rebuild,
// and for events from before the order was turned on.

import t from 'tap'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import {
  add,
  leaderOf,
  type Member,
  required,
  settle,
  startCluster,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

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

/** Restarts the node with the query, which builds its read model from the first event. */
async function restartWithQuery(
  world: World,
  { peerId }: Member,
  role: 'full' | 'query' = 'full',
): Promise<Member> {
  await world.stop(peerId)
  return await startMember(world, peerId, { role, queries: [seen] })
}

const all = async (node: Member): Promise<readonly string[]> =>
  (await node.query('seen', 'all', {})) as string[]

t.test('nodes and rebuilds see one order, including earlier events and across a change of leader', t =>
  onVirtualTime(t, async world => {
    const voters = await startCluster(world, 3, { partitions: 4 })
    const withoutReplicas = await startMember(world, 'reader', { role: 'query' })
    await settle(world)
    // The leader of partition 1 writes the cuts.
    const leader = required(leaderOf(world, 1))
    const [follower, otherFollower] = voters.filter(node => node !== leader)
    const before: string[] = []
    for (let number = 0; number < 40; number += 1) {
      await leader.execute('counter', `a${number % 13}`, add(1))
      before.push(`counter/a${number % 13}/${Math.floor(number / 13) + 1}`)
      // Events from before the first cut are ordered by their times, which must differ.
      await world.advance(2)
    }
    const one = await restartWithQuery(world, required(follower))
    const readers = [one, await restartWithQuery(world, withoutReplicas, 'query')]
    const seeAll = (count: number) =>
      world.until(
        async () => (await Promise.all(readers.map(all))).every(({ length }) => length === count),
        `each query has seen ${count} events`,
      )
    const write = (prefix: string) =>
      Promise.all(
        Array.from({ length: 200 }, (_, number) => one.execute('counter', `${prefix}${number % 17}`, add(1))),
      )
    await seeAll(40)
    t.same(await all(one), before, 'events from before the first cut are ordered by time')

    await write('b')
    await seeAll(240)
    await settle(world)
    world.kill(leader.peerId)
    await write('c')
    await seeAll(440)

    readers.push(await restartWithQuery(world, required(otherFollower)))
    await seeAll(440)
    const [first, ...others] = await Promise.all(readers.map(all))
    for (const other of others) t.same(other, first)
    t.equal(new Set(first).size, 440, 'each event once')

    // The restart has caused elections, and each new leader writes an entry.
    await world.advance(10_000)
    const end = one.parts.feed.heads().get(1)
    await world.advance(10_000)
    t.equal(one.parts.feed.heads().get(1), end, 'an idle cluster writes no cuts')
  }),
)

t.test(
  'a node that has the order in its log, and does not know yet that it is committed, waits for cuts',
  t =>
    onVirtualTime(t, async world => {
      const nodes = await startCluster(world, 3, { partitions: 4 })
      const node = required(nodes.find(({ parts }) => parts.controller.isLeader()))
      // As after a start, while the controller has no leader.
      for (const other of nodes) if (other !== node) world.network.mute(node.peerId, other.peerId)
      await t.rejects(node.parts.controller.submit({ type: 'begin-cuts', list: 'one' }, { timeoutMs: 50 }))
      t.equal(node.parts.state().settings?.cuts, undefined)
      await t.rejects(async () => await node.parts.order?.whenAllReached(new Map([[2, 1]])), {
        code: 'QUERY_LAGGING',
      })
    }),
)
