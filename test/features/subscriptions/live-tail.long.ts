// Readers at the end of the log share what is read there: each gets every event once, in order, however fast or slow it is, and
// wherever it was cut.
import t from 'tap'
import type { EventBatch, EventEnvelope } from '../../../src/core/events/event.ts'
import { isOfAggregate, type SubscriptionFilter } from '../../../src/core/events/event-filter.ts'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { parseToken } from '../../../src/core/history/token.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import type { FollowInit } from '../../../src/features/subscriptions/follow-feed.ts'
import { subscribeToFeed } from '../../../src/features/subscriptions/subscription.ts'
import type { Feed } from '../../../src/pubsub/feed.ts'
import { createLiveTail, type LiveTail } from '../../../src/pubsub/live-tail.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { createTurns } from '../../../src/time/turns.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const partitions = Array.from({ length: 12 }, (_, place) => place + 1)
/** An aggregate of this type that belongs to the partition. */
const idIn = (type: string, partition: number): string => {
  let id = 0
  while (partitionOf({ type, id: `${id}` }, partitions.length) !== partition) id += 1
  return `${id}`
}
const ids = new Map(
  partitions.map(partition => [partition, ['even', 'odd'].map(type => idIn(type, partition))]),
)

/** A feed that grows as the test says, and its tail. Every third entry has two events, every seventh none. */
function createFollowedFeed({ dataBytes = 10, readMs = 0 } = {}) {
  const clock = createManualClock()
  const heads = new Map(partitions.map(partition => [partition, 0]))
  const listeners = new Set<() => void>()
  let reads = 0
  const eventsAt = (partition: number, index: number): StoredEvent[] =>
    Array.from({ length: index % 7 === 0 ? 0 : index % 3 === 0 ? 2 : 1 }, (_, offset) => ({
      partition,
      index,
      offset,
      aggregateType: index % 2 === 0 ? 'even' : 'odd',
      aggregateId: ids.get(partition)?.[index % 2] ?? '',
      sequence: index * 2 + offset,
      type: 'Happened',
      version: 1,
      data: JSON.stringify({ text: 'x'.repeat(dataBytes) }),
      metadata: '{}',
      commandId: `c-${partition}-${index}`,
      timeMs: 0,
    }))
  const feed: Pick<Feed, 'heads' | 'onAdvance' | 'read'> = {
    heads: () => new Map(heads),
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    async read(partition, { afterIndex, limit, filter = {} }) {
      reads += 1
      if (readMs > 0) await new Promise<void>(resolve => clock.after(readMs, resolve))
      const events: StoredEvent[] = []
      let throughIndex = afterIndex
      while (throughIndex < (heads.get(partition) ?? 0) && events.length < limit) {
        throughIndex += 1
        events.push(...eventsAt(partition, throughIndex))
      }
      return { events: events.filter(event => isOfAggregate(filter, event)), throughIndex }
    },
  }
  const turns = createTurns(clock)
  const tail = createLiveTail({ feed: feed as Feed, clock, turns })
  return {
    clock,
    tail,
    listeners,
    reads: () => reads,
    grow(partition: number, entries = 1): void {
      heads.set(partition, (heads.get(partition) ?? 0) + entries)
      for (const listener of [...listeners]) listener()
    },
    all: (): string[] =>
      [...heads].flatMap(([partition, head]) =>
        Array.from({ length: head }, (_, place) => eventsAt(partition, place + 1))
          .flat()
          .map(({ sequence }) => `${partition}#${sequence}`),
      ),
    subscribe: (options: Partial<FollowInit> = {}) =>
      subscribeToFeed(feed as Feed, {
        from: 'start',
        partitions,
        clock,
        turns,
        tail,
        ...options,
      }),
  }
}

const nameOf = ({ position, sequence }: EventEnvelope): string => `${position.partition}#${sequence}`

/** Reads until it is left. */
function follow(batches: AsyncIterable<EventBatch> | undefined) {
  const read: EventBatch[] = []
  const done = (async () => {
    for await (const batch of batches ?? []) read.push(batch)
  })()
  return { read, done }
}

