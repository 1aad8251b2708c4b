// A node that has just joined knows about older events, although it has no replica of them yet.
import t from 'tap'
import type { EventEnvelope } from '../../src/core/events/event.ts'
import { bankAccount } from '../support/bank.ts'
import { gather } from '../support/gather.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

async function firstOf(events: AsyncIterable<EventEnvelope>): Promise<string | undefined> {
  for await (const { id } of events) return id
  return undefined
}

t.test('on a node that has just joined, a subscription from "now" skips the older events', t =>
  onVirtualTime(t, async world => {
    const options = { aggregates: [bankAccount] }
    const first = await world.start('first', options)
    const open = (id: string) => first.execute('bank_account', id, { type: 'OpenAccount', data: {} })
    for (const id of ['a', 'b', 'c', 'd', 'e']) await open(id)
    const joined = await Promise.all(
      (['query', 'full'] as const).map(role => world.start(role, { ...options, role })),
    )
    const followed = joined.map(node => node.subscribe({ from: 'now' }))
    for (const node of joined)
      t.equal(
        (await gather(node.subscribe({ from: 'start', until: 'now' }))).length,
        5,
        'it reads the older events',
      )
    await open('f')
    for (const events of followed)
      t.equal(await firstOf(events), 'bank_account/f/1', 'it starts after the older events')
  }),
)
