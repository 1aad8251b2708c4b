// `publish`: a message to the queries of every node that is not an event and is stored nowhere.
import t from 'tap'
import { defineQuery } from '../../src/index.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { bankAccount, open, startBank } from './bank-node.ts'

const listener = () => {
  const heard: unknown[] = []
  const query = defineQuery({
    name: 'listener',
    handle() {},
    onMessage: ({ type, data, aggregate }) => void heard.push({ type, data, aggregate }),
  })
  return { heard, query }
}

t.test('a published message reaches the queries of every node and is not stored', t =>
  onVirtualTime(t, async world => {
    const [a, b] = [listener(), listener()]
    const first = await startBank(world, { name: 'a', queries: [a.query] })
    await startBank(world, { name: 'b', queries: [b.query] })
    await first.execute(bankAccount, 'acc-1', open)
    const aggregate = { type: 'bank_account', id: 'acc-1' }
    // Gossip needs a moment until both know each other's subscription.
    await world.until(async () => {
      await first.publish({ type: 'RateChanged', data: { rate: 1.5 }, aggregate })
      return a.heard.length > 0 && b.heard.length > 0
    }, 'both were told')
    for (const { heard } of [a, b])
      t.strictSame(heard[0], { type: 'RateChanged', data: { rate: 1.5 }, aggregate })
    t.equal((await first.loadEvents(bankAccount, 'acc-1')).length, 1)
    await t.rejects(first.publish({ type: '' }), { code: 'INVALID_ARGUMENT' })
  }),
)

t.test('a subscriber receives committed events', t =>
  onVirtualTime(t, async world => {
    const node = await startBank(world)
    const live = node.subscribe({ from: 'start', filter: { aggregates: [bankAccount] } })
    await node.execute(bankAccount, 'acc-1', open)
    for await (const event of live) {
      t.match(event, { type: 'AccountOpened', sequence: 1 })
      break
    }
  }),
)
