// Metadata travel with a command into each of its events.
import t from 'tap'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { bankAccount, deposit, open, startBank } from './bank-node.ts'

t.test('the metadata of a command appears in the response, the history and queries', t =>
  onVirtualTime(t, async world => {
    const seen: unknown[] = []
    const node = await startBank(world, {
      queries: [
        function audit(_id, events) {
          for (const { metadata } of events) seen.push(metadata)
        },
      ],
    })
    const metadata = { user: 'ann', trace: 'trace-1' }
    const outcome = await node.execute(bankAccount, 'acc-1', open, { metadata })
    if (outcome.type === 'rejected') throw new Error(outcome.code)
    t.strictSame(outcome.events[0]?.metadata, metadata)
    await node.execute(bankAccount, 'acc-1', deposit(5))
    const events = await node.loadEvents(bankAccount, 'acc-1')
    t.strictSame(
      events.map(event => event.metadata),
      [metadata, {}],
    )
    await world.until(() => seen.length === 2, 'the query has seen both')
    t.strictSame(seen, [metadata, {}])
  }),
)

t.test('metadata values must be strings', t =>
  onVirtualTime(t, async world => {
    const node = await startBank(world)
    const metadata = { attempt: 1 } as unknown as Record<string, string>
    await t.rejects(node.execute(bankAccount, 'acc-1', open, { metadata }), {
      code: 'INVALID_ARGUMENT',
      message: /metadata attempt is 1/,
    })
  }),
)
