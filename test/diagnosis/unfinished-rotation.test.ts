// A node that a rotation of the cluster secret has forgotten keeps working, so only `status` can reveal it.
import t from 'tap'
import { createSwarmKey } from '../../src/platform/swarm-key.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

t.test('status names the members that still have two secrets', t =>
  onVirtualTime(t, async world => {
    const [old, next] = [Buffer.from(createSwarmKey()), Buffer.from(createSwarmKey())]
    const a = await world.start('a', { partitions: 1, secret: next })
    await world.start('b', { secret: old, nextSecret: next })
    await world.advance(10_000)
    const notes = (await a.status()).notes.filter(note => note.includes('secret'))
    t.match(notes, [/^node b has two cluster secrets.*finish the three passes/])
  }),
)
