// Members learn of `resume-writes` one after another, and no reaction may fail because of that.
import t from 'tap'
import { defineHandler } from '../../../src/index.ts'
import { startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { order, pay } from './stops.ts'

const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l']

for (const engine of ['raft', 'database'] as const)
  t.test(`with the engine ${engine}, the first calls reach leaders that have not resumed yet`, t =>
    onVirtualTime(
      t,
      async world => {
        const mail = defineHandler({
          name: 'mail',
          filter: { aggregateTypes: ['order'], eventTypes: ['Pay'] },
          startFrom: 'beginning',
          onError: 'park',
          attempts: 1,
          async handle({ aggregate }) {
            if (aggregate.id === 'slow') return await world.advance(2000)
            await Promise.all(ids.map(id => node.execute('order', `to-${id}`, { type: 'Note', data: {} })))
          },
        })
        const [node] = await startCluster(world, 3, { partitions: 6, aggregates: [order], handlers: [mail] })
        await pay(node, 'slow')
        await world.advance(100)
        const stopping = node.stopWrites()
        await world.advance(1000)
        for (const id of ids) await pay(node, id)
        await stopping
        await node.resumeWrites()
        await world.advance(3000)
        t.same(await node.handlers.parked('mail'), [])
        for (const id of ids) t.match(await node.loadAggregate('order', `to-${id}`), { sequence: ids.length })
      },
      { engine },
    ),
  )
