// Whole nodes write the registry, and learn from it who leads the partitions that they have no replica of.
import t from 'tap'
import {
  openPlacementRecord,
  placementKey,
  sealPlacementRecord,
} from '../../src/registry/placement-record.ts'
import { counter } from '../support/counter.ts'
import { add, idIn, leaderOf, membersOf, nextLeader, settle, startMember } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const key = placementKey('default', 1)
const { signal } = new AbortController()

/** Starts three voters and a query node. Topic messages are dropped, so only records and redirects name leaders. */
async function startWithoutTopic(world: World, aggregates = [counter]) {
  const meshes = new Map()
  for (const name of ['a', 'b', 'c', 'reader']) {
    const role = name === 'reader' ? 'query' : 'full'
    await startMember(world, name, { partitions: 1, role, aggregates }, undefined, ports => ({
      async startMesh(request) {
        meshes.set(name, await ports.startMesh(request))
        return { ...meshes.get(name), subscribe() {} }
      },
    }))
  }
  await settle(world)
  await world.advance(2000)
  const reader = membersOf(world).at(-1)
  const mesh = meshes.get('reader')
  return {
    reader,
    meshes,
    believed: () => reader.parts.table.leaderOf(1).leader,
    stored: async () =>
      openPlacementRecord(key, await mesh.getRecord(key, { signal }), { scope: 'default', mesh }),
  }
}

/** Makes a member that does not lead write a record that names itself. */
async function claimLeadership(mesh, record) {
  const value = await sealPlacementRecord({ ...record, leader: mesh.peerId, term: 1000 }, mesh)
  await mesh.putRecord(key, value, { signal })
}

t.test('a node without a replica learns a new leader from its record', t =>
  onVirtualTime(t, async world => {
    const { reader, believed, stored } = await startWithoutTopic(world)
    // The feed polls the heads, and would learn the leader from the answer.
    reader.parts.feed.stop()
    const old = leaderOf(world, 1)
    world.kill(old.peerId)
    const next = await nextLeader(world, 1, old)
    t.equal(believed(), old.peerId)
    await world.advance(1000)
    t.equal(believed(), next.peerId)
    t.match(await stored(), { leader: next.peerId, partitions: 1 })
  }),
)

t.test('a redirect overrides a wrong record, and so does the removal of its signer', t =>
  onVirtualTime(t, async world => {
    const { reader, meshes, believed, stored } = await startWithoutTopic(world)
    reader.parts.feed.stop()
    const leader = leaderOf(world, 1).peerId
    const other = ['c', 'b'].find(name => name !== leader)
    const record = await stored()
    await claimLeadership(meshes.get(other), record)
    t.equal(believed(), other)
    await reader.execute('counter', idIn(1, 1), add(1))
    t.equal(believed(), leader)

    await claimLeadership(meshes.get(other), { ...record, issuedAtMs: record.issuedAtMs + 1 })
    t.equal(believed(), other)
    world.kill(other)
    await leaderOf(world, 1).removeMember(other)
    await world.until(() => !reader.parts.lookup.isMember(other), 'the reader knows of the removal')
    t.equal(believed(), leader)
  }),
)

t.test('records name a type as soon as it is grouped', t =>
  onVirtualTime(t, async world => {
    const { reader, stored } = await startWithoutTopic(world, [{ ...counter, grouped: true }])
    await reader.execute('counter', 'team/1', add(1))
    await world.advance(2000)
    t.same((await stored()).groupedTypes, ['counter'])
  }),
)

t.test('records name the group of a type', t =>
  onVirtualTime(t, async world => {
    const { stored } = await startWithoutTopic(world, [{ ...counter, grouped: 'team' }])
    await world.advance(2000)
    t.match(await stored(), { groupedTypes: [], groupNames: { counter: 'team' } })
  }),
)
