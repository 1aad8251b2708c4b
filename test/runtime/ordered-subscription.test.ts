// `order: 'cluster'` for subscriptions: one order of all events for everybody who asks for it, wherever they begin and however often they are cut.
import t, { type Test } from 'tap'
import type { EventEnvelope } from '../../src/core/event.ts'
import { parsePlace } from '../../src/core/event-cursor.ts'
import { partitionOf } from '../../src/core/partition-of.ts'
import { formatToken, orderOf } from '../../src/core/token.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createLiveTail } from '../../src/pubsub/live-tail.ts'
import { createTurns } from '../../src/pubsub/turns.ts'
import { createNode } from '../../src/runtime/create-node.ts'
import type { FollowInit } from '../../src/runtime/follow-feed.ts'
import { type FeedSubscription, subscribeToFeed } from '../../src/runtime/subscription.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { testTiming } from '../support/test-timing.ts'
import { createMemoryCluster, type MemoryCluster, type MemoryNode } from './memory-cluster.ts'
import { settle } from './settle.ts'

/** Of this release, once nobody can go back. */
const releaseLevel = 4

const follow = ({ parts }: MemoryNode, options: Partial<FollowInit>): FeedSubscription =>
  subscribeToFeed(parts.feed, {
    from: 'start',
    partitions: parts.dataPartitions(),
    clock: systemClock,
    inOrder: parts.order,
    ...options,
  })

const gather = async (events: AsyncIterable<EventEnvelope>): Promise<readonly string[]> => {
  const found: string[] = []
  for await (const { id } of events) found.push(id)
  return found
}

async function start(t: Test): Promise<{ cluster: MemoryCluster; one: MemoryNode; other: MemoryNode }> {
  const cluster = createMemoryCluster({ partitions: 4, replicas: 3 })
  t.teardown(() => cluster.stop())
  const one = await cluster.start('a', { releaseLevel })
  for (const name of ['b', 'c']) await cluster.start(name, { releaseLevel })
  const other = await cluster.start('reader', { role: 'query', releaseLevel })
  await settle(cluster)
  await eventually(
    () => cluster.nodes.every(({ parts }) => parts.state().level === releaseLevel),
    'the level has risen',
  )
  return { cluster, one, other }
}

/** All that is committed, as the node knows that knows most. */
function endOf({ nodes }: MemoryCluster): string {
  const ends = new Map<number, number>()
  for (const { parts } of nodes)
    for (const [partition, index] of parts.feed.heads())
      ends.set(partition, Math.max(index, ends.get(partition) ?? 0))
  return formatToken(ends)
}

const write = async (node: MemoryNode, name: string, count: number): Promise<void> => {
  for (let done = 0; done < count; done += 20)
    await Promise.all(
      Array.from({ length: 20 }, (_, at) =>
        node.execute(`${name}${(done + at) % 13}`, { type: 'Add', data: { by: 1 } }),
      ),
    )
}

t.test('each reader has the same order, from each place of it, and from places of none', async t => {
  const { cluster, one, other } = await start(t)
  await write(one, 'a', 100)
  const before = await gather(follow(one, { until: endOf(cluster) }))
  t.equal(before.length, 100, 'also what was there before the order')
  await write(one, 'b', 300)
  const now = endOf(cluster)
  await write(one, 'c', 200)
  const until = endOf(cluster)

  const places: string[] = []
  const all: string[] = []
  for await (const batch of follow(one, { until }).batches()) {
    places.push(...batch.places)
    all.push(...batch.events.map(({ id }) => id))
  }
  t.equal(new Set(all).size, 600, 'each event once')
  t.same(all.slice(0, 100), before)
  t.same(await gather(follow(other, { until })), all, 'on a node without a replica')

  for (const at of [0, 57, 100, 233, 401, 598]) {
    const from = places[at] ?? ''
    t.not(orderOf(parsePlace(from).token), '', `place ${from} says its order`)
    t.same(await gather(follow(other, { from, until })), all.slice(at + 1), `after event ${at + 1}`)
    t.same(await gather(follow(one, { until: from })), all.slice(0, at + 1), `until event ${at + 1}`)
  }

  t.same(
    await gather(follow(other, { from: now, until })),
    all.filter(id => id.startsWith('counter/c')),
    'behind a token of no order comes what is behind it, in the order',
  )
})

t.test('the place of an event is enough to come to the end, also with a filter', async t => {
  const aggregates = [counter, { ...counter, type: 'other' }]
  const node = await createNode({
    topic: 'test',
    dataDirectory: null,
    partitions: 4,
    aggregates,
    timing: testTiming,
  })
  t.teardown(() => node.close())
  const command = { type: 'Add', data: { by: 1 } }
  const order = 'cluster'
  const inCuts = async (): Promise<unknown> =>
    await gather(node.subscribe({ from: 'start', until: 'now', order }))
  await inCuts()
  for (const id of 'abcdefgh') await node.execute('other', id, command)
  await inCuts()
  // No later cut names the other partitions again.
  const id = [...'abcdefghijkl'].find(id => partitionOf({ type: 'counter', id }, 4) === 1)
  await node.execute('counter', id ?? '', command)
  await inCuts()

  const options = { until: await node.heads(), filter: { aggregateTypes: ['counter'] }, order } as const
  const events = node.subscribe({ ...options, from: 'start' })
  let from = ''
  for await (const _ of events) from = events.token()
  const signal = AbortSignal.timeout(20_000)
  t.same(await gather(node.subscribe({ ...options, from, signal })), [])
  t.equal(signal.aborted, false, `from ${from} it has come to ${options.until}`)
})

