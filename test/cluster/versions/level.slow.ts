// Nothing that needs a higher cluster level is written while a member does not understand that level.
import t from 'tap'
import {
  applyControllerCommand,
  type ClusterNode,
  type ClusterState,
  type ControllerCommand,
  commandLevels,
  emptyClusterState,
  members,
} from '../../../src/cluster/cluster-state.ts'
import { createLevelRaiser } from '../../../src/cluster/versions/raise-level.ts'
import { levelOf, oldestLevel, type ReleaseLevels, thisRelease } from '../../../src/core/level.ts'
import { silentLog } from '../../../src/core/log.ts'
import { migrations } from '../../../src/store/sqlite/tables/sqlite-schema.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createRandom } from '../../store/random.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  atLevel,
  membersOf,
  required,
  settle,
  startMember,
  startUntilExit,
} from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const nodeOf = (peerId: string, level?: number): ClusterNode => ({
  peerId,
  storageId: `${peerId}-disk`,
  name: peerId,
  role: 'full',
  state: 'active',
  addresses: [],
  ...(level === undefined ? {} : { level }),
})
const put = (peerId: string, level?: number): ControllerCommand => ({
  type: 'put-node',
  node: nodeOf(peerId, level),
})
const fold = (...commands: readonly ControllerCommand[]): ClusterState =>
  commands.reduce(applyControllerCommand, emptyClusterState)
const raise = (level: number): ControllerCommand => ({ type: 'raise-level', level })

t.test(
  'the log raises the level only when every member in it understands it, and never lowers it',
  async t => {
    t.equal(fold(put('a', 2), put('b')).level, 1)
    t.equal(fold(put('a', 2), put('b'), raise(2)).level, 1, 'b runs the first release')
    t.equal(fold(put('a', 2), put('b', 2), put('b'), raise(2)).level, 1, 'b was stepped back')
    t.equal(fold(put('a', 2), put('b'), { type: 'remove-node', peerId: 'b' }, raise(2)).level, 2)
    t.equal(fold(put('a', 3), raise(3), raise(2)).level, 3)
    const raised = fold(put('a', 2), raise(2), put('c'))
    t.notOk(raised.nodes.has('c'), 'who was let in while the level rose is no member')
  },
)

t.test('the level stays safe for any order of upgrades, downgrades, joins and removals', async t => {
  const next = createRandom(7)
  const pick = (count: number): number => Math.floor(next() * count)
  let state = emptyClusterState
  let raised = 0
  for (let step = 0; step < 20_000; step += 1) {
    if (step % 50 === 0) state = emptyClusterState
    const peerId = `node-${pick(5)}`
    const before = state
    const commands: readonly ControllerCommand[] = [
      put(peerId, 1 + pick(3)),
      raise(1 + pick(3)),
      { type: 'remove-node', peerId },
    ]
    state = applyControllerCommand(state, commands[pick(commands.length)] ?? raise(1))
    if (state.level < before.level) t.fail('the level fell')
    if (state.level > before.level) raised += 1
    if (state.level > before.level && members(state).some(node => levelOf(node) < state.level))
      t.fail(`level ${state.level} while a member does not understand it`)
    const added = members(state).filter(node => !before.nodes.has(node.peerId))
    if (added.some(node => levelOf(node) < state.level))
      t.fail('a member joined that does not understand the level')
  }
  t.ok(raised > 100, `raised ${raised} times`)
})

const hour = 3_600_000

/** A controller that this node leads, and members that answer with the level of the release that they run. */
function lead(listed: readonly ClusterNode[], running: Record<string, number | null>) {
  const clock = createManualClock()
  const release: ReleaseLevels = { understood: 2, needed: 2, wayBackMs: hour }
  let state = fold(...listed.map((node): ControllerCommand => ({ type: 'put-node', node })))
  const submitted: string[] = []
  const raiser = createLevelRaiser({
    self: 'a',
    holdsLevel: false,
    release,
    clock,
    log: silentLog,
    controller: {
      state: () => state,
      isLeader: () => true,
      async submit(command) {
        submitted.push(command.type)
        state = applyControllerCommand(state, command)
      },
    },
    async ask(peerId) {
      const level = running[peerId] ?? null
      return level === null ? null : { level }
    },
  })
  raiser.start()
  return {
    submitted,
    /** Restarts a member with another release, which updates its record. */
    restart(peerId: string, level: number) {
      running[peerId] = level
      state = applyControllerCommand(state, put(peerId, level))
    },
    state: () => state,
    run: (ms: number) => clock.advance(ms),
  }
}

