// Preferred leaders are balanced by count, without moving a replica.
import t from 'tap'
import { type ClusterNode, type ClusterState, emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { placementChanges } from '../../../src/cluster/placement/wanted-placement.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

function clusterOf(
  count: number,
  partitions: number,
  fieldsOf: (index: number) => Partial<ClusterNode> = () => ({}),
): ClusterState {
  const nodes = Array.from({ length: count }, (_, index): [string, ClusterNode] => {
    const peerId = `node-${index}`
    const node = { peerId, storageId: 'disk', name: peerId, role: 'full', state: 'active', level: 6 } as const
    return [peerId, { ...node, addresses: [], ...fieldsOf(index) }]
  })
  const settings = { clusterId: 'c', topic: 't', scope: 's', partitions, replicas: 3 }
  return { ...emptyClusterState, level: 5, settings, nodes: new Map(nodes) }
}

const votersOf = (state: ClusterState) => Object.values(placementChanges(state)).map(({ voters }) => voters)

/** The number of leaderships of each node that votes somewhere, in ascending order. */
function countsOf(state: ClusterState): number[] {
  const all = votersOf(state)
  return [...new Set(all.flat())]
    .map(id => all.filter(([leader]) => leader === id).length)
    .sort((a, b) => a - b)
}

t.test('the counts of two voters differ by at most one', async t => {
  for (const [nodes, partitions] of [
    [3, 32],
    [5, 4],
    [10, 32],
    [30, 32],
    [30, 1024],
  ]) {
    const counts = countsOf(clusterOf(nodes, partitions))
    t.ok(counts.at(-1) - counts[0] <= 1, `${nodes} nodes, ${partitions} partitions: ${counts}`)
  }
})

t.test('a missing voter gets no leadership', async t => {
  const state = clusterOf(3, 32, index => ({ isMissing: index === 0 }))
  t.same(countsOf(state), [0, 16, 16])
})

t.test('the result does not depend on the order of joining, and is not revised', async t => {
  const state = clusterOf(10, 32)
  const wanted = placementChanges(state)
  t.same(placementChanges({ ...state, nodes: new Map([...state.nodes].reverse()) }), wanted)
  const recorded = new Map(Object.entries(wanted).map(([partition, one]) => [Number(partition), one]))
  t.same(placementChanges({ ...state, wanted: recorded }), {})
})

t.test('running nodes end up with equal shares, and explain says why', t =>
  onVirtualTime(t, async world => {
    const names = ['a', 'b', 'c', 'd']
    const a = await world.start('a', { partitions: 20 })
    for (const name of names.slice(1)) await world.start(name)
    const shares = () =>
      names.map(name => {
        const { engine, dataPartitions } = world.partsOf(name)
        return dataPartitions().filter(partition => engine.status(partition)?.role === 'leader').length
      })
    await world.until(
      () => shares().every(count => count === 5),
      () => `five leaderships each: ${shares()}`,
    )
    const reasons = []
    for (let id = 0; id < 100; id += 1) reasons.push(...(await a.explain('counter', `c-${id}`)).why)
    t.match(
      reasons.join('\n'),
      /\w ranks first, but \w is the preferred leader, so that all nodes lead about/,
    )
  }),
)
