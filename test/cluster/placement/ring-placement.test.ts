// The placement that the controller computes with `placement=ring`.
import t from 'tap'
import { applyControllerCommand, emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { placementChanges } from '../../../src/cluster/placement/wanted-placement.ts'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'

const join = (peerId: string, fields = {}) => ({
  type: 'put-node',
  node: {
    peerId,
    storageId: 's',
    name: peerId,
    role: 'full',
    state: 'active',
    addresses: [],
    level: 9,
    ...fields,
  },
})

function after(state, ...commands) {
  const changed = commands.reduce(applyControllerCommand, state)
  return applyControllerCommand(changed, { type: 'place', wanted: placementChanges(changed) })
}

const ringOf = (size: number, fieldsOf = (_: number) => ({}), replicas = 3) =>
  after(
    emptyClusterState,
    { type: 'form', settings: { clusterId: 'c', topic: 't', scope: 's', partitions: 32, replicas } },
    ...Array.from({ length: size }, (_, index) => join(`n${index}`, fieldsOf(index))),
    { type: 'raise-level', level: 9 },
    { type: 'choose-placement', strategy: 'ring' },
  )

/** By partition, with the leader first. */
const holdersOf = (state): string[][] =>
  [...state.wanted.values()].map(({ voters, learners }) => [...voters, ...learners].map(peerIdOf))
const inZones = (zones: number) => (index: number) => ({ zone: `z${index % zones}` })

t.test('each node has two peers and an even share, also in three equal zones', async t => {
  for (const state of [4, 5, 6, 9, 30].map(size => ringOf(size)).concat(ringOf(9, inZones(3)))) {
    const [nodes, holders] = [[...state.nodes.keys()], holdersOf(state)]
    const peersOf = (node: string) =>
      new Set(
        holders.flatMap(([leader, ...rest]) =>
          leader === node ? rest : rest.includes(node) ? [leader] : [],
        ),
      )
    const shares = nodes.map(node => holders.filter(all => all.includes(node)).length)
    t.same(new Set(nodes.map(node => peersOf(node).size)), new Set([2]))
    t.ok(Math.max(...shares) - Math.min(...shares) <= 1, `${shares}`)
  }
})

t.test(
  'a failure moves only the replicas of the failed member, and its replacement gets exactly those',
  async t => {
    for (const state of [
      ringOf(4),
      ringOf(9),
      ringOf(7, inZones(3)),
      ringOf(6, inZones(2)),
      ringOf(8, undefined, 5),
    ])
      for (const { peerId, zone } of state.nodes.values()) {
        const before = holdersOf(state)
        const failed = after(state, { type: 'mark-node', peerId, isMissing: true })
        const moved = holdersOf(failed).flatMap((now, index) =>
          before[index].filter(one => !now.includes(one)),
        )
        t.same(
          moved,
          before.flat().filter(one => one === peerId),
        )
        const replaced = after(failed, join('new', { zone, replaces: peerId }), {
          type: 'remove-node',
          peerId,
        })
        t.same(
          holdersOf(replaced),
          before.map(all => all.map(one => (one === peerId ? 'new' : one))),
        )
      }
  },
)

t.test('zones and full copies outrank an even share', async t => {
  const smallZones = ringOf(8, index => ({ zone: `z${Math.min(index, 2)}` }))
  t.same(
    holdersOf(smallZones).filter(all => !all.includes('n0') || !all.includes('n1')),
    [],
  )
  const oneKeeper = ringOf(8, index => (index === 0 ? {} : { oldEvents: 'offloaded' }))
  t.same(
    holdersOf(oneKeeper).filter(all => !all.includes('n0')),
    [],
  )
})
