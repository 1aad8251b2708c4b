// What `status`, `placement` and `explain` say, from views made up: every degradation has its line and its next step.

import t from 'tap'
import { placementChanges } from '../../src/cluster/placement/wanted-placement.ts'
import type { Placement } from '../../src/core/partitions/placement.ts'
import { mergeProblems, toStatus } from '../../src/diagnosis/cluster-problems.ts'
import { savedBytes } from '../../src/diagnosis/disk.ts'
import { explanationOf, type PartitionView } from '../../src/diagnosis/explain.ts'
import { raftHealth } from '../../src/diagnosis/health/raft.ts'
import { nodeStatus, partitionStatuses } from '../../src/diagnosis/node-status.ts'
import { placementStatus } from '../../src/diagnosis/placement-status.ts'
import { problemsOf } from '../../src/diagnosis/problems.ts'
import {
  consumer,
  follower,
  lastError,
  leads,
  node,
  nowMs,
  query,
  reaction,
  sources,
  stateOf,
  status,
} from './some-sources.ts'

t.test('a healthy cluster has no problems', async t => {
  t.same(problemsOf(sources()), [])
})

t.test('without a majority nobody leads, though the last leader is still remembered', async t => {
  const leadersOf = (given: Parameters<typeof sources>[0]) =>
    partitionStatuses(sources(given)).map(({ leader }) => leader)
  t.strictSame(leadersOf({ gone: 'b', leaders: { 1: 'a', 2: 'c' } }), ['peer-a', 'peer-a', 'peer-c'])
  t.strictSame(leadersOf({ gone: 'bc', leaders: { 1: 'a', 2: 'c' } }), [null, null, null])
})

