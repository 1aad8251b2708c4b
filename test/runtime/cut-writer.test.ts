// The first cut sorts all that was there before it, also where its writer has heard of none of that yet.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createCutWriter } from '../../src/runtime/parts/cut-writer.ts'
import { createMemoryCluster } from './memory-cluster.ts'
import { settle } from './settle.ts'

t.test('a node that has just started asks the leaders how far the old history goes', async t => {
  const cluster = createMemoryCluster({ partitions: 3, replicas: 1 })
  t.teardown(() => cluster.stop())
  const node = await cluster.start('a')
  await settle(cluster)
  for (const id of 'bgjl') await node.execute(id, { type: 'Add', data: { by: 1 } })
  const { feed, engine, logCopy, host } = node.parts
  const ends = feed.heads()
  const heard = new Map([...ends].map(([partition, index]) => [partition, partition === 1 ? index : 0]))
  const written = Promise.withResolvers<unknown>()
  const writer = createCutWriter({
    ...{ clock: systemClock, log: silentLog, engine, store: node.store, headOf: logCopy.head },
    feed: { read: feed.read, heads: () => heard, updateHead: (...head) => void heard.set(...head) },
    host: () => ({
      execute(partition, envelope) {
        written.resolve(envelope.command.data)
        return host.execute(partition, envelope)
      },
    }),
    list: () => 'list',
    isOn: () => true,
  })
  t.teardown(writer.stop)
  writer.look()
  const { reaches } = (await written.promise) as { readonly reaches: readonly [number, number][] }
  t.same([...new Map(reaches)].sort(), [...ends])
})
