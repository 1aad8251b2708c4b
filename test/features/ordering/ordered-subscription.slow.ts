// Subscriptions with `order: 'cluster'` all see one global order, wherever they begin and however often they reconnect.

import t from 'tap'
import type { SubscribeOptions } from '../../../src/api/node-api.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { parseCursor } from '../../../src/core/history/event-cursor.ts'
import { formatToken, orderOf } from '../../../src/core/history/token.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { subscribeToFeed } from '../../../src/features/subscriptions/subscription.ts'
import { createLiveTail } from '../../../src/pubsub/live-tail.ts'
import { createTurns } from '../../../src/time/turns.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  type Member,
  membersOf,
  required,
  settle,
  startCluster,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const follow = (node: Member, options: Partial<SubscribeOptions>) =>
  node.subscribe({ from: 'start', order: 'cluster', ...options })

const gather = async (events: AsyncIterable<EventEnvelope>): Promise<readonly string[]> => {
  const found: string[] = []
  for await (const { id } of events) found.push(id)
  return found
}

/** Starts three voters, of which it returns one, and a node without replicas. */
async function start(world: World): Promise<{ one: Member; other: Member }> {
  const [one] = await startCluster(world, 3, { partitions: 4 })
  const other = await startMember(world, 'reader', { role: 'query' })
  await settle(world)
  return { one: required(one), other }
}

/** A token for the highest commit index that any node knows in each partition. */
function endOf(world: World): string {
  const ends = new Map<number, number>()
  for (const { parts } of membersOf(world))
    for (const [partition, index] of parts.feed.heads())
      ends.set(partition, Math.max(index, ends.get(partition) ?? 0))
  return formatToken(ends)
}

const write = async (node: Member, name: string, count: number): Promise<void> => {
  for (let done = 0; done < count; done += 20)
    await Promise.all(
      Array.from({ length: 20 }, (_, at) => node.execute('counter', `${name}${(done + at) % 13}`, add(1))),
    )
}

t.test('all readers see the same order, from any position in it and from a plain token', t =>
  onVirtualTime(t, async world => {
    const { one, other } = await start(world)
    await write(one, 'a', 100)
    const before = await gather(follow(one, { until: endOf(world) }))
    t.equal(before.length, 100, 'also what was there before the order')
    await write(one, 'b', 300)
    const now = endOf(world)
    await write(one, 'c', 200)
    const until = endOf(world)

    const places: string[] = []
    const all: string[] = []
    for await (const batch of follow(one, { until }).batches?.() ?? []) {
      places.push(...batch.places)
      all.push(...batch.events.map(({ id }) => id))
    }
    t.equal(new Set(all).size, 600, 'each event once')
    t.same(all.slice(0, 100), before)
    t.same(await gather(follow(other, { until })), all, 'on a node without a replica')

    for (const at of [0, 57, 100, 233, 401, 598]) {
      const from = places[at] ?? ''
      t.not(orderOf(parseCursor(from).token), '', `place ${from} says its order`)
      t.same(await gather(follow(other, { from, until })), all.slice(at + 1), `after event ${at + 1}`)
      t.same(await gather(follow(one, { until: from })), all.slice(0, at + 1), `until event ${at + 1}`)
    }

    t.same(
      await gather(follow(other, { from: now, until })),
      all.filter(id => id.startsWith('counter/c')),
      'behind a token of no order comes what is behind it, in the order',
    )
  }),
)

t.test('a subscription with a filter reaches its end from the position of an event', t =>
  onVirtualTime(t, async world => {
    const aggregates = [counter, { ...counter, type: 'other' }]
    const node = await world.start('a', { partitions: 4, aggregates })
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
    const deadline = new AbortController()
    const { signal } = deadline
    world.clock.after(20_000, () => deadline.abort())
    t.same(await gather(node.subscribe({ ...options, from, signal })), [])
    t.equal(signal.aborted, false, `from ${from} it has come to ${options.until}`)
  }),
)

