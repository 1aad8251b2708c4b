// A health check waits for other members, and its own node can stop meanwhile.
import t from 'tap'
import { counter } from '../support/counter.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

t.test('a status that outlasts its node rejects, instead of reading the closed store', t =>
  onVirtualTime(t, async world => {
    const options = { aggregates: [counter], partitions: 1 }
    await world.start('a', options)
    const node = await world.start('b', options)
    await world.advance(1000)
    world.network.mute('a', 'b')
    const rejected = t.rejects(node.status(), { code: 'SHUTTING_DOWN' })
    await node.close()
    await rejected
  }),
)
