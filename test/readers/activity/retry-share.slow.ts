// Retries and new events share the rate limit.
import t from 'tap'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { charge, ids, payAll, startShop } from './orders.ts'

for (const [crowd, failing, fresh] of [
  ['retries', 200, 30],
  ['new events', 10, 300],
])
  t.test(`a long queue of ${crowd} leaves at least a quarter of the rate to the others`, t =>
    onVirtualTime(t, async world => {
      const attempts: number[] = []
      function handle({ aggregate }, { attempt }) {
        attempts.push(attempt)
        if (aggregate.id.startsWith('bad')) throw new Error('down')
      }
      const node = await startShop(world, charge({ rateLimit: '10/s', handle }))
      await payAll(node, ids(failing, 'bad'))
      await world.until(
        () => attempts.filter(attempt => attempt === 1).length === failing,
        'all have failed once',
      )
      await payAll(node, ids(fresh, 'good'))
      // The retries that were already queued do not count.
      await world.advance(1000)
      attempts.length = 0
      await world.advance(3000)
      const firstAttempts = attempts.filter(attempt => attempt === 1).length
      const share = Math.min(firstAttempts, attempts.length - firstAttempts) / attempts.length
      t.ok(share >= 0.25, `${firstAttempts} of ${attempts.length} calls were first attempts`)
    }),
  )