t.test('members can be downgraded until an hour after the last upgrade', async t => {
  const running: Record<string, number | null> = { b: 2, c: 1 }
  const all = [nodeOf('a', 2), nodeOf('b', 2), nodeOf('c', 1)]
  const cluster = lead(all, running)
  await cluster.run(2 * hour)
  t.same([cluster.state().level, cluster.submitted], [1, []])
  cluster.restart('c', 2)
  await cluster.run(hour - 10_000)
  cluster.restart('b', 1)
  await cluster.run(2000)
  cluster.restart('b', 2)
  await cluster.run(hour - 10_000)
  t.equal(cluster.state().level, 1, 'a downgrade restarts the hour')
  running['c'] = null
  await cluster.run(20_000)
  t.equal(cluster.state().level, 1, 'one that does not answer may run anything')
  running['c'] = 2
  await cluster.run(1000)
  t.equal(cluster.state().level, 2)
  const { length } = cluster.submitted
  await cluster.run(10_000)
  t.equal(cluster.submitted.length, length, 'once')
})

t.test('this release needs the highest level that any of its features waits for', async t => {
  const written = [oldestLevel, ...Object.values(commandLevels), ...migrations.map(levelOf)]
  t.equal(thisRelease.needed, Math.max(...written, thisRelease.needed))
  t.ok(thisRelease.needed <= thisRelease.understood)
})

t.test('the level rises after the last member is upgraded, and older releases are then refused', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 9 }
    for (const peerId of ['a', 'b', 'c']) await startMember(world, peerId, options, atLevel(13))
    await settle(world)
    const restart = async (peerId: string, level: number): Promise<void> => {
      world.kill(peerId)
      await startMember(world, peerId, {}, atLevel(level))
    }
    await t.rejects(required(membersOf(world)[0]).parts.controller.requireLevel(14, 'this'), {
      code: 'INVALID_ARGUMENT',
      message: /this is new, and a \(a\), b \(b\), c \(c\) still runs a release that does not support/,
    })
    const levels = (): string =>
      membersOf(world)
        .map(({ parts }) => parts.state().level)
        .join()
    const recorded = (): string =>
      required(membersOf(world)[0]).parts.state().nodes.values().map(levelOf).toArray().join()
    for (const [peerId, level, expected] of [
      ['a', 14, '14,13,13'],
      ['b', 14, '14,14,13'],
      ['b', 13, '14,13,13'],
      ['c', 14, '14,13,14'],
    ] as const) {
      await restart(peerId, level)
      await world.until(
        () => recorded() === expected,
        () => `${expected} is known, not ${recorded()}`,
      )
      t.equal(levels(), '13,13,13')
      t.match(await required(membersOf(world)[0]).execute(counter, 'one', add(1)), { type: 'accepted' })
    }
    await restart('b', 14)
    await world.until(
      () => levels() === '14,14,14',
      () => `the level rises: ${levels()}`,
    )
    await world.until(
      () => membersOf(world).every(({ store }) => store.settings().get('level') === '14'),
      'every store knows it',
    )

    await t.rejects(startMember(world, 'd', {}, atLevel(13)), {
      code: 'STORE_FORMAT',
      message:
        /node d \(d\) runs a release that reads level 13, but the cluster has written level 14.*start it with/,
    })
    world.kill('c')
    t.match(
      await startUntilExit(world, 'c', atLevel(13)),
      { code: 'STORE_FORMAT' },
      'a member that is downgraded now exits',
    )
  }),
)

t.test('the level stays while any member runs with --hold-level, and the hour starts when none does', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 1 }
    const upgraded = { release: { ...thisRelease, needed: 14, wayBackMs: 10_000 } }
    const restart = async (name: string, holdLevel: boolean, tuning = upgraded) => {
      await world.stop(name)
      return await startMember(world, name, { ...options, holdLevel }, tuning)
    }
    const previous = atLevel(13)
    for (const name of ['a', 'b', 'c']) await startMember(world, name, options, previous)
    await settle(world)
    await restart('c', true)
    await restart('b', false)
    const a = await restart('a', false)
    await world.advance(30_000)
    t.match((await a.status()).cluster, { level: 13, levelRisesInMs: null, levelHeldBy: ['c'] })
    await t.rejects(a.parts.controller.requireLevel(14, 'this'), {
      code: 'UNAVAILABLE',
      message: /restart c without --hold-level/,
    })
    await restart('b', false, previous)
    await settle(world)
    await restart('b', false)

    await restart('c', false)
    await world.advance(5000)
    const { cluster } = await a.status()
    t.same([cluster.level, cluster.levelHeldBy], [13, undefined])
    await world.advance(20_000)
    t.equal((await a.status()).cluster.level, 14)
  }),
)

t.test('no hour is counted down while a member lacks the level that this release needs', async t => {
  const clock = createManualClock()
  const state = fold(put('a', 14), put('b', 13), raise(13))
  const raiser = createLevelRaiser({
    self: 'a',
    release: { understood: 14, needed: 14, wayBackMs: 3_600_000 },
    clock,
    log: silentLog,
    controller: { state: () => state, isLeader: () => true },
  })
  raiser.start()
  await clock.advance(60_000)
  t.equal(raiser.leftMs(), null)
  raiser.stop()
})
