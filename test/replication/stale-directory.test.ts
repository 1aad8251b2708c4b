// A node that starts on a stale copy of its data directory neither votes nor acknowledges. It exits and explains what to do.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { controllerPartition } from '../../src/core/partitions/partition-of.ts'
import { recover } from '../../src/features/recovery/recover.ts'
import { planRecovery, type Survivor } from '../../src/features/recovery/recovery-plan.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { createStaleDirectoryWatch, isStaleDirectory } from '../../src/replication/stale-directory.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import type { LocalStore } from '../../src/store/store.ts'
import { copyOf } from '../../src/testing/simulator/world/simulated-disk.ts'
import { counter } from '../support/counter.ts'
import {
  add,
  leaderOf,
  type Member,
  membersOf,
  required,
  settle,
  startMember,
  startUntilExit,
} from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

async function startThree(world: World): Promise<void> {
  for (const name of ['a', 'b', 'c']) await startMember(world, name)
  await settle(world)
}

const ids = Array.from({ length: 8 }, (_, n) => `acc-${n}`)
const addToAll = (node: Member): Promise<unknown> =>
  Promise.all(ids.map(id => node.execute(counter, id, add(1), { timeoutMs: 30_000 })))
const find = (world: World, peerId: string): Member =>
  required(membersOf(world).find(node => node.peerId === peerId))

/** Starts the node on this store, and returns the error with which it exits. */
function failureOn(world: World, name: string, store: LocalStore): Promise<unknown> {
  world.setDisk(name, { ...world.diskOf(name), store })
  return startUntilExit(world, name)
}

t.test('what two of three nodes acknowledged survives when one of them is reset to a stale copy', t =>
  onVirtualTime(t, async world => {
    await startThree(world)
    const [a, b, c] = ['a', 'b', 'c'].map(name => find(world, name).store) as [
      LocalStore,
      LocalStore,
      LocalStore,
    ]
    await addToAll(find(world, 'a'))
    world.kill('b')
    const older = copyOf(b)
    await startMember(world, 'b')
    await settle(world)
    await world.until(
      () => isStaleDirectory({ peerId: 'b', store: older }, { peerId: 'c', store: c }),
      'c knows that b has written more',
    )
    world.kill('c')
    await addToAll(find(world, 'a'))
    world.kill('a')
    world.kill('b')

    const left = await startMember(world, 'c')
    const alone = await failureOn(world, 'b', older)
    t.match(alone, {
      code: 'STORE_OUTDATED',
      message:
        /^memory: this data directory is a stale copy of the data of node b: .* no quorum without it: keep the data directory, .* glyn-node recover/,
    })
    t.equal(leaderOf(world, 1), undefined, 'c alone leads nothing')
    await t.rejects(left.execute(counter, 'acc-0', add(1), { timeoutMs: 500 }), { code: 'UNAVAILABLE' })

    const survivors: Survivor[] = [
      { path: 'c', peerId: 'c', store: copyOf(c) },
      { path: 'older', peerId: 'b', store: copyOf(older) },
    ]
    const plan = planRecovery(survivors)
    t.match(plan.olderCopies, [{ path: 'older', peerId: 'b' }])
    t.ok(plan.groups.every(({ action, votersLeft }) => action === 'recover' && votersLeft === 1))
    await recover(plan, survivors, { timeMs: 0 })
    const again = planRecovery(survivors)
    t.same(again.olderCopies, [], 'after recovery, the copy no longer counts as stale')
    t.ok(again.groups.every(({ action }) => action === 'keep'))

    await startMember(world, 'a')
    for (const id of ids) t.match(await left.loadAggregate(counter, id), { state: { total: 2 } }, id)
    const groups = [controllerPartition, ...left.parts.dataPartitions()]
    await world.until(
      () =>
        membersOf(world).every(({ parts }) =>
          groups.every(group => parts.table.leaderOf(group).leader !== null),
        ),
      'every node knows a leader of every partition',
    )
    const spare = await failureOn(world, 'b', older)
    t.match(spare, {
      code: 'STORE_OUTDATED',
      message:
        /They have a quorum without this node: empty this data directory, .* glyn-node members remove b, unless/,
    })
    const whole = [a, c, older].map((store, place) => ({
      path: `${place}`,
      peerId: 'acb'.charAt(place),
      store,
    }))
    t.ok(
      planRecovery(whole).groups.every(({ action }) => action === 'keep'),
      'there is nothing to recover from an older copy that nobody needs',
    )
    await addToAll(left)
    for (const { peerId, parts } of membersOf(world)) t.equal(parts.failure(), undefined, peerId)
  }),
)

t.test('the leader recognizes a copy that is only moments old', t =>
  onVirtualTime(t, async world => {
    await startThree(world)
    const leader = required(leaderOf(world, 1))
    const [follower, other] = membersOf(world).filter(node => node !== leader) as [Member, Member]
    const older = copyOf(follower.store)
    world.kill(other.peerId)
    await addToAll(leader)
    world.kill(follower.peerId)
    t.match(await failureOn(world, follower.peerId, older), { code: 'STORE_OUTDATED' })
    const stranger = { peerId: 'd', store: createMemoryStore() }
    t.ok(
      isStaleDirectory({ peerId: follower.peerId, store: older }, stranger),
      'the copy is now marked as stale',
    )
  }),
)

t.test('members of the first release, which lack the check, count as agreeing', t =>
  onVirtualTime(t, async world => {
    const { network } = world
    const [mesh, old] = ['a', 'old'].map(peerId => network.createMesh({ peerId }))
    if (mesh === undefined || old === undefined) throw new Error('two')
    createRpc({ mesh: old, clock: world.clock })
    const failures: unknown[] = []
    const watch = createStaleDirectoryWatch({
      mesh,
      rpc: createRpc({ mesh, clock: world.clock }),
      store: createMemoryStore(),
      clock: world.clock,
      log: silentLog,
      notifyMs: 10,
      members: () => ['old'],
      maySpeak: () => true,
      isLedWithout: () => true,
      onFailed: error => failures.push(error),
    })
    watch.start()
    await Promise.all([mesh.start(), old.start()])
    t.notOk(watch.hasAgreed('old'), 'a peer has not agreed before it is connected')
    await mesh.connect('/memory/old', { signal: new AbortController().signal })
    await world.until(() => watch.hasAgreed('old'), 'it agrees')
    watch.wrote()
    watch.refuse('a test says so')
    t.match(failures, [{ code: 'STORE_OUTDATED' }])
  }),
)
