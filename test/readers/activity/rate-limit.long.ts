// The nodes of a cluster share the rate limit of an activity or a handler.
import t from 'tap'
import { defineHandler } from '../../../src/index.ts'
import { startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { charge, ids, optionsOf, payAll } from './orders.ts'

const handler = (options = {}) =>
  defineHandler({ name: 'charge', filter: { eventTypes: ['Pay'] }, ...options })

for (const [what, define] of [
  ['an activity', charge],
  ['a handler', handler],
])
  t.test(`the rate limit of ${what} holds for three nodes together, and retries count`, t =>
    onVirtualTime(t, async world => {
      const startedMs = []
      function handle(_, { attempt }) {
        startedMs.push(world.clock.now())
        if (attempt === 1 && startedMs.length % 5 === 0) throw new Error('once more')
      }
      const [node] = await startCluster(
        world,
        3,
        optionsOf(define({ rateLimit: '100/s', handle }), { partitions: 6 }),
      )
      await payAll(node, ids(1500))
      await world.advance(11_000)
      const count = startedMs.filter(ms => ms < startedMs[0] + 10_000).length
      t.ok(count >= 800 && count <= 1100, `${count} calls in ten seconds`)
    }),
  )
