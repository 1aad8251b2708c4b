// The global order is never weaker than the default: each reader gets commands in the order in which one client sent them.
import t from 'tap'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import {
  add,
  idIn,
  leaderOf,
  type Member,
  required,
  startCluster,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const partitions = 4
const seen = defineQuery({
  name: 'seen',
  order: 'cluster',
  init: db => void db.exec('create table if not exists seen (id text)'),
  handle(_id, events, { db }) {
    for (const { id } of events) db.prepare('insert into seen values (?)').run(id)
  },
  answer: { all: db => db.prepare('select id from seen order by rowid').pluck().all() },
})

/** Awaits each command, and returns the ids of the events. */
async function send(node: Member, targets = [1, 4, 3, 1, 2, 4, 2, 1, 3, 2]) {
  const ids = []
  for (const partition of targets)
    ids.push((await node.execute('counter', idIn(partition, partitions), add(1))).events[0].id)
  return ids
}

const queried = (node: Member) => node.query('seen', 'all', {}, { after: 'now' })

async function subscribed(node: Member) {
  const events = await Array.fromAsync(node.subscribe({ from: 'start', until: 'now', order: 'cluster' }))
  return events.map(({ id }) => id)
}

async function consumed(node: Member, count: number) {
  await node.consumers.create('all', { from: 'start', order: 'cluster' })
  const ids = []
  while (ids.length < count) {
    const { events, lease } = await node.consumers.pull('all', { max: 7 })
    ids.push(...events.map(({ id }) => id))
    await node.consumers.ack('all', lease)
  }
  return ids
}

t.test('queries, subscriptions and consumers follow the client, also through a failover of the writer', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, { partitions, queries: [seen] })
    const writer = required(leaderOf(world, 1))
    const [one, other] = nodes.filter(node => node !== writer)
    const sent = await send(one)
    world.kill(writer.peerId)
    sent.push(...(await send(one)))
    t.same(await queried(one), sent)
    t.same(await queried(other), sent)
    t.same(await subscribed(other), sent)
    t.same(await consumed(one, sent.length), sent)
  }),
)

t.test('the history before the first cut follows the client, although its times are equal', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', { partitions })
    const sent = await send(node)
    t.same(await subscribed(node), sent)
  }),
)

t.test('a partition that the writer cannot read delays the order once, and status names it', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', { partitions, queries: [seen] })
    await queried(node)
    const { feed } = node.parts
    const { read } = feed
    feed.read = (partition, ...rest) =>
      partition === 3 ? Promise.reject(new Error('bad sector')) : read(partition, ...rest)
    const handledAfter = async (ms: number) => {
      await world.advance(ms)
      return await node.query('seen', 'all', {})
    }
    const problems = async () =>
      (await node.status()).problemDetails.filter(({ promise }) => promise === 'causes')

    const [unreadable, first] = await send(node, [3, 2])
    t.same(await handledAfter(3900), [])
    t.same(await handledAfter(400), [first])
    const [second] = await send(node, [4])
    t.same(await handledAfter(200), [first, second])
    t.match(await problems(), [{ what: /events of partition 3/, reason: 'bad sector' }])

    feed.read = read
    t.same(await queried(node), [first, second, unreadable])
    t.same(await problems(), [])
  }),
)
