// The search for a marker is synchronous, and every new leader makes it, also in a cluster that never stops.
import t from 'tap'
import { createWriteGate, markerSearchMax } from '../../../src/aggregates/write-gate.ts'
import { cutsPartition } from '../../../src/core/history/event-order.ts'
import { gather } from '../../support/gather.ts'
import { add, entriesOf, idIn, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('a leader does not read the whole log of a partition that has only cuts', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', { partitions: 2 })
    await node.execute('counter', idIn(2, 2), add(1))
    await gather(node.subscribe({ from: 'start', until: 'now', order: 'cluster' }))
    const cut = entriesOf(node, cutsPartition).findLast(({ kind }) => kind === 'command')

    let reads = 0
    function entries() {
      reads += 1
      return [cut]
    }
    const journal = { canServe: () => true, commits: { index: () => 100_000 } }
    const init = { state: () => node.parts.state().writes, logOf: () => ({ entries }) }
    const gate = createWriteGate(init, { of: partition => ({ partition, journal }) })
    t.same([gate.stageOf(cutsPartition), reads], ['open', markerSearchMax])
  }),
)
