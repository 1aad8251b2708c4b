// `findSubject` is complete on every node, although only a majority is certain to have each key.
import t from 'tap'
import { healAll } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { customer, tell } from './customers.ts'

const options = { partitions: 1, aggregates: [customer] }

for (const engine of ['raft', 'database'] as const)
  t.test(`a node that was cut off finds the keys that it missed, with the engine ${engine}`, t =>
    onVirtualTime(
      t,
      async world => {
        const a = await world.start('a', options)
        await world.start('b', options)
        const c = await world.start('c', options)
        if (engine === 'raft') await world.untilVoters(a, 3)
        t.strictSame(await c.findSubject('person-1'), { isForgotten: false, aggregates: [] })
        for (const other of world.nodes()) if (other !== c) world.network.cut(c.peerId, other.peerId)
        await world.advance(10_000)
        await tell(a, '1', 'Register', { name: 'Ann' })
        const [{ key }] = await a.loadEvents('customer', '1')
        if (engine === 'raft') {
          await t.rejects(c.findSubject('person-1'), { code: 'UNAVAILABLE' }, 'a minority cannot know')
          healAll(world)
          await world.until(() => c.heads().then(Boolean, () => false), 'c is connected', { everyMs: 10 })
        }
        t.strictSame(await c.findSubject('person-1'), {
          isForgotten: false,
          aggregates: [{ type: 'customer', id: '1', keys: [key] }],
        })
      },
      { engine },
    ),
  )
