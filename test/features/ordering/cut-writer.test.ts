// The first cut orders all earlier events, even those that its writer has not seen yet. Later cuts are written more often while a reader waits.

import t from 'tap'
import type { Outcome } from '../../../src/core/aggregate/outcome.ts'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createCutWriter } from '../../../src/features/ordering/cut-writer.ts'
import type { RaftStatus } from '../../../src/raft/raft.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { add, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('a node that has just started asks the leaders how far the old history goes', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', { partitions: 3 })
    for (const id of 'bgjl') await node.execute('counter', id, add(1))
    const { feed, engine, logCopy, host } = node.parts
    const ends = feed.heads()
    const heard = new Map([...ends].map(([partition, index]) => [partition, partition === 1 ? index : 0]))
    const written = Promise.withResolvers<unknown>()
    const writer = createCutWriter({
      clock: world.clock,
      log: silentLog,
      engine,
      store: node.store,
      headOf: logCopy.head,
      feed: { read: feed.read, heads: () => heard, updateHead: (...head) => void heard.set(...head) },
      host: () => ({
        execute(partition, envelope) {
          written.resolve(envelope.command.data)
          return host.execute(partition, envelope)
        },
      }),
      list: () => 'list',
      isOn: () => true,
      mayMerge: () => false,
    })
    writer.poll()
    const { reaches } = (await written.promise) as { readonly reaches: readonly [number, number][] }
    t.same([...new Map(reaches)].sort(), [...ends])
    writer.stop()
  }),
)

t.test('there is a cut each second, and twenty while somebody waits for them', async t => {
  const clock = createManualClock()
  const heads = new Map<number, number>()
  let cuts = 0
  const unused = (): never => {
    throw new Error('only the first cut reads anything')
  }
  const writer = createCutWriter({
    clock,
    log: silentLog,
    headOf: unused,
    list: () => 'list',
    isOn: () => true,
    mayMerge: () => false,
    feed: { heads: () => heads, read: unused, updateHead: unused },
    engine: { status: () => ({ role: 'leader', canServe: true, term: 1 }) as RaftStatus },
    store: { readAggregate: () => [{} as StoredEvent] },
    host: () => ({
      async execute() {
        cuts += 1
        return { type: 'accepted', position: { partition: 1, index: cuts } } as Outcome
      },
    }),
  })
  t.teardown(writer.stop)
  /** In two seconds, while commands are committed all the time. */
  const count = async (): Promise<number> => {
    const before = cuts
    for (let ms = 0; ms < 2000; ms += 10) {
      heads.set(2, (heads.get(2) ?? 0) + 1)
      writer.poll()
      await clock.advance(10)
    }
    return cuts - before
  }
  await count()
  t.equal(await count(), 2)
  writer.markAwaited()
  t.equal(await count(), 40)
  await count()
  await count()
  t.equal(await count(), 2, 'nobody has waited for five seconds')
})