const cases: readonly (readonly [
  what: string,
  given: Parameters<typeof sources>[0],
  ...expected: RegExp[],
])[] = [
  [
    'a node is gone',
    { gone: 'b' },
    /^node b \(peer-b\) cannot be reached, for 35 s: restart the node\. .* glyn-node members remove peer-b\. Until then, a replica of every partition is missing$/,
  ],
  [
    'members that are in contact cannot be dialled',
    { undialable: { here: ['peer-b'], there: ['peer-c'] } },
    /^node b \(peer-b\) is connected, but cannot be dialled at .*preferred as leaders.*--announce/,
    /^c \(peer-c\) cannot reach this node at .*--announce/,
  ],
  [
    'a member cannot be dialled because of its certificate',
    {
      undialable: { here: ['peer-b'], there: [] },
      dialErrorOf: () => ({ message: 'certificate has expired. Renew it', hasAdvice: true }),
    },
    /^node b .* cannot be dialled at .*: the last attempt to dial node b failed: certificate has expired\. Renew it$/,
  ],
  [
    'a node that others reach is not to be removed',
    { gone: 'b', lostLinks: [['peer-a', 'peer-b']], isThere: () => true },
    /^this node and node b \(peer-b\) cannot reach each other, although they are running: check the firewalls.* Do not remove these nodes\. .* other members relay their calls$/,
  ],
  [
    'two others do not reach each other, and neither does a fourth',
    {
      lostLinks: [
        ['peer-b', 'peer-c'],
        ['peer-c', 'peer-d'],
      ],
    },
    /^node c \(peer-c\) and node b \(peer-b\), node .*\(peer-d\) cannot reach each other/,
  ],
  ['nobody is in contact for long', { noContact: 'this node has no contact' }, /^this node has no contact$/],
  [
    'a node that said why it stopped',
    { gone: 'b', shutdownReasonOf: () => 'the disk is full' },
    /^node b .* for 35 s \(shutdown reason: the disk is full\): restart the node/,
  ],
  [
    'the majority is gone, also where the last leader is still remembered',
    { gone: 'bc', leaders: { 0: null, 1: 'b', 2: null } },
    /^nodes b \(for 35 s\), c \(for 35 s\) cannot be reached, and without them there is no quorum for any partition: commands are blocked\. .* docs\/runbooks\/quorum-loss\.md and glyn-node recover --help$/,
  ],
  [
    'nobody is in contact for long, and nothing works',
    { gone: 'bc', noContact: 'this node has no contact' },
    /^nodes b .*, c .* cannot be reached, .* --bootstrap <address of a member>$/,
  ],
  [
    'an election',
    { leaders: { 2: null } },
    /^no leader is known for partition 2: an election takes a second or two/,
  ],
  [
    'a node leaves',
    { state: stateOf([node('a'), node('b', { state: 'draining' }), node('c')], ['abc', 'abc']) },
    /^node b \(peer-b\) is leaving: .* no action is needed$/,
    /^each partition should have 3 replicas, but only 2 nodes can hold one: the cluster tolerates the loss of no node: start another node\. If the smaller cluster is intended, run glyn-node settings replicas=1$/,
  ],
  [
    'five copies are set, and there are four machines',
    {
      state: {
        ...stateOf(
          [...'abcd'].map(name => node(name)),
          ['abc', 'abc'],
        ),
        settings: { clusterId: 'c', topic: 't', scope: 's', partitions: 2, replicas: 5 },
      },
    },
    /^each partition should have 5 replicas, but only 4 nodes can hold one: the cluster tolerates the loss of 1 node: start another node\. .* replicas=3$/,
  ],
  [
    'a move stands still, and another one waits for a node that is gone',
    {
      stalledMoves: [3, 7].map(partition => ({
        partition,
        peerId: 'peer-b',
        step: 'promote',
        waitsFor: 'copy',
        standsMs: 720_000,
      })),
    },
    /^the move of partition 3, 7 has been stalled for 12 min: node b should become a voter, but it is not catching up: check its log/,
  ],
  [
    'a replica is behind',
    {
      statuses: {
        1: leads('a', 'abc', { lastIndex: 90_000, progress: [follower('b', 20), follower('c', 89_999)] }),
      },
    },
    /^the replica on b of partition 1 is up to 89980 entries behind: it catches up automatically/,
  ],
  [
    'a move',
    { state: stateOf([node('a'), node('b'), node('c'), node('d')], ['abd', 'abc']) },
    /^replicas of partition 1 are moving to their assigned nodes; no action is needed$/,
  ],
  [
    'queries',
    {
      queries: [
        query({ name: 'one', state: 'failed', reason: lastError.message }),
        query({ name: 'two', state: 'retrying', reason: lastError.message }),
        query({ name: 'three', state: 'stopped', reason: lastError.message }),
        query({ name: 'four', state: 'catching-up', lag: 20_000 }),
        query({ name: 'five', state: 'catching-up', lag: 20 }),
        query({ name: 'six', state: 'running', parked: 2, held: 3, lastError }),
        query({ name: 'seven', state: 'running', lag: 3, lagSeconds: 2700 }),
      ],
    },
    /^query one does not load: no such table\. Correct its file/,
    /^query two is retrying: no such table\. Correct its code/,
    /^query three is stopped: no such table\. Correct its file; the query restarts when the file changes$/,
    /^query four is 20000 entries behind: it is catching up/,
    /^query seven is 45 min.* behind in at least one partition, 3 entries in total/,
    /^query six has parked 2 failed entries, and is holding back 3 more: glyn-node queries parked six/,
  ],
  [
    'consumers: behind and silent, at work, failing, and with something parked',
    {
      consumers: [
        consumer({ lag: 7, silentSeconds: 7200 }),
        consumer({ name: 'idle', silentSeconds: 7200 }),
        consumer({ name: 'busy', lag: 90_000, silentSeconds: 2 }),
        consumer({ name: 'failing', state: 'retrying', lag: 1, lastError }),
        consumer({ name: 'parking', parked: 1 }),
        consumer({ name: 'held', lag: 1, lagSeconds: 2700 }),
      ],
    },
    /^consumer invoices is 7 entries behind, and no worker has polled it for 2 h: start a worker\. .* glyn-node consumers remove invoices$/,
    /^consumer failing is retrying a failed event: no such table\. Fix the worker\. Later events wait until this one is parked, after 10 attempts; a consumer that is created with a lower maxAttempts lets them pass sooner$/,
    /^consumer parking has parked a failed event: glyn-node consumers parked parking; then retry or drop them$/,
    /^consumer held is 45 min.* behind in at least one partition, 1 entry in total/,
  ],
  [
    'handlers and process managers with little lag',
    {
      reactions: [
        reaction({ name: 'one', state: 'retrying', lag: 1, lastError }),
        reaction({ name: 'two', state: 'retrying', lag: 2, lastError }),
        reaction({ name: 'three', state: 'retrying', lag: 3, lastError }),
        reaction({ name: 'four', kind: 'process', state: 'retrying', lag: 1, lastError }),
        reaction({ name: 'five', pausedBy: 'operator', lag: 1 }),
      ],
    },
    /^handler one is failing on an event: no such table/,
    /^handler two is failing on an event, and an entry waits behind it: no such table/,
    /^handler three is failing on an event, and 2 entries wait behind it: no such table/,
    /^process four is stalled, 1 entry behind: no such table/,
    /^handler five is paused, 1 entry behind: resume it/,
  ],
  [
    'the disk is nearly full',
    { disk: { path: '/data', freeBytes: 3 * 1024 ** 2, totalBytes: 100 * 1024 ** 2, daysLeft: 0 } },
    /^the disk of \/data is nearly full \(3 MiB of 100 MiB free\): free up space/,
  ],
  [
    'a large disk with room',
    { disk: { path: '/data', freeBytes: 2 * 1024 ** 3, totalBytes: 1024 ** 4, daysLeft: null } },
  ],
  [
    'a disk that the history fills soon',
    { disk: { path: '/data', freeBytes: 1024 ** 4, totalBytes: 2 * 1024 ** 4, daysLeft: 29 } },
    /^the disk of \/data will be full in 29 days at last week's growth rate: free up space/,
  ],
  [
    'a disk that lasts longer if old events are compressed',
    {
      disk: { path: '/data', freeBytes: 1024 ** 4, totalBytes: 2 * 1024 ** 4, daysLeft: 29 },
      store: {
        type: 'local',
        location: '/data/glyn.db',
        bytes: 1024 ** 3,
        problem: null,
        savesBytes: savedBytes({ bytes: 1000 * 1024 ** 2, events: 5_000_000 }),
      },
    },
    /free up space or enlarge the disk\. Alternatively, start the node with --compress-after 1000000, which frees about 600 MiB/,
  ],
  ['no disk', { disk: null }],
  [
    'the disk has something to say',
    { diskProblems: ['backup.sh has it locked'] },
    /^backup\.sh has it locked$/,
  ],
  [
    'the store failed',
    { failure: new Error('the disk is full') },
    /^this node is stopping, because its store failed: the disk is full\. Fix the disk and restart the node/,
  ],
  [
    'an upgrade is under way',
    { state: stateOf([node('a', { level: 2 }), node('b'), node('c', { level: 2 })], ['abc', 'abc']) },
  ],
  [
    'the clock of another member is off, and as far as it knows its own',
    { clockOffsetOf: peerId => (peerId === 'peer-b' ? 35_000 : 40) },
    /^the clock of node b \(peer-b\) is 35 s ahead of the majority of the members: synchronise the clock/,
  ],
  [
    'the clock of this node is off',
    { clockOffsetOf: peerId => (peerId === 'peer-a' ? 0 : 3_600_000) },
    /^the clock of this node is 60 min behind the majority of the members: synchronise the clock/,
  ],
  [
    'two clocks differ, and nobody knows which is right; one does not say',
    { clockOffsetOf: peerId => ({ 'peer-a': 0, 'peer-b': -1500 })[peerId] ?? null },
    /^the clocks of a, b differ by up to 2 s, and no majority of them agrees/,
  ],
  [
    'two clocks differ, although each is near the third',
    { clockOffsetOf: peerId => ({ 'peer-a': 0, 'peer-b': -900, 'peer-c': 900 })[peerId] ?? null },
    /^the clocks of a, b, c differ by up to 2 s: synchronise the clocks/,
  ],
  ['clocks differ by less than a second', { clockOffsetOf: peerId => (peerId === 'peer-b' ? 900 : 0) }],
  [
    'a member went back after the level had risen, which only its hello says',
    {
      state: {
        ...stateOf(
          [...'abc'].map(name => node(name, { level: 2 })),
          [],
        ),
        level: 2,
      },
      announcedLevel: peerId => (peerId === 'peer-b' ? 1 : undefined),
    },
    /^node b \(peer-b\) was downgraded to a release that cannot read .* restart it with the release that the other members run$/,
  ],
  [
    'a file that does not load',
    { pluginProblems: ['queries/x.ts: oops'] },
    /^queries\/x\.ts: oops: fix the file and restart/,
  ],
]
for (const [what, given, ...expected] of cases) {
  t.test(`status: ${what}`, async t => {
    const problems = problemsOf(sources(given)).map(({ text }) => text)
    t.equal(problems.length, expected.length, problems.join('\n'))
    for (const [place, pattern] of expected.entries()) t.match(problems[place], pattern)
  })
}