t.test('what comes is read once, and written once, for a thousand who follow', async t => {
  const { clock, grow, reads, subscribe, listeners } = createFollowedFeed()
  grow(1, 5)
  const leaving = new AbortController()
  const followers = Array.from({ length: 1000 }, () =>
    follow(subscribe({ from: 'now', signal: leaving.signal }).batches()),
  )
  await clock.advance(1000)
  t.equal(reads(), 0)
  t.equal(listeners.size, 1, 'only the tail hears of each advance')
  for (let round = 0; round < 10; round += 1) {
    grow(1 + (round % 3), 5)
    await clock.advance(100)
  }
  t.equal(reads(), 10)
  let made = 0
  const texts = new Set(
    followers.flatMap(({ read }) =>
      read.map(batch =>
        batch.form('text', () => {
          made += 1
          return batch.places.join(' ')
        }),
      ),
    ),
  )
  t.strictSame([texts.size, made], [10, 10])
  t.ok(followers.every(({ read }) => read.length === 10))
  leaving.abort()
  await clock.advance(1000)
  await Promise.all(followers.map(({ done }) => done))
  t.equal(listeners.size, 0)
  grow(1, 5)
  await clock.advance(1000)
  t.equal(reads(), 10, 'where nobody follows, nothing is read')
})

t.test('who follows one aggregate is woken for its events only, and only its partition is read', async t => {
  const { clock, grow, reads, subscribe, tail } = createFollowedFeed()
  grow(1, 5)
  const aggregateId = idIn('odd', 3)
  const filter = { aggregateTypes: ['odd'], aggregateId }
  let wakes = 0
  const counting: LiveTail = {
    ...tail,
    follow: (wake, followed) =>
      tail.follow(() => {
        wakes += 1
        wake()
      }, followed),
  }
  const followers = Array.from({ length: 50 }, () =>
    follow(subscribe({ from: 'now', filter, tail: counting }).batches()),
  )
  await clock.advance(100)
  const before = wakes
  for (const partition of [1, 2, 4, 3, 3, 1, 3]) {
    grow(partition)
    await clock.advance(100)
  }
  t.equal(reads(), 3)
  t.equal(wakes - before, 2 * followers.length, 'one entry of the partition was of another aggregate')
  for (const { read } of followers)
    t.strictSame(
      read.map(({ places }) => places.join(' ')),
      ['3:1', '3:2+3:3:1 3:3'],
    )
  const all = follow(subscribe({ from: 'now' }).batches())
  await clock.advance(100)
  grow(2, 2)
  await clock.advance(100)
  t.equal(all.read.length, 1, 'from then on all are read')
})

t.test('fast, slow, filtered and cut readers get each event once, in order', async t => {
  for (let seed = 1; seed <= 6; seed += 1) {
    const dice = createDice(seed)
    // What is read is then older than the log at almost any time.
    const isBusy = seed % 3 === 0
    const used = isBusy ? partitions.slice(0, 2) : partitions
    const feed = createFollowedFeed({ readMs: isBusy ? 10 : 0 })
    const { clock, tail, grow, subscribe } = feed
    grow(1, 20)
    let isOver = false
    const readers = Array.from({ length: 8 }, (_, number) => {
      const seen: string[] = []
      const own = dice.apart(`${number}`)
      const partition = own.pick(used)
      const one = { aggregateTypes: ['odd'], aggregateId: idIn('odd', partition) }
      const filters: readonly SubscriptionFilter[] = [
        { aggregateTypes: ['even'] },
        one,
        { ...one, fromSequence: 50 },
      ]
      const filter = filters[number % 6]
      const done = (async () => {
        let from = 'start'
        while (!isOver) {
          const leaving = new AbortController()
          const events = subscribe({ from, filter, signal: leaving.signal })
          let left = own.integer(1, 400)
          clock.after(own.integer(200, 5000), () => leaving.abort())
          reading: for await (const { events: some, places, end } of events.batches()) {
            if (own.chance(0.05))
              await new Promise<void>(resolve => clock.after(own.integer(1, 900), resolve))
            for (const [at, event] of some.entries()) {
              seen.push(nameOf(event))
              from = places[at] ?? from
              left -= 1
              if (left === 0) break reading
            }
            from = end
          }
        }
      })()
      return { seen, filter, partition, done }
    })
    for (let step = 0; step < (isBusy ? 1000 : 200); step += 1) {
      if (dice.chance(0.7)) grow(dice.pick(used), dice.integer(1, 4))
      if (dice.chance(0.01)) grow(dice.pick(partitions), 800)
      if (dice.chance(isBusy ? 0.1 : 0.02)) tail.forget()
      await clock.advance(dice.integer(0, isBusy ? 8 : 30))
    }
    const all = feed.all()
    const wantedBy = ({ filter, partition }: (typeof readers)[number]): readonly string[] =>
      all.filter(name => {
        const [place, sequence] = name.split('#').map(Number)
        if (filter === undefined) return true
        const isEven = (sequence ?? 0) % 4 < 2
        if (filter.aggregateId === undefined) return isEven
        return !isEven && place === partition && (sequence ?? 0) >= (filter.fromSequence ?? 1)
      })
    for (let more = 0; more < 100 && readers.some(one => one.seen.length < wantedBy(one).length); more += 1)
      await clock.advance(1000)
    isOver = true
    await clock.advance(10_000)
    for (const reader of readers) {
      await reader.done
      const ofEach = Map.groupBy(reader.seen, name => Number(name.split('#')[0]))
      const found = partitions.flatMap(partition => ofEach.get(partition) ?? [])
      if (found.join() !== wantedBy(reader).join()) t.strictSame(found, wantedBy(reader), `seed ${seed}`)
    }
  }
})

