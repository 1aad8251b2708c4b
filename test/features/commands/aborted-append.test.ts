// An append leaves the node's bounded queue exactly once, also if its answer arrives after the caller has given up.
import t from 'tap'
import { createAppender } from '../../../src/features/commands/appender.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const append = {
  aggregate: { type: 'counter', id: 'c' },
  expectedSequence: 0,
  commandId: 'once',
  timeMs: 1,
  metadata: '{}',
  events: [{ type: 'Added', version: 1, data: '{"by":1}' }],
}

t.test('an append that is aborted in flight is written, and frees its place in the queue only once', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a')
    const { router, partitionOf, host, remote } = node.parts
    const caller = new AbortController()
    const appender = createAppender({
      router,
      clock: world.clock,
      partitionOf,
      here(partition, appends) {
        caller.abort()
        return host.append(partition, appends)
      },
      there: remote.append,
    })
    await t.rejects(appender.append([append], { timeoutMs: 5000, signal: caller.signal }), {
      code: 'TIMEOUT',
    })
    t.equal(appender.pendingCount(), 0)
    await world.advance(1000)
    t.match(await node.loadAggregate('counter', 'c'), { state: { total: 1 } })
    t.equal(appender.pendingCount(), 0, 'a negative count would raise the limit of the queue')
  }),
)