t.test('one or two nodes that never had more are told how to have copies, and have no problem', async t => {
  for (const [names, pattern] of [
    [
      'a',
      /^events are stored on this machine only; with 2 more nodes, the cluster tolerates the loss of any one node$/,
    ],
    ['ab', /^events are stored on two machines, and the cluster needs both; with another node, the cluster/],
  ] as const) {
    const state = stateOf(
      [...names].map(name => node(name)),
      [names, names],
    )
    const found = problemsOf(sources({ state, statusOf: () => leads('a', names) }))
    t.match(found, [{ tone: 'harmless-note', text: pattern }])
    t.equal(found.length, 1)
    const { problems, notes, promises } = toStatus(
      mergeProblems(
        { peerId: 'peer-a', name: 'a', problems: found.map(one => ({ ...one, sinceMs: 0 })) },
        [],
      ),
    )
    t.match({ problems, notes }, { problems: [], notes: [pattern] })
    t.ok(promises.every(({ lost }) => lost === 0))
  }
  const chosen = stateOf([node('a')], ['a', 'a'])
  const alone = { clusterId: 'c', topic: 't', scope: 's', partitions: 2, replicas: 1 }
  const byChoice = sources({ state: { ...chosen, settings: alone }, statusOf: () => leads('a', 'a') })
  t.same(problemsOf(byChoice), [], 'one copy is what was chosen')
})