t.test('whoever does not read holds one batch, and the others go on', async t => {
  const { clock, grow, subscribe, reads, all } = createFollowedFeed({ dataBytes: 100_000 })
  const slow = subscribe({ from: 'now' })
  const fast = follow(subscribe({ from: 'now' }).batches())
  grow(1)
  const first = slow.next()
  await clock.advance(100)
  t.match(await first, { value: { position: { partition: 1, index: 1 } } })
  for (let round = 0; round < 300; round += 1) {
    grow(1)
    await clock.advance(10)
  }
  const before = reads()
  t.strictSame(
    fast.read.flatMap(({ events }) => events.map(nameOf)),
    all(),
  )
  const next = slow.next()
  await clock.advance(100)
  t.match(await next, { value: { position: { partition: 1, index: 2 } } })
  t.ok(reads() > before, 'the tail does not keep what is that old: the store is read again')
})

t.test('whoever follows one aggregate and does not read for long misses nothing of it', async t => {
  const { clock, grow, subscribe } = createFollowedFeed({ dataBytes: 100_000 })
  const filter = { aggregateTypes: ['odd'], aggregateId: idIn('odd', 1) }
  const slow = subscribe({ from: 'now', filter })
  const read = async (): Promise<number | undefined> => {
    const next = slow.next()
    await clock.advance(100)
    return (await next).value?.position.index
  }
  const first = slow.next()
  await clock.advance(100)
  grow(1)
  await clock.advance(100)
  t.match(await first, { value: { position: { index: 1 } } })
  for (let round = 0; round < 300; round += 1) {
    grow(1)
    await clock.advance(10)
  }
  t.strictSame([await read(), await read(), await read()], [3, 3, 5])
})

t.test('a reader may change what it was given', async t => {
  const { clock, grow, subscribe } = createFollowedFeed()
  const readers = [subscribe({ from: 'now' }), subscribe({ from: 'now' })].map(events => events.next())
  await clock.advance(100)
  grow(1)
  await clock.advance(100)
  const [one, other] = await Promise.all(readers)
  Object.assign(one?.value?.data as object, { text: 'mine' })
  t.match(other, { value: { data: { text: 'x'.repeat(10) } } })
})

t.test('what was opened is not kept when keys are destroyed', async t => {
  const { clock, grow, subscribe, reads, tail } = createFollowedFeed()
  const slow = subscribe({ from: 'now' })
  const fast = follow(subscribe({ from: 'now' }).batches())
  const first = slow.next()
  grow(1)
  await clock.advance(100)
  await first
  grow(1)
  await clock.advance(100)
  t.equal(fast.read.length, 2)
  const before = reads()
  tail.forget()
  const next = slow.next()
  await clock.advance(1000)
  t.match(await next, { value: { position: { index: 2 } } })
  t.equal(reads(), before + 1, 'it is read again')
})

t.test('places of many partitions are short', async t => {
  const { clock, grow, subscribe } = createFollowedFeed({})
  for (const partition of partitions) grow(partition, 1000)
  const { read } = follow(subscribe().batches())
  await clock.advance(1000)
  const place = read.at(-1)?.places.at(-1) ?? ''
  t.match(place, /^p:[\w-]{10,60}(,12:\d+)?$/)
  t.equal(parseToken(place).get(3), 1000)
})

t.test('readers rest longer while there are commands', async t => {
  const clock = createManualClock()
  let isBusy = true
  const turns = createTurns(clock, () => isBusy)
  const restOf = async (): Promise<number> => {
    const began = clock.now()
    let ended: number | undefined
    void turns.next().then(() => {
      ended = clock.now()
    })
    for (let step = 0; step < 100 && ended === undefined; step += 1) await clock.advance(1)
    return (ended ?? Number.NaN) - began
  }
  t.ok((await restOf()) >= 3)
  isBusy = false
  t.ok((await restOf()) < 1)
})
