// `subscribers`: which nodes run which queries.
import t from 'tap'
import type { NodeSubscribers } from '../../src/api/node-api.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'
import { balance, recorder, startBank } from './bank-node.ts'

t.test('subscribers lists the queries of every node', t =>
  onVirtualTime(t, async world => {
    const { query } = recorder()
    const first = await startBank(world, { name: 'a', queries: [balance] })
    const second = await startBank(world, {
      name: 'b',
      queries: [balance, query],
    })
    const wanted = [
      ['a', ['balance']],
      ['b', ['balance', 'query']],
    ]
    for (const node of [first, second]) {
      let found: readonly NodeSubscribers[] = []
      await world.until(async () => {
        found = await node.subscribers()
        return found.length === 2 && found.every(({ state }) => state === 'known')
      }, 'both are known')
      t.strictSame(
        found.map(({ name, queries }) => [name, queries.map(one => one.name)]),
        wanted,
      )
    }
    await world.stop('b')
    const [, gone] = await first.subscribers({ timeoutMs: 500 })
    t.match(gone, { name: 'b', state: 'unknown', error: String }, 'who does not answer is named')
  }),
)
