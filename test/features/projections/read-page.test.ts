// A projection's pages report a stalled partition, and give every partition its turn.
import t from 'tap'
import type { Clock } from '../../../src/core/clock.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { readPage } from '../../../src/features/projections/read-page.ts'
import { subscribeToFeed } from '../../../src/features/subscriptions/subscription.ts'
import type { Feed } from '../../../src/pubsub/feed.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { catchUp, createMemoryDatabase, pay, till } from './memory-database.ts'

/** Reads a page from two partitions with one excluded entry each. Partition 1 fails with `error`. */
function readFailing(clock: Clock, error: Error, from: Record<number, number>) {
  const feed = {
    heads: () => new Map([1, 2].map(partition => [partition, 1])),
    async read(partition: number) {
      if (partition === 1) throw error
      return { events: [], throughIndex: 1 }
    },
    onAdvance: () => () => {},
  } as unknown as Feed
  return readPage(
    {
      clock,
      feed,
      subscribe: (options, paging) =>
        subscribeToFeed(feed, { ...options, paging, clock, partitions: [1, 2] }),
    },
    {
      from: new Map(Object.entries(from).map(([partition, index]) => [Number(partition), index])),
      filter: {},
      max: 10,
      waitMs: 300,
      rotation: 0,
      signal: undefined,
    },
  )
}

for (const [cause, error] of [
  ['a missing key', new GlynError('KEY_UNAVAILABLE', 'no member has the key')],
  ['a failed archive', new GlynError('UNAVAILABLE', 'the archive is down', { details: { archive: 'a' } })],
] as const)
  t.test(`${cause} fails a page only if the page makes no progress`, t =>
    onVirtualTime(t, async ({ clock }) => {
      t.same((await readFailing(clock, error, {})).positions, new Map([[2, 1]]))
      await t.rejects(readFailing(clock, error, { 2: 1 }), { code: error.code, message: error.message })
      t.same((await readFailing(clock, error, { 1: 1, 2: 1 })).events, [], 'an idle page is no failure')
    }),
  )

t.test("with `order: 'partition'`, a backlog in one partition does not starve the others", t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [till], partitions: 2 })
    for (let id = 0; id < 20; id += 1) await node.execute('till', `t-${id}`, pay(1))
    const database = createMemoryDatabase()
    await catchUp(node, database, { max: 1, order: 'partition' })
    const partitions = database.events().map(({ position }) => position.partition)
    t.same(partitions.slice(0, 4), [1, 2, 1, 2])
    t.equal(database.cents(), 20)
  }),
)
