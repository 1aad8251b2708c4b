// The rounds of the reconciler on groups that a test makes up: what it does when a move or a transfer comes to nothing.
import t from 'tap'
import { type ClusterNode, type ClusterState, emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import type { ControllerLog } from '../../../src/cluster/controller/controller-log.ts'
import { createReconciler } from '../../../src/cluster/moves/reconciler.ts'
import { silentLog } from '../../../src/core/log.ts'
import type { Placement } from '../../../src/core/partitions/placement.ts'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'
import type { ConfigurationChange, Raft, RaftStatus } from '../../../src/raft/raft.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** From the first contact until a node is given leaderships. */
const settledMs = 3200

const idOf = (name: string): string => `${name}/s`
const place = (voters: string, learners = ''): Placement => ({
  voters: [...voters].map(idOf),
  learners: [...learners].map(idOf),
})

/** What leader `a` knows of a group; `learners` are behind. */
function statusOf(members: Placement): RaftStatus {
  return {
    id: idOf('a'),
    role: 'leader',
    term: 3,
    leader: idOf('a'),
    canServe: true,
    commitIndex: 10,
    lastIndex: 10,
    durableIndex: 10,
    configuration: members,
    configurationIndex: 1,
    transferTarget: null,
    progress: [...members.voters, ...members.learners].map(id => {
      const voter = members.voters.includes(id)
      return { id, voter, match: voter ? 10 : 0, state: 'replicate', active: voter, caughtUp: voter }
    }),
  }
}

function setting(init: {
  readonly groups: ReadonlyMap<number, RaftStatus>
  readonly wanted: ReadonlyMap<number, Placement>
  /** The letters of those that are not in contact now. */
  readonly unreachable?: () => string
  readonly undialable?: string
  /** Peer ids of nodes whose disk is slow. */
  readonly slow?: () => string
  /** Of every group, in place of the one given. */
  readonly statusNow?: () => RaftStatus
  readonly leaderOf?: () => { readonly leader: string }
  /** Without it, something changes all the time. */
  readonly revision?: () => number
  readonly mayPromote?: (partition: number, learner: string) => boolean
}) {
  const clock = createManualClock()
  const transfers: number[] = []
  const heirs: string[] = []
  const changes: { readonly partition: number; readonly change: ConfigurationChange }[] = []
  const nodes = new Map(
    [...'abcde'].map((peerId): [string, ClusterNode] => [
      peerId,
      { peerId, storageId: 's', name: peerId, role: 'full', state: 'active', addresses: [] },
    ]),
  )
  const state: ClusterState = { ...emptyClusterState, nodes, wanted: init.wanted }
  const groupOf = (partition: number, status: RaftStatus): Raft =>
    ({
      status: () => init.statusNow?.() ?? status,
      transferLeadership(to) {
        transfers.push(clock.now())
        heirs.push(to)
        return true
      },
      changeConfiguration(change: ConfigurationChange) {
        changes.push({ partition, change })
        return { type: 'appended', index: 11, term: 3 }
      },
    }) as Partial<Raft> as Raft
  const groups = new Map(
    [...init.groups].map(([partition, status]) => [partition, groupOf(partition, status)]),
  )
  let looks = 0
  const reconciler = createReconciler({
    revision: init.revision ?? (() => (looks += 1)),
    clock,
    log: silentLog,
    controller: { state: () => state, isLeader: () => false } as Partial<ControllerLog> as ControllerLog,
    partitions: () => [...groups.keys()],
    group: partition => groups.get(partition),
    raft: { group: partition => groups.get(partition) },
    leaderOf:
      init.leaderOf ?? (partition => ({ leader: peerIdOf(groups.get(partition)?.status().leader ?? '') })),
    touch: () => {},
    isConnected: peerId => init.unreachable?.().includes(peerId) !== true,
    isThere: peerId => init.unreachable?.().includes(peerId) !== true,
    isDialable: peerId => init.undialable !== peerId,
    isFast: peerId => init.slow?.().includes(peerId) !== true,
    mayPromote: init.mayPromote,
    settlingMs: 3000,
    isStopping: () => false,
    sayGoodbye: async () => {},
    self: idOf('a'),
  })
  reconciler.start()
  t.teardown(() => reconciler.stop())
  return { clock, transfers, heirs, changes, reconciler }
}

t.test('who cannot be dialled is given leadership only where nobody else can lead', async t => {
  const transfersTo = async (members: string): Promise<readonly string[]> => {
    const { clock, heirs, reconciler } = setting({
      groups: new Map([[1, statusOf(place(members))]]),
      wanted: new Map([[1, place(`b${members.replace('b', '')}`)]]),
      undialable: 'b',
    })
    await clock.advance(10_000)
    t.same(heirs, [], 'though it is preferred')
    const stopping = reconciler.handOver({ timeoutMs: 30 })
    await clock.advance(40)
    await stopping
    return heirs
  }
  t.equal((await transfersTo('abc'))[0], idOf('c'))
  t.equal((await transfersTo('ab'))[0], idOf('b'))
})

t.test('a node whose disk is slow leads nothing that another can lead', async t => {
  let slow = ''
  const { clock, heirs } = setting({
    groups: new Map([[1, statusOf(place('abc'))]]),
    wanted: new Map([[1, place('abc')]]),
    slow: () => slow,
  })
  await clock.advance(5000)
  t.same(heirs, [], 'it leads, as it should')
  slow = 'abc'
  await clock.advance(5000)
  t.same(heirs, [], 'the others are no better')
  slow = 'ab'
  await clock.advance(1000)
  t.same(heirs, [idOf('c')])
  const { clock: later, heirs: given } = setting({
    groups: new Map([[1, statusOf(place('abc'))]]),
    wanted: new Map([[1, place('bac')]]),
    slow: () => 'b',
  })
  await later.advance(5000)
  t.same(given, [], 'nor is it given back while the disk is slow, though it is preferred')
})

t.test('groups that are in their place are not looked at again until something changes', async t => {
  let [looks, revision] = [0, 1]
  const leadership = { leader: 'a' }
  const wanted = new Map([[1, place('abc')]])
  const { clock, changes } = setting({
    groups: new Map([[1, statusOf(place('abc'))]]),
    wanted,
    revision: () => revision,
    leaderOf() {
      looks += 1
      return leadership
    },
  })
  await clock.advance(1000)
  const before = looks
  await clock.advance(10_000)
  t.equal(looks, before)
  revision += 1
  await clock.advance(1000)
  t.ok(looks > before, 'after a change')
  t.same(changes, [])
})

t.test('who has to go hands over all the same, if it can to one that can be dialled', async t => {
  for (const [wanted, heir] of [
    ['bc', 'c'],
    ['b', 'b'],
  ] as const) {
    const { clock, heirs } = setting({
      groups: new Map([[1, statusOf(place(`a${wanted}`))]]),
      wanted: new Map([[1, place(wanted)]]),
      undialable: 'b',
    })
    await clock.advance(10_000)
    t.equal(heirs[0], idOf(heir))
  }
})

t.test('a preferred leader that does not take over is asked again, and ever more rarely', async t => {
  const { clock, transfers } = setting({
    groups: new Map([[1, statusOf(place('abc'))]]),
    wanted: new Map([[1, place('bac')]]),
  })
  await clock.advance(settledMs)
  t.equal(transfers.length, 1, 'as soon as it has settled')
  await clock.advance(60_000)
  t.ok(transfers.length >= 4 && transfers.length <= 6, `${transfers.length} times in a minute`)
  const gaps = transfers.slice(1).map((at, place) => at - (transfers[place] ?? 0))
  t.ok(
    gaps.every((gap, place) => gap >= (gaps[place - 1] ?? 2000)),
    `after ${gaps.join(', ')} ms`,
  )
})

t.test(
  'an offer that came to nothing counts in the next term too, until the other has led for a while',
  async t => {
    const mine = statusOf(place('abc'))
    const groups = new Map([[1, mine]])
    const { clock, transfers } = setting({
      groups,
      wanted: new Map([[1, place('bac')]]),
      statusNow: () => groups.get(1) ?? mine,
    })
    await clock.advance(settledMs)
    t.equal(transfers.length, 1)
    // Again and again the other is elected, fails and gives leadership back: each time in another term.
    for (let term = 4; term < 24; term += 2) {
      groups.set(1, { ...mine, role: 'follower', leader: idOf('b'), term, progress: [] })
      await clock.advance(500)
      groups.set(1, { ...mine, term: term + 1 })
      await clock.advance(500)
    }
    t.ok(transfers.length <= 4, `${transfers.length} times in ten seconds`)
    groups.set(1, { ...mine, role: 'follower', leader: idOf('b'), term: 30, progress: [] })
    await clock.advance(6000)
    const before = transfers.length
    groups.set(1, { ...mine, term: 31 })
    await clock.advance(200)
    t.equal(transfers.length, before + 1, 'it led for a while: the next offer comes at once')
  },
)

t.test('learners that went away while they caught up do not hold back the moves of others', async t => {
  const stuck = statusOf(place('abc', 'd'))
  const { clock, changes } = setting({
    groups: new Map([
      ...Array.from({ length: 8 }, (_, n): [number, RaftStatus] => [n + 1, stuck]),
      [9, statusOf(place('abc'))],
    ]),
    wanted: new Map([
      ...Array.from({ length: 8 }, (_, n): [number, Placement] => [n + 1, place('abd')]),
      [9, place('abe')],
    ]),
    unreachable: () => 'd',
  })
  await clock.advance(110)
  t.same(changes, [{ partition: 9, change: { type: 'add-learner', id: idOf('e') } }])
})

t.test('many replicas move at once where their logs are short, and a few where they are long', async t => {
  const movedInOneRound = async (entries: number): Promise<number> => {
    const all = Array.from({ length: 100 }, (_, place) => place + 1)
    const status = { ...statusOf(place('abc')), lastIndex: entries }
    const { clock, changes } = setting({
      groups: new Map(all.map(partition => [partition, status])),
      wanted: new Map(all.map(partition => [partition, place('abd')])),
    })
    await clock.advance(110)
    return changes.length
  }
  t.equal(await movedInOneRound(10), 100)
  t.equal(await movedInOneRound(1000), 10)
  t.equal(await movedInOneRound(1_000_000), 8)
})

t.test('a newcomer that cannot catch up holds up the moves to no other', async t => {
  const stuck = statusOf(place('abc', 'd'))
  const { clock, changes, reconciler } = setting({
    groups: new Map([
      ...Array.from({ length: 8 }, (_, n): [number, RaftStatus] => [n + 1, stuck]),
      [9, { ...statusOf(place('abc')), lastIndex: 20_000 }],
      [10, { ...statusOf(place('abc')), lastIndex: 20_000 }],
    ]),
    wanted: new Map([
      ...Array.from({ length: 8 }, (_, n): [number, Placement] => [n + 1, place('abd')]),
      [9, place('abd')],
      [10, place('abe')],
    ]),
  })
  await clock.advance(110)
  t.same(changes, [{ partition: 10, change: { type: 'add-learner', id: idOf('e') } }])
  t.same(reconciler.stalled(), [])
  await clock.advance(60_000)
  const standing = reconciler.stalled()
  t.match(standing[0], { partition: 1, step: 'promote', peerId: 'd', waitsFor: 'copy' })
  t.match(
    standing.find(({ partition }) => partition === 9),
    { step: 'add-learner', peerId: 'd', waitsFor: 'room' },
  )
})

t.test('a node hears the log of the controller, however much it copies', async t => {
  const stuck = { ...statusOf(place('abc', 'd')), lastIndex: 1_000_000 }
  const { clock, changes } = setting({
    groups: new Map([
      ...Array.from({ length: 8 }, (_, n): [number, RaftStatus] => [n + 1, stuck]),
      [0, statusOf(place('abc'))],
    ]),
    wanted: new Map(Array.from({ length: 8 }, (_, n) => [n + 1, place('abd')])),
  })
  await clock.advance(110)
  t.same(changes[0], { partition: 0, change: { type: 'add-learner', id: idOf('d') } })
})

t.test('a move stands still when it does not come closer to its end for a minute', async t => {
  const led = { ...statusOf(place('abc', 'd')), lastIndex: 1_000_000 }
  let status = led
  const copied = (match: number): void => {
    status = { ...led, progress: led.progress.map(one => (one.id === idOf('d') ? { ...one, match } : one)) }
  }
  const { clock, reconciler } = setting({
    groups: new Map([[1, led]]),
    wanted: new Map([[1, place('abd')]]),
    statusNow: () => status,
  })
  for (let match = 1; match < 10; match += 1) {
    await clock.advance(50_000)
    copied(match)
  }
  t.same(reconciler.stalled(), [], 'it is slow, but it moves')
  await clock.advance(70_000)
  t.match(reconciler.stalled(), [{ partition: 1, step: 'promote', peerId: 'd', waitsFor: 'copy' }])
  t.ok((reconciler.stalled()[0]?.standsMs ?? 0) >= 60_000)
  copied(500_000)
  await clock.advance(200)
  t.same(reconciler.stalled(), [])
  await clock.advance(70_000)
  t.equal(reconciler.stalled().length, 1)
  status = statusOf(place('abd'))
  await clock.advance(200)
  t.same(reconciler.stalled(), [], 'it has arrived')
})

t.test('a group that is in its place is looked at again when its leadership has changed', async t => {
  const led = statusOf(place('abc'))
  let known = { leader: 'a' }
  let looks = 0
  const { clock, transfers } = setting({
    groups: new Map([[1, led]]),
    wanted: new Map([[1, place('abc')]]),
    leaderOf: () => known,
    statusNow() {
      looks += 1
      return led
    },
  })
  await clock.advance(60_000)
  t.equal(looks, 1)
  known = { leader: 'a' }
  await clock.advance(60_000)
  t.equal(looks, 2)
  t.same(transfers, [])
})

t.test('a node that stood still hands over as soon as somebody answers it again', async t => {
  const heard = statusOf(place('abc'))
  const unheard = { ...heard, progress: heard.progress.map(one => ({ ...one, active: false })) }
  let status: RaftStatus = unheard
  const groups = new Map([[1, heard]])
  const wanted = new Map([[1, place('abc')]])
  const { clock, transfers, reconciler } = setting({ groups, wanted, statusNow: () => status })
  let left: number | undefined
  const done = reconciler.handOver({ timeoutMs: 1000 }).then(result => {
    left = result.left
  })
  await clock.advance(100)
  t.same([transfers.length, left], [0, undefined], 'it is not over yet')
  status = heard
  await clock.advance(100)
  t.ok(transfers.length > 0, 'it is handed over')
  status = { ...heard, role: 'follower' }
  await clock.advance(100)
  await done
  t.equal(left, 0)
})

t.test(
  'leaderships are handed to whom they would go next, and to another if that one does not take them',
  async t => {
    const given = statusOf(place('abcd'))
    const matches: Readonly<Record<string, number>> = {
      [idOf('b')]: 9000,
      [idOf('c')]: 9950,
      [idOf('d')]: 10_000,
    }
    const status: RaftStatus = {
      ...given,
      lastIndex: 10_000,
      progress: given.progress.map(one => ({ ...one, match: matches[one.id] ?? 10_000 })),
    }
    const { clock, heirs, reconciler } = setting({
      groups: new Map([[1, status]]),
      wanted: new Map([[1, place('abcd')]]),
    })
    const done = reconciler.handOver({ timeoutMs: 100 })
    await clock.advance(200)
    t.same(await done, { led: 1, left: 1 }, 'nobody took it')
    t.same(heirs.slice(0, 3), [idOf('c'), idOf('d'), idOf('b')], 'b would be the next, but is far behind')
  },
)

t.test('a node that has just started is given no leadership, unless there is nobody else', async t => {
  let away = ''
  const led = statusOf(place('abc'))
  const wanted = new Map([[1, place('bac')]])
  const groups = new Map([[1, led]])
  const { clock, transfers } = setting({ groups, wanted, unreachable: () => away })
  await clock.advance(settledMs)
  t.equal(transfers.length, 1)
  away = 'b'
  await clock.advance(200)
  away = ''
  const backAt = clock.now()
  await clock.advance(2900)
  t.equal(transfers.length, 1, 'it is back, and busy with its start')
  await clock.advance(300)
  t.equal(transfers.length, 2, 'it has settled')
  t.ok((transfers[1] ?? 0) - backAt >= 3000)

  for (const { others, transferee } of [
    { others: 'abc', transferee: 'c' },
    { others: 'ab', transferee: 'b' },
  ]) {
    let isAway = false
    const status = statusOf(place(others))
    const { clock, heirs, reconciler } = setting({
      groups: new Map([[1, status]]),
      wanted: new Map([[1, place(`a${others.slice(1)}`)]]),
      unreachable: () => (isAway ? 'b' : ''),
    })
    await clock.advance(settledMs)
    isAway = true
    await clock.advance(200)
    isAway = false
    await clock.advance(500)
    const done = reconciler.handOver({ timeoutMs: 10 })
    await clock.advance(50)
    await done
    t.equal(
      heirs[0],
      idOf(transferee),
      `of ${others}, a hands over to ${transferee}, and b has just come back`,
    )
  }
})

t.test('a voter that is down keeps its vote until its successor can be promoted at once', async t => {
  const status = statusOf(place('abc', 'd'))
  const progress = status.progress.map(one => ({
    ...one,
    match: 10,
    caughtUp: true,
    active: one.id !== idOf('c'),
  }))
  let ready = ''
  const { clock, changes } = setting({
    groups: new Map([[1, { ...status, progress }]]),
    wanted: new Map([[1, place('abd')]]),
    unreachable: () => 'c',
    mayPromote: (_partition, learner) => learner === ready,
  })
  await clock.advance(settledMs)
  t.same(changes, [])
  ready = idOf('d')
  await clock.advance(1000)
  t.same(changes[0].change, { type: 'demote', id: idOf('c') })
})
