// A query that nobody reads handles a stream of events in fewer batches, without making any reader wait longer.
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, record, totals } from '../live-queries/totals.ts'

interface Stream {
  readonly node: GlynNode
  /** Sends a command every 5 ms. Returns the most events that the query had not handled just before a command. */
  send(count: number): Promise<number>
}

const withStream = (t: Test, body: (stream: Stream) => Promise<void>) =>
  onVirtualTime(t, async world => {
    const plain = totals()
    let sent = 0
    let handled = 0
    const handle: typeof plain.handle = (id, events, context) => {
      handled += events.length
      plain.handle(id, events, context)
    }
    const queries = [totals({}, { handle })]
    const node = await world.start('a', { aggregates: [counter], queries, partitions: 1 })
    await world.until(() => node.readiness().isReady, 'the node is ready')
    await body({
      node,
      async send(count) {
        let lagMax = 0
        for (const last = sent + count; sent < last; sent += 1) {
          await world.advance(5)
          lagMax = Math.max(lagMax, sent - handled)
          await add(node, 'c-1')
        }
        return lagMax
      },
    })
  })

t.test('a question without a position token sees the events that the query had collected', t =>
  withStream(t, async ({ node, send }) => {
    const lag = await send(100)
    t.ok(lag > 5 && lag <= 20, `the query collected ${lag} events`)
    t.equal(await node.query('totals', 'of', { id: 'c-1' }), 100)
    t.ok((await send(100)) <= 2, 'the query keeps up after a question')
  }),
)

t.test('a watched query keeps its normal pace', t =>
  withStream(t, async ({ node, send }) => {
    record(node.watch('totals', 'of', { id: 'c-1' }))
    t.ok((await send(600)) <= 2)
  }),
)