t.test('live subscriptions on different nodes get all new events in one order', t =>
  onVirtualTime(t, async world => {
    const { one, other } = await start(world)
    await write(one, 'a', 40)
    const stop = new AbortController()
    const seen: string[][] = [[], []]
    const readers = [one, other].map(async (node, at) => {
      const events = follow(node, { from: 'now', signal: stop.signal })
      // Where a node has not heard of all yet, its now is a little earlier.
      for await (const { id } of events) if (id.startsWith('counter/b')) seen[at]?.push(id)
    })
    await write(one, 'b', 400)
    await world.until(
      () => seen.every(({ length }) => length >= 400),
      () => `400 events each: ${seen.map(({ length }) => length)}`,
    )
    stop.abort()
    await Promise.all(readers)
    const all = await gather(follow(one, { until: endOf(world) }))
    t.same(
      seen[0],
      all.filter(id => id.startsWith('counter/b')),
    )
    t.same(seen[1], seen[0])
  }),
)

t.test(
  'readers that share the live tail get the order, whether fast, slow or filtered, and after the tail is dropped',
  t =>
    onVirtualTime(t, async world => {
      const { one } = await start(world)
      const { feed, order } = one.parts
      if (order === undefined) throw new Error('there is an order')
      const turns = createTurns(world.clock)
      let reads = 0
      const counted: typeof feed = {
        ...feed,
        read(...args) {
          reads += 1
          return feed.read(...args)
        },
      }
      const tail = createLiveTail({ feed: counted, clock: world.clock, turns, isPacked: () => false, order })
      await write(one, 'a', 100)
      const stop = new AbortController()
      const seen = Array.from({ length: 30 }, (): string[] => [])
      const readers = seen.map(async (found, at) => {
        const filter = at % 3 === 2 ? { eventTypes: ['Other'] } : {}
        const init = { inOrder: { ...order, tail }, from: at % 2 === 0 ? 'start' : 'now', filter, turns }
        let from = init.from
        while (!stop.signal.aborted) {
          const events = subscribeToFeed(feed, {
            ...init,
            from,
            partitions: one.parts.dataPartitions(),
            clock: world.clock,
            signal: stop.signal,
          })
          let count = 0
          for await (const { id } of events) {
            if (id.startsWith('counter/b')) found.push(id)
            count += 1
            // Some are slow, and some come again and again.
            if (at % 5 === 0) await world.advance(1)
            if (at % 7 === 0 && count === 50) break
          }
          from = events.token() || init.from
        }
      })
      await write(one, 'b', 200)
      tail.forget()
      await write(one, 'b', 200)
      const all = (await gather(follow(one, { until: endOf(world) }))).filter(id =>
        id.startsWith('counter/b'),
      )
      t.equal(all.length, 400)
      await world.until(
        () => seen.every(({ length }, at) => length >= (at % 3 === 2 ? 0 : 400)),
        () => `400 events each: ${seen.map(({ length }) => length)}`,
      )
      stop.abort()
      await Promise.all(readers)
      for (const [at, found] of seen.entries()) t.same(found, at % 3 === 2 ? [] : all, `reader ${at}`)
      // How often depends on how many commits fall into one turn.
      t.ok(reads > 0, `the tail was read: ${reads}`)
    }),
)

t.test('a position in an order that has ended is refused, and the error says how to continue', t =>
  onVirtualTime(t, async world => {
    const { one } = await start(world)
    await write(one, 'a', 20)
    const events = follow(one, { until: endOf(world) })
    await gather(events)
    const token = events.token()
    t.match(token, /^1:\d+.*@[0-9a-z]+$/)
    const from = token.replace(/@.*/, '@old')
    await t.rejects(gather(follow(one, { from, until: 'now' })), {
      code: 'INVALID_ARGUMENT',
      message: `continue with ${token.replace(/@.*/, '')},`,
    })
    await write(one, 'b', 20)
    const rest = await gather(follow(one, { from: token.replace(/@.*/, ''), until: endOf(world) }))
    t.equal(rest.length, 20)
  }),
)
