// A leader cannot read old entries that other replicas need. Its node keeps running.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import type { LocalStore } from '../../../src/store/store.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  healAll,
  isolate,
  leaderOf,
  type Member,
  membersOf,
  required,
  settle,
  startMember,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

/** Starts a cluster. `fill` commits more events than the leader keeps in memory, and then damages its disk. */
async function clusterOf(world: World, count: number) {
  let damaged: LocalStore | undefined
  let refusals = 0
  const damageable = (store: LocalStore): LocalStore => {
    const own: LocalStore = {
      ...store,
      log(partition) {
        const log = store.log(partition)
        return {
          ...log,
          entries(from, to, bytesMax) {
            if (own === damaged && partition === 1 && from <= 50 && to >= 50) {
              refusals += 1
              throw new GlynError('STORE_CORRUPT', 'the block of the entries 40 to 60 is damaged')
            }
            return log.entries(from, to, bytesMax)
          },
        }
      },
    }
    return own
  }
  for (let number = 1; number <= count; number += 1) {
    const name = `node-${number}`
    const disk = world.diskOf(name)
    world.setDisk(name, { ...disk, store: damageable(disk.store) })
    await startMember(world, name, { partitions: 1 })
  }
  await settle(world)
  const leader = required(leaderOf(world, 1))
  return {
    leader,
    async fill() {
      for (let round = 0; round < 40; round += 1)
        await Promise.all(
          Array.from({ length: 50 }, (_, id) => leader.execute(counter, `counter-${id}`, add(1))),
        )
      damaged = leader.store
    },
    /** Reads that failed because of the damage. */
    refusals: () => refusals,
    repair() {
      damaged = undefined
    },
  }
}

const has = (node: Member | undefined, events: number): boolean =>
  (node?.parts.engine.status(1)?.commitIndex ?? 0) > events

t.test('another replica takes over and sends the whole log to a new node', t =>
  onVirtualTime(t, async world => {
    const { leader, fill } = await clusterOf(world, 2)
    await fill()
    const third = await startMember(world, 'node-3')
    await world.until(() => has(third, 2000), 'the new node has a copy')
    t.equal(leader.parts.failure(), undefined)
  }),
)

t.test('a replica that is needed for quorum waits for the repair, and the leader does not exit', t =>
  onVirtualTime(t, async world => {
    const { leader, fill, refusals, repair } = await clusterOf(world, 3)
    const [late, other] = membersOf(world).filter(node => node !== leader)
    isolate(world, required(late))
    await fill()
    world.kill(required(other).peerId)
    healAll(world)
    await world.until(() => refusals() >= 3, 'the damaged entries are requested')
    t.equal(leader.parts.failure(), undefined)
    t.notOk(has(late, 2000))
    repair()
    await world.until(() => has(late, 2000), 'the isolated replica catches up')
  }),
)
