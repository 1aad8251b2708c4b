// The choice of holders, as a pure function of the cluster state and the members' reports.
import t from 'tap'
import { applyControllerCommand, emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { planCopies } from '../../../src/features/placed-queries/plan-copies.ts'

/** A cluster whose nodes follow each placement at once. `down` holds the time for which a node has been silent. */
function clusterOf(queries: Record<string, number>, settings = {}) {
  let state = { ...emptyClusterState, settings }
  const down = new Map<string, number>()
  const holdersOf = (query: string) => state.queryPlacements.get(query)?.holders ?? []
  const reportOf = (peerId: string) =>
    Object.entries(queries).map(([name, copies]) => {
      return { name, formerly: name, copies, state: holdersOf(name).includes(peerId) ? 'ready' : 'none' }
    })
  return {
    down,
    holdersOf,
    placements: () => state.queryPlacements,
    loads: () =>
      [...state.nodes.keys()].map(
        id => Object.keys(queries).filter(query => holdersOf(query).includes(id)).length,
      ),
    add(peerId: string, fields = {}) {
      const node = { peerId, name: peerId, role: 'full', state: 'active', ...fields }
      state = { ...state, nodes: new Map(state.nodes).set(peerId, node) }
    },
    /** Returns the number of copies that were built. */
    settle(): number {
      let built = 0
      for (let round = 0; round < 100; round += 1) {
        const reports = new Map(
          [...state.nodes.keys()].filter(id => !down.has(id)).map(id => [id, reportOf(id)]),
        )
        const changes = planCopies(state, { reports, absentMs: (_, id) => down.get(id) ?? 0 })
        if (changes.size === 0) return built
        for (const [query, placement] of changes) {
          built += placement?.holders.filter(id => !holdersOf(query).includes(id)).length ?? 0
          state = applyControllerCommand(state, { type: 'place-query', query, placement })
        }
      }
      throw new Error('the placement does not settle')
    },
  }
}

t.test('copies are spread by count, and a new node takes over only its share', async t => {
  const cluster = clusterOf(Object.fromEntries(Array.from({ length: 12 }, (_, n) => [`q${n}`, 2])))
  for (const id of 'abc') cluster.add(id)
  t.equal(cluster.settle(), 24)
  t.same(cluster.loads(), [8, 8, 8])
  cluster.add('d')
  t.equal(cluster.settle(), 6)
  t.same(cluster.loads(), [6, 6, 6, 6])
})

t.test('zones outrank the count, and a copy moves when another zone appears', async t => {
  const cluster = clusterOf({ one: 2, two: 2, three: 2 })
  for (const id of 'abc') cluster.add(id, { zone: 'east' })
  cluster.settle()
  cluster.add('d', { zone: 'west' })
  cluster.settle()
  t.same(cluster.loads(), [1, 1, 1, 3])
})

t.test('a query node is preferred among equals, and a small cluster has as many copies as nodes', async t => {
  const cluster = clusterOf({ one: 1, wide: 9 })
  for (const id of 'abcd') cluster.add(id, { role: id === 'c' ? 'query' : 'full' })
  cluster.settle()
  t.same([cluster.holdersOf('one'), cluster.holdersOf('wide')], [['c'], [...'abcd']])
})

t.test('a copy waits for replace-after, but the last one only for half a minute', async t => {
  for (const [copies, replaceAfterMs, limitMs] of [
    [2, undefined, 600_000],
    [2, 5000, 5000],
    [1, undefined, 30_000],
    [1, 0, 30_000],
    [2, 0, Number.MAX_SAFE_INTEGER],
  ]) {
    const cluster = clusterOf({ one: copies }, { replaceAfterMs })
    for (const id of 'abc') cluster.add(id)
    cluster.settle()
    const [lost] = cluster.holdersOf('one')
    cluster.down.set(lost, limitMs - 1)
    t.equal(cluster.settle(), 0)
    cluster.down.set(lost, limitMs)
    t.equal(cluster.settle(), limitMs === Number.MAX_SAFE_INTEGER ? 0 : 1)
  }
})

t.test('a placement is removed only when every member has said that it needs none', async t => {
  const queries = { one: 1 }
  const cluster = clusterOf(queries)
  for (const id of 'ab') cluster.add(id)
  cluster.settle()
  queries.one = undefined
  cluster.down.set('b', 1000)
  cluster.settle()
  t.equal(cluster.placements().size, 1)
  cluster.down.clear()
  cluster.settle()
  t.equal(cluster.placements().size, 0)
})