t.test('explain names the problems of one partition', async t => {
  t.match(problemsOf(sources({ gone: 'b' }), 2), [
    { text: /^node b .* a replica of partition 2 is missing$/ },
  ])
  t.match(problemsOf(sources({ gone: 'bc', noContact: 'none' }), 2), [
    { text: /no quorum for partition 2: / },
  ])
})

t.test('a brief status counts partitions in place of listing them', t => {
  const about = {
    peerId: 'peer-a',
    name: 'a',
    version: '',
    addresses: [],
    dataDirectory: null,
    uptimeSeconds: 0,
    certificateEnds: null,
    state: 'ready',
  } as const
  const given = {
    gone: 'b',
    leaders: { 2: null },
    state: stateOf([node('a'), node('b'), node('c'), node('d')], ['abd', 'abc']),
    queries: [query({ positions: { 1: 7 } })],
  }
  const see = (isBrief: boolean) => nodeStatus(sources(given), about, toStatus([]), isBrief)
  const counts = { withoutLeader: 1, withoutReplica: 2, moving: 1 }
  t.match(see(true), { partitionCounts: counts, partitions: [], queries: [{ positions: {} }] })
  t.match(see(false), { partitionCounts: counts, queries: [{ positions: { 1: 7 } }] })
  t.equal(see(false).partitions.length, 3)
  t.same(
    see(true).members.map(({ leads }) => leads),
    [1, 0, 0, 0],
  )
  t.end()
})

t.test('placement: spread, what is wanted, and what moves', async t => {
  const nodes = [node('a'), node('b'), node('c')]
  const wanted = new Map(Object.entries(placementChanges(stateOf(nodes, ['', '']))).map(planned))
  const state = { ...stateOf(nodes, ['', '']), wanted }
  const [first, second] = [1, 2].map(partition => wanted.get(partition)?.voters[0]?.slice(-1) ?? '')
  const leaders = { 1: first ?? '', 2: second ?? '' }
  t.match(placementStatus(sources({ state, leaders })), { moves: [], asWanted: true })
  const joined = { ...state, nodes: new Map([...state.nodes, ['peer-d', node('d')]]) }
  const before = placementStatus(sources({ state: joined, leaders }))
  t.match(before, { moves: [], asWanted: false }, 'nobody has planned for d yet')
  t.match(placementStatus(sources()), {
    moves: [],
    nodes: [2, 0, 0].map(leads => ({ leads, wantedLeads: leads, wantedReplicas: 2 })),
  })
  const moving = sources({ state: stateOf([node('a'), node('b'), node('c'), node('d')], ['bad', 'abc']) })
  t.match(placementStatus(moving), {
    asWanted: false,
    moves: [
      { partition: 1, name: 'd', from: 'none', to: 'voter' },
      { partition: 1, name: 'c', from: 'voter', to: 'none' },
    ],
  })
  const elsewhere = sources({ leaders: { 1: 'b' } })
  t.match(placementStatus(elsewhere), { asWanted: false, moves: [] }, 'leaderships count too')
})

const planned = ([partition, placement]: [string, Placement]): [number, Placement] => [
  Number(partition),
  placement,
]

const noPending = { count: 0, oldest: [], reads: 0 }
const view = (name: string, partial: Partial<PartitionView>): PartitionView => ({
  peerId: `peer-${name}`,
  status: null,
  history: [],
  pending: noPending,
  queries: [],
  ...partial,
})
const record = (seconds: number, partial: object) => ({
  timeMs: nowMs + seconds * 1000,
  role: 'follower' as const,
  term: 5,
  leader: null,
  reason: 'started',
  ...partial,
})