t.test('whoever begins now gets all that comes, live, on every node in one order', async t => {
  const { cluster, one, other } = await start(t)
  await write(one, 'a', 40)
  const stop = new AbortController()
  const seen: string[][] = [[], []]
  const readers = [one, other].map(async (node, at) => {
    const events = follow(node, { from: 'now', signal: stop.signal })
    // Where a node has not heard of all yet, its now is a little earlier.
    for await (const { id } of events) if (id.startsWith('counter/b')) seen[at]?.push(id)
  })
  await write(one, 'b', 400)
  await eventually(
    () => seen.every(({ length }) => length >= 400),
    () => `400 events each: ${seen.map(({ length }) => length)}`,
  )
  stop.abort()
  await Promise.all(readers)
  const all = await gather(follow(one, { until: endOf(cluster) }))
  t.same(
    seen[0],
    all.filter(id => id.startsWith('counter/b')),
  )
  t.same(seen[1], seen[0])
})

t.test(
  'readers that share the end of the log get the order, fast and slow, with filters, and when all is forgotten',
  async t => {
    const { cluster, one } = await start(t)
    const { feed, order } = one.parts
    if (order === undefined) throw new Error('there is an order')
    const turns = createTurns(systemClock)
    let reads = 0
    const counted: typeof feed = {
      ...feed,
      read(...args) {
        reads += 1
        return feed.read(...args)
      },
    }
    const tail = createLiveTail({ feed: counted, clock: systemClock, turns, isPacked: () => false, order })
    await write(one, 'a', 100)
    const stop = new AbortController()
    const seen = Array.from({ length: 30 }, (): string[] => [])
    const readers = seen.map(async (found, at) => {
      const filter = at % 3 === 2 ? { eventTypes: ['Other'] } : {}
      const init = { inOrder: { ...order, tail }, from: at % 2 === 0 ? 'start' : 'now', filter, turns }
      let from = init.from
      while (!stop.signal.aborted) {
        const events = follow(one, { ...init, from, signal: stop.signal })
        let count = 0
        for await (const { id } of events) {
          if (id.startsWith('counter/b')) found.push(id)
          count += 1
          // Some are slow, and some come again and again.
          if (at % 5 === 0) await new Promise(resolve => setTimeout(resolve, 1))
          if (at % 7 === 0 && count === 50) break
        }
        from = events.token() || init.from
      }
    })
    await write(one, 'b', 200)
    tail.forget()
    await write(one, 'b', 200)
    const all = (await gather(follow(one, { until: endOf(cluster) }))).filter(id =>
      id.startsWith('counter/b'),
    )
    t.equal(all.length, 400)
    await eventually(
      () => seen.every(({ length }, at) => length >= (at % 3 === 2 ? 0 : 400)),
      () => `400 events each: ${seen.map(({ length }) => length)}`,
    )
    stop.abort()
    await Promise.all(readers)
    for (const [at, found] of seen.entries()) t.same(found, at % 3 === 2 ? [] : all, `reader ${at}`)
    // How often depends on how many commits fall into one turn.
    t.ok(reads > 0, `the tail was read: ${reads}`)
  },
)

t.test('a place of an order that has ended is refused, and the error says how to go on', async t => {
  const { cluster, one } = await start(t)
  await write(one, 'a', 20)
  const events = follow(one, { until: endOf(cluster) })
  await gather(events)
  const token = events.token()
  t.match(token, /^1:\d+.*@[0-9a-z]+$/)
  const from = token.replace(/@.*/, '@old')
  await t.rejects(gather(follow(one, { from, until: 'now' })), {
    code: 'INVALID_ARGUMENT',
    message: `go on with ${token.replace(/@.*/, '')}:`,
  })
  await write(one, 'b', 20)
  const rest = await gather(follow(one, { from: token.replace(/@.*/, ''), until: endOf(cluster) }))
  t.equal(rest.length, 20)
})

t.test('while a member cannot read cuts, the subscription fails, and names it', async t => {
  const cluster = createMemoryCluster({ partitions: 2, replicas: 1 })
  t.teardown(() => cluster.stop())
  const one = await cluster.start('a', { releaseLevel: 3 })
  await settle(cluster)
  await t.rejects(gather(follow(one, { until: 'now' })), {
    code: 'INVALID_ARGUMENT',
    message: /^`order: 'cluster'` is new, and .* does not understand it/,
  })
})
