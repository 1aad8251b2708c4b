// Every wait of a handler, an activity or a process manager has a reason in the status.
import t from 'tap'
import { describeWork, isRoutineRetry } from '../../../src/api/readers/describe-calls.ts'
import { defineHandler } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { charge, hang, ids, pay, payAll, problemsOf, startShop, statusOf } from '../activity/orders.ts'

const filter = { eventTypes: ['Pay'] }
const kinds = {
  activity: options => charge({ timeoutMs: 600_000, ...options }),
  'ordered handler': options =>
    defineHandler({ name: 'charge', filter, handle() {}, timeoutMs: 600_000, ...options }),
}

for (const [kind, define] of Object.entries(kinds)) {
  t.test(`an ${kind} reports a call, a pause, and nothing when it is idle`, t =>
    onVirtualTime(t, async world => {
      const node = await startShop(world, define({ handle: () => world.advance(2000) }))
      await world.advance(1000)
      t.equal((await statusOf(node)).waits, undefined)
      await pay(node, 'a')
      await world.advance(500)
      t.strictSame((await statusOf(node)).waits, { call: 1 })
      await node.handlers.pause('charge')
      await world.advance(3000)
      t.strictSame((await statusOf(node)).waits, { paused: 0 })
      await pay(node, 'b')
      await world.advance(500)
      t.strictSame((await statusOf(node)).waits, { paused: 1 })
    }),
  )

  t.test(`an ${kind} reports its backoff, which is routine at first`, t =>
    onVirtualTime(t, async world => {
      const node = await startShop(world, define({ handle: () => Promise.reject(new Error('down')) }))
      await pay(node, 'a')
      await world.advance(500)
      const early = await statusOf(node)
      t.hasStrict(early, { state: 'retrying', waits: { backoff: 1 }, failedAttempts: 3 })
      t.ok(isRoutineRetry(early))
      t.equal(await problemsOf(node), '', 'the dashboard is not red')
      t.match((await node.status()).notes.join(), /charge is retrying an event: down/)
      await world.advance(5000)
      t.notOk(isRoutineRetry(await statusOf(node)))
      t.match(await problemsOf(node), /charge is .*down/)
    }),
  )

  t.test(`an ${kind} whose first attempt times out late is a problem`, t =>
    onVirtualTime(t, async world => {
      const node = await startShop(world, define({ timeoutMs: 20_000, handle: hang }))
      await pay(node, 'a')
      await world.advance(21_000)
      t.equal((await statusOf(node)).failedAttempts, 1)
      t.match(await problemsOf(node), /did not finish within 20000 ms/)
    }),
  )

  t.test(`the advice for an ${kind} that lags behind its rate limit names that limit`, t =>
    onVirtualTime(t, async world => {
      const node = await startShop(world, define({ rateLimit: '1/m' }))
      await payAll(node, ids(20))
      await world.until(async () => (await problemsOf(node)) !== '', 'it lags', {
        withinMs: 600_000,
        everyMs: 10_000,
      })
      t.same(Object.keys((await statusOf(node)).waits), ['rate-limit'])
      t.match(await problemsOf(node), /it waits for the rate limit\. Raise its rateLimit/)
    }),
  )
}

t.test('calls that wait for a slot are told apart from the rate limit', t =>
  onVirtualTime(t, async world => {
    const node = await startShop(world, charge({ concurrency: 2, rateLimit: '100/s', handle: hang }))
    await payAll(node, ids(5))
    await world.advance(1000)
    const status = await statusOf(node)
    t.strictSame(status.waits, { call: 2, concurrency: 3 })
    t.match(describeWork(status, 0), [
      '2 calls in progress',
      /^3 events waiting for a free slot.*raise its concurrency/,
    ])
  }),
)