const refusal = (second: number) => ({
  commandId: `c-${second}`,
  command: 'Withdraw',
  code: 'too_much',
  message: 'at most 7',
  time: new Date(nowMs + second * 1000).toISOString(),
})

t.test('explain: one picture of what the nodes say', async t => {
  const { contacts } = sources({ gone: 'c' })
  const pending = {
    count: 1,
    oldest: [{ aggregate: { type: 'account', id: 'x' }, commandId: 'c-1', index: 101 }],
    reads: 2,
  }
  const seen = explanationOf({
    engineHealth: raftHealth,
    aggregate: { type: 'account', id: 'x' },
    partition: 1,
    state: stateOf([node('a'), node('b'), node('c'), node('d')], ['bad']),
    contacts,
    nowMs,
    problems: ['p'],
    views: [
      view('a', {
        status: leads('a', 'abc', {
          lastIndex: 101,
          durableIndex: 101,
          progress: [follower('b', 90), follower('c', 40, { active: false })],
        }),
        history: [
          record(1, { role: 'candidate', term: 5, reason: 'election timeout' }),
          record(2, {
            role: 'leader',
            term: 5,
            leader: 'peer-a',
            reason: 'elected in term 5: election timeout',
          }),
        ],
        pending,
        refusals: [refusal(7), refusal(3)],
        queries: [{ name: 'balance', state: 'running', positions: { '1': 98 } }],
      }),
      // It has not heard yet that it leads no more.
      view('b', {
        refusals: [refusal(5)],
        status: leads('b', 'abc', { term: 4 }),
        history: [
          record(-9, {
            role: 'leader',
            term: 4,
            leader: 'peer-b',
            reason: 'elected in term 4: asked by the leader peer-a',
          }),
          record(0, { term: 5, reason: 'handed over to peer-a' }),
          record(3, { role: 'candidate', term: 6, reason: 'election timeout' }),
        ],
      }),
    ],
  })
  t.match(seen, {
    partition: 1,
    partitions: 1,
    leader: { peerId: 'peer-a', name: 'a', isPreferred: false },
    term: 5,
    commitIndex: 100,
    lastIndex: 101,
    pending: { commands: 1, oldest: [{ index: 101 }], reads: 2 },
    problems: ['p'],
  })
  t.match(
    seen.replicas.map(({ name, seat, isLeader, isWanted, behind, isActive, unreachableSince }) =>
      [name, seat, isLeader, isWanted, behind, isActive, unreachableSince].join(' '),
    ),
    [
      'a voter true true 0 true ',
      'b voter false true 11 true ',
      'c voter false false 61 false 2026-01-31T11:59:25.000Z',
      'd joining false true  false ',
    ],
  )
  t.match(seen.queries, [{ node: 'a', name: 'balance', position: 98, behind: 2 }])
  t.same(seen.refusals, [refusal(7), refusal(5), refusal(3)], 'those of all who have led it, newest first')
  t.same(
    seen.changes.map(({ name, type, term, reason }) => `${name} ${type} ${term}: ${reason}`),
    [
      'b stood 6: election timeout',
      'a elected 5: elected in term 5: election timeout',
      'b stepped-down 5: handed over to a',
      'b elected 4: elected in term 4: asked by the leader a',
    ],
    'newest first, by name; a candidacy that was won is the election',
  )
  t.match(seen.why.join(' '), /The first 3 hold a replica: .* a ranks first, but b is the preferred leader/)
  t.match(
    seen.why.at(-1),
    /b does not lead yet: it is 11 entries behind\. a will transfer the leadership when it has caught up\./,
  )
})

t.test(
  'explain without a leader takes the most advanced replica, and says why the preferred one does not lead',
  async t => {
    const { contacts } = sources({ gone: 'b' })
    const seen = explanationOf({
      engineHealth: raftHealth,
      aggregate: { type: 'account', id: 'x' },
      partition: 1,
      state: stateOf([node('a'), node('b'), node('c')], ['bac']),
      contacts,
      nowMs,
      problems: [],
      views: [
        view('a', { status: status('a', 'abc', { term: 7, commitIndex: 80, lastIndex: 90 }) }),
        view('c', { status: status('c', 'abc', { term: 7, commitIndex: 85, lastIndex: 95 }) }),
      ],
    })
    t.match(seen, { leader: null, term: 7, commitIndex: 85, lastIndex: 95, changes: [] })
    t.match(seen.replicas, [{ behind: null }, { matchIndex: null }, { matchIndex: 100 }])
    t.equal(seen.why.at(-1), 'b does not lead, because it has been unreachable for 35 s.')
  },
)
