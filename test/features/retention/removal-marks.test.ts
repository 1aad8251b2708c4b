// A node that was away has not heard of removals, and its log has them only after it has caught up.

import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createRemovalMarks } from '../../../src/features/retention/removal-marks.ts'
import { createMemoryStore } from '../../../src/store/memory/memory-store.ts'
import { batchOf, createChain } from '../../store/entries.ts'
import { membersOver } from '../../support/reader-stubs.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

type Init = Parameters<typeof createRemovalMarks>[0]

t.test('what a node gets after its start is gone within seconds, and not after a minute', t =>
  onVirtualTime(t, async world => {
    const store = createMemoryStore()
    const chain = createChain()
    chain.command('gone')
    chain.command('gone', { type: 'glyn.Removed', data: '{"through":1}' })
    let commitIndex = 0
    let looks = 0
    const marks = createRemovalMarks({
      members: membersOver('a'),
      clock: world.clock,
      log: silentLog,
      store,
      replicasOf: () => [],
      engine: {
        status: () => ({ commitIndex, durableIndex: commitIndex }),
        group: () => undefined,
      } as unknown as Init['engine'],
      dataPartitions() {
        looks += 1
        return [1]
      },
    })
    marks.start()
    await world.until(() => looks > 0, 'it has looked at its start')
    const hardState = { term: 1, vote: null, commit: 2 }
    await store.write(batchOf({ partitions: [{ partition: 1, hardState, entries: chain.entries }] }))
    commitIndex = 2
    const range = { afterIndex: 0, throughIndex: 2, limit: 9 }
    await world.until(() => store.readPartition(1, range).events.length === 1, 'it is gone', {
      withinMs: 20_000,
    })
    t.match(store.readPartition(1, range).events, [{ type: 'glyn.Removed' }])
  }),
)

t.test('so is what was committed before it was written here', t =>
  onVirtualTime(t, async world => {
    const store = createMemoryStore()
    const chain = createChain()
    chain.command('gone')
    chain.command('gone', { type: 'glyn.Removed', data: '{"through":1}' })
    let durableIndex = 0
    let cacheDrops = 0
    let looks = 0
    const marks = createRemovalMarks({
      members: membersOver('a'),
      clock: world.clock,
      log: silentLog,
      store,
      replicasOf: () => [],
      engine: {
        status: () => ({ commitIndex: 2, durableIndex }),
        group: () => ({ dropCache: () => (cacheDrops += 1) }),
      } as unknown as Init['engine'],
      dataPartitions() {
        looks += 1
        return [1]
      },
    })
    marks.start()
    await world.until(() => looks > 0, 'it has looked at its start')
    const hardState = { term: 1, vote: null, commit: 2 }
    await store.write(batchOf({ partitions: [{ partition: 1, hardState, entries: chain.entries }] }))
    durableIndex = 2
    await marks.scan(1)
    const { events } = store.readPartition(1, { afterIndex: 0, throughIndex: 2, limit: 9 })
    t.same(
      events.map(({ type }) => type),
      ['glyn.Removed'],
    )
    t.equal(cacheDrops, 1, "the events also leave the replica's cache")
  }),
)
