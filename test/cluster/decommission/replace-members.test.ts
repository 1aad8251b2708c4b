// Members that stay down: when they are marked as missing, which replicas then move, and what never happens automatically.
import t from 'tap'
import {
  applyControllerCommand,
  type ClusterNode,
  type ClusterState,
  type ControllerCommand,
  emptyClusterState,
  replicaIdOfNode,
} from '../../../src/cluster/cluster-state.ts'
import {
  createMemberReplacing,
  memberReplacedBy,
  nextMark,
  replacingTimes,
} from '../../../src/cluster/decommission/replace-members.ts'
import { controllerPlacement, placementChanges } from '../../../src/cluster/placement/wanted-placement.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'
import { seededRandom } from '../../../src/testing/simulator/world/seeded-random.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { counter } from '../../support/counter.ts'
import { add, membersOf, required, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { scriptedMembers } from '../scripted-members.ts'

const partitions = 16
const node = (name: string, more: Partial<ClusterNode> = {}): ClusterNode => ({
  peerId: `peer-of-${name}`,
  storageId: 's',
  name,
  role: 'full',
  state: 'active',
  addresses: [],
  level: 3,
  ...more,
})
const idOf = (name: string): string => `peer-of-${name}`

/** As the controller leaves it: placed, and placed again after each command. */
function after(state: ClusterState, ...commands: readonly ControllerCommand[]): ClusterState {
  let now = state
  for (const command of commands) {
    now = applyControllerCommand(now, command)
    now = applyControllerCommand(now, { type: 'place', wanted: placementChanges(now) })
  }
  return now
}

const clusterOf = (names: readonly string[], replicas = 3): ClusterState =>
  after(
    emptyClusterState,
    { type: 'form', settings: { clusterId: 'c', topic: 't', scope: 's', partitions, replicas } },
    ...names.map(name => ({ type: 'put-node', node: node(name) }) as const),
    { type: 'raise-level', level: 3 },
  )

const isHeldBy = (state: ClusterState, name: string): boolean =>
  [...state.wanted.values()].some(({ voters, learners }) =>
    [...voters, ...learners].some(id => peerIdOf(id) === idOf(name)),
  )
const voterCounts = (state: ClusterState): readonly number[] =>
  [controllerPlacement(state), ...state.wanted.values()].map(({ voters }) => voters.length)

/** Everybody else is there. */
const missing = (names: Readonly<Record<string, number>>) => (peerId: string) => {
  const missedMs = names[peerId.slice(idOf('').length)] ?? 0
  return { missedMs, reachedMs: missedMs === 0 ? 60_000 : 0 }
}
const next = (state: ClusterState, names: Readonly<Record<string, number>>) =>
  nextMark(state, missing(names), replacingTimes)

t.test('after ten minutes the replicas of a missing member move to others, and they return with it', t => {
  const four = clusterOf(['a', 'b', 'c', 'd'])
  t.equal(next(four, { d: 599_000 }), null)
  const mark = next(four, { d: 600_000 })
  t.same(mark, { type: 'mark-node', peerId: idOf('d'), isMissing: true })
  const without = after(four, required(mark ?? undefined))
  t.notOk(isHeldBy(without, 'd'))
  t.same(voterCounts(without), voterCounts(four), 'no partition has fewer voters than before')
  t.equal(next(without, { d: 900_000 }), null)
  const [moved] = [without.nodes.get(idOf('d'))]
  const restarted = after(without, { type: 'put-node', node: { ...node('d'), addresses: ['/new'] } })
  t.ok(
    moved?.isMissing === true && restarted.nodes.get(idOf('d'))?.isMissing === true,
    'it says so itself: not yet',
  )
  const back = next(without, {})
  t.same(back, { type: 'mark-node', peerId: idOf('d'), isMissing: false })
  t.same(after(without, required(back ?? undefined)).wanted, four.wanted)
  t.end()
})

t.test('a member is not marked as missing if no other node can take its replicas', t => {
  t.equal(next(clusterOf(['a', 'b', 'c']), { c: 3_600_000 }), null)
  t.equal(next(clusterOf(['a', 'b', 'c', 'd', 'e'], 5), { c: 3_600_000 }), null)
  const four = clusterOf(['a', 'b', 'c', 'd'])
  const one = after(four, required(next(four, { d: 600_000 }) ?? undefined))
  t.equal(next(one, { c: 600_000, d: 600_000 }), null, 'nobody is left who could take the replicas of c')
  // Marked by a leader that saw it otherwise: they keep what nobody else can hold.
  const two = after(one, { type: 'mark-node', peerId: idOf('c'), isMissing: true })
  t.same(voterCounts(two), voterCounts(four))
  for (const { voters } of two.wanted.values())
    t.match(peerIdOf(voters[0] ?? ''), /-of-[ab]$/, 'and are preferred by no partition')
  t.end()
})

t.test('for any missing members and zones, no partition loses a voter and a reachable node leads', t => {
  const random = seededRandom(16)
  const pick = (most: number): number => Math.floor(random() * most)
  const wrong: string[] = []
  for (let round = 0; round < 300; round += 1) {
    const names = Array.from({ length: 1 + pick(8) }, (_, n) => `n${n}`)
    const zones = pick(4)
    const unmarked = after(
      clusterOf(names, 1 + 2 * pick(3)),
      ...names.map(
        name =>
          ({ type: 'put-node', node: node(name, zones === 0 ? {} : { zone: `z${pick(zones)}` }) }) as const,
      ),
    )
    const away = names.filter(() => random() < 0.4)
    const marked = after(
      unmarked,
      ...away.map(name => ({ type: 'mark-node', peerId: idOf(name), isMissing: true }) as const),
    )
    const [before, now] = [voterCounts(unmarked).join(), voterCounts(marked).join()]
    if (now !== before) wrong.push(`round ${round}: ${before} voters were wanted, and ${now} without ${away}`)
    const leaders = [...marked.wanted.values()].map(({ voters }) => peerIdOf(voters[0] ?? ''))
    if (away.length < names.length && leaders.some(peerId => away.some(name => idOf(name) === peerId)))
      wrong.push(`round ${round}: a missing one shall lead, of ${away}`)
  }
  t.same(wrong, [])
  t.end()
})

t.test('replaceAfterMs can be changed, and 0 turns replacement off', t => {
  const four = clusterOf(['a', 'b', 'c', 'd'])
  const never = after(four, { type: 'change-settings', settings: { replaceAfterMs: 0 } })
  t.equal(next(never, { d: 1e9 }), null)
  const soon = after(never, { type: 'change-settings', settings: { replaceAfterMs: 1000 } })
  t.match(next(soon, { d: 1000 }), { isMissing: true })
  const five = after(clusterOf(['a', 'b', 'c', 'd', 'e']), {
    type: 'change-settings',
    settings: { replicas: 5 },
  })
  t.ok([...five.wanted.values()].every(({ voters }) => voters.length === 5))
  t.equal(five.settings?.clusterId, 'c')
  t.end()
})

const join = (state: ClusterState, name: string, peer: string): ClusterState => {
  const joining = node(name, { peerId: idOf(peer) })
  const replaces = memberReplacedBy(state, joining)
  return after(state, {
    type: 'put-node',
    node: { ...joining, ...(replaces === undefined ? {} : { replaces }) },
  })
}

t.test('a node that joins under the name of a missing member replaces it', t => {
  const joined = join(clusterOf(['a', 'b', 'c']), 'c', 'c2')
  t.notOk(isHeldBy(joined, 'c2'), 'it waits until c is missing for certain')
  t.equal(next(joined, { c: 29_000 }), null)
  t.equal(next(joined, { c: 30_000, c2: 1 }), null, 'who is to take the place has to be there')
  const replaced = after(joined, required(next(joined, { c: 30_000 }) ?? undefined))
  t.ok(isHeldBy(replaced, 'c2'))
  t.notOk(isHeldBy(replaced, 'c'))
  const removal = { type: 'remove-node', peerId: idOf('c'), isLeaving: true } as const
  t.equal(after(replaced, removal).nodes.get(idOf('c'))?.state, 'removed')

  const back = after(replaced, required(next(replaced, {}) ?? undefined))
  t.equal(after(back, removal).nodes.get(idOf('c'))?.state, 'active', 'it came back before it was removed')
  const both = after(back, required(next(back, {}) ?? undefined))
  t.ok(isHeldBy(both, 'c') && isHeldBy(both, 'c2'), 'there are four members now')
  t.equal(next(both, { c: 30_000 }), null, 'and neither replaces the other any more')
  t.end()
})

t.test('a name identifies the member to replace only if it is unique and was chosen explicitly', t => {
  const three = clusterOf(['a', 'b', 'c'])
  const replacedBy = (state: ClusterState, more: Partial<ClusterNode>) =>
    memberReplacedBy(state, node('x', more))
  t.equal(replacedBy(three, { name: 'c' }), idOf('c'))
  t.equal(replacedBy(three, { name: 'd' }), undefined)
  t.equal(replacedBy(three, { name: 'c', role: 'query' }), undefined, 'it could not take the replicas')
  t.equal(
    replacedBy(three, { name: 'c', peerId: '12D3c' }),
    undefined,
    'a node without a name has the end of its peer id',
  )
  const twins = after(three, { type: 'put-node', node: node('c', { peerId: 'twin' }) })
  t.equal(replacedBy(twins, { name: 'c' }), undefined)
  // The new one has lost its disk, too.
  const twice = join(three, 'c', 'c2')
  t.equal(replacedBy(twice, { name: 'c' }), idOf('c2'))
  const thrice = join(twice, 'c', 'c3')
  t.match(next(thrice, { c: 30_000, c2: 30_000 }), { peerId: idOf('c'), isMissing: true })
  t.equal(next(thrice, { c: 30_000, c2: 1, c3: 1 }), null)
  t.end()
})

t.test('voters are spread over zones where that is possible', t => {
  const zones = { a: 'x', b: 'x', c: 'x', d: 'y', e: 'z' }
  const put = (names: readonly (keyof typeof zones)[]) =>
    names.map(name => ({ type: 'put-node', node: node(name, { zone: zones[name] }) }) as const)
  const zonesOf = (state: ClusterState): readonly number[] =>
    [controllerPlacement(state), ...state.wanted.values()].map(
      ({ voters }) =>
        new Set(voters.map(id => [...state.nodes.values()].find(one => replicaIdOfNode(one) === id)?.zone))
          .size,
    )
  const five = after(clusterOf(['a', 'b', 'c', 'd', 'e']), ...put(['a', 'b', 'c', 'd', 'e']))
  t.same(new Set(zonesOf(five)), new Set([3]))
  const two = after(clusterOf(['a', 'b', 'c', 'd']), ...put(['a', 'b', 'c', 'd']))
  t.same(new Set(zonesOf(two)), new Set([2]), 'two zones: one of them has two voters')
  t.end()
})

/** a leads the controller, and misses c; c2 has come under its name. `answerOf`: whom b misses, or null while it is silent. */
async function decisions(seconds: number, answerOf: (second: number) => readonly string[] | null) {
  const clock = createManualClock()
  const state = join(clusterOf(['a', 'b', 'c']), 'c', 'c2')
  const decided: { readonly second: number; readonly mark: ControllerCommand }[] = []
  const second = (): number => Math.floor(clock.now() / 1000)
  const replacing = createMemberReplacing({
    self: idOf('a'),
    clock,
    log: silentLog,
    members: scriptedMembers(idOf('a'), () => {
      const missing = answerOf(second())
      if (missing === null) throw new GlynError('TIMEOUT', 'it is busy')
      return missing
    }),
    controller: {
      state: () => state,
      isLeader: () => decided.length === 0,
      submit: async mark => void decided.push({ second: second(), mark }),
    },
    voters: () => ['a', 'b', 'c'].map(idOf),
    isReachable: peerId => peerId !== idOf('c'),
    isMember: () => true,
  })
  replacing.start()
  await clock.advance(seconds * 1000)
  replacing.stop()
  return decided
}

t.test('a voter that does not answer counts neither for nor against a missing member', async t => {
  const missed = { mark: { type: 'mark-node', peerId: idOf('c'), isMissing: true } }
  t.match(await decisions(40, () => [idOf('c')]), [missed])
  t.same(await decisions(300, () => null), [], 'nobody knows, so nothing is decided')
  const [afterSilence] = await decisions(100, second => (second > 10 && second < 40 ? null : [idOf('c')]))
  t.match(afterSilence, missed, 'what is known from before the silence still counts')
  t.ok((afterSilence?.second ?? 0) > 55, 'and the silence does not')
  t.match(
    await decisions(40, () => []),
    [{ mark: { peerId: idOf('c2'), replaces: null } }],
    'b reaches it: there are two of that name',
  )
})

t.test('a new node replaces the dead member of the same name', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 4 })
    const first = required(membersOf(world)[0])
    world.kill('node-3')
    await startMember(world, 'successor', { name: 'node-3' })
    await settle(world)
    t.equal(first.parts.state().nodes.get('node-3')?.state, 'removed')
    t.match(await first.execute(counter, 'x', add(1)), { type: 'accepted' })
  }),
)

t.test('the replicas of a member that stays down move to others, and return with it', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions: 4 })
    const first = required(membersOf(world)[0])
    const record = () => required(first.parts.state().nodes.get('node-4'))
    const votes = async (): Promise<boolean> =>
      (await first.placement()).partitions.some(({ voters }) => voters.includes('node-4'))
    await first.changeSettings({ replaceAfterMs: 30_000 })
    t.ok(await votes())
    world.kill('node-4')
    await world.until(async () => !(await votes()), 'other nodes have its replicas', { everyMs: 2000 })
    t.match(record(), { state: 'active', isMissing: true }, 'it is still a member')
    await startMember(world, 'node-4')
    await world.until(() => record().isMissing === undefined, 'it no longer counts as missing')
    await settle(world)
    t.ok(await votes())
    t.match(await first.execute(counter, 'x', add(1)), { type: 'accepted', sequence: 1 })
  }),
)
