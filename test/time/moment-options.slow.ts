// An option that takes a time as a string also takes a Date and Temporal's dates.
import t from 'tap'
import { defineAggregate } from '../../src/index.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const counter = defineAggregate({
  type: 'counter',
  emptyState: 0,
  handle: () => ({ type: 'Added', data: {} }),
  apply: count => count + 1,
})

for (const [name, momentAt] of [
  ['Date', (timeMs: number) => new Date(timeMs)],
  ['Instant', Temporal.Instant.fromEpochMilliseconds],
  [
    'ZonedDateTime',
    (timeMs: number) => new Temporal.ZonedDateTime(BigInt(timeMs) * 1_000_000n, 'Asia/Tokyo'),
  ],
] as const)
  t.test(`at, expires and from accept a ${name}`, t =>
    onVirtualTime(t, async world => {
      const node = await world.start('a', { aggregates: [counter], partitions: 1 })
      await node.execute('counter', 'c', { type: 'Add', data: {} })
      await world.advance(1000)
      const betweenMs = world.clock.wallTime()
      await world.advance(1000)
      await node.execute('counter', 'c', { type: 'Add', data: {} })
      t.equal((await node.loadAggregate('counter', 'c', { at: momentAt(betweenMs) })).state, 1)
      t.match(await node.tokens.create('ci', { may: ['metrics'], expires: momentAt(betweenMs + 60_000) }), {
        expires: new Date(betweenMs + 60_000).toISOString(),
      })
      await node.consumers.create('bills', { from: momentAt(betweenMs) })
      t.match(await node.consumers.pull('bills'), { events: [{ sequence: 2 }] })
    }),
  )
