// With `stopDelayMs`, a stopping node is not ready for a while, but works as usual.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createNodeShutdown } from '../../src/node/node-shutdown.ts'
import { checkNodeOptions } from '../../src/options/check-node-options.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { counter } from '../support/counter.ts'
import { add } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const options = { aggregates: [counter], partitions: 2 }

t.test('the node serves during the delay, and stops after it', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { ...options, stopDelayMs: 60_000 })
    await world.until(() => node.readiness().isReady, 'it is ready')
    const closed = node.close()
    t.match(node.readiness(), { isReady: false, reason: 'it is stopping' })
    await world.advance(59_000)
    t.match(await node.execute('counter', 'c', add(1)), { type: 'accepted' })
    await closed
    await t.rejects(node.execute('counter', 'c', add(1)), { code: 'SHUTTING_DOWN' })
  }),
)

t.test('there is no delay by default', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const startedMs = world.clock.now()
    await node.close()
    t.ok(world.clock.now() - startedMs < 1000)
  }),
)

t.test('the delay must be a number of at most ten minutes', async t => {
  for (const stopDelayMs of [-1, 600_001, Number.NaN, '5s'])
    t.throws(() => checkNodeOptions({ topic: 'bank', stopDelayMs }), {
      code: 'INVALID_ARGUMENT',
      message: /^stopDelayMs is .*from 0 to 600000/,
    })
})

for (const [what, end] of Object.entries({
  'a fatal error': shutdown => shutdown.fail(new Error('the disk is gone')),
  'a removal': shutdown => shutdown.removed(new Error('removed'), { hasLeft: false }),
})) {
  t.test(`${what} ends the delay, and nothing is handed over`, async t => {
    const steps: string[] = []
    const shutdown = createNodeShutdown(
      { log: silentLog, stopDelayMs: 60_000, onStopping: () => steps.push('refuse calls') },
      createManualClock(),
    )
    shutdown.onClose(() => void steps.push('close'))
    shutdown.started(async () => void steps.push('hand over'))
    const closed = shutdown.close()
    t.strictSame(steps, [])
    end(shutdown)
    await closed
    t.strictSame(steps.sort(), ['close', 'refuse calls'])
  })
}
