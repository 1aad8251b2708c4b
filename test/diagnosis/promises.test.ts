// Each health check reports a violation of its guarantee.
import t from 'tap'
import { applyControllerCommand } from '../../src/cluster/cluster-state.ts'
import { healthChecks } from '../../src/diagnosis/health-checks.ts'
import { problemsOf } from '../../src/diagnosis/problems.ts'
import { archiving, consumer, leads, node, nowMs, query, reaction, sources, stateOf } from './some-sources.ts'

/** By promise: what a node sees when it does not hold. A new row needs a line here. */
const losses: Readonly<Record<string, Parameters<typeof sources>[0]>> = {
  'own-store': { diskProblems: ['another program holds the log'] },
  node: { failure: new Error('the disk is full') },
  resources: { shortages: [{ of: 'memory', text: 'too little memory is left' }] },
  'disk-space': { disk: { path: '/data', freeBytes: 1, totalBytes: 1024 ** 3, daysLeft: 0 } },
  'disk-speed': { slowDisk: { sinceMs: nowMs - 60_000, syncMs: 1300 } },
  database: {
    database: {
      location: 'db',
      problem: { kind: 'halted', message: 'lost', sinceMs: nowMs },
      oldestSnapshotMs: 0,
    },
  },
  'database-snapshots': { database: { location: 'db', problem: null, oldestSnapshotMs: 7_200_000 } },
  commands: { gone: 'bc' },
  members: { gone: 'b' },
  addresses: { undialable: { here: ['peer-b'], there: [] } },
  answers: { silent: [{ peerId: 'peer-b', name: 'b', why: 'silent' }] },
  links: { gone: 'b', lostLinks: [['peer-a', 'peer-b']] },
  clocks: { clockOffsetOf: peerId => (peerId === 'peer-b' ? 35_000 : 0) },
  releases: {
    state: { ...stateOf([node('a', { level: 2 }), node('b', { level: 2 })], []), level: 2 },
    announcedLevel: peerId => (peerId === 'peer-b' ? 1 : undefined),
  },
  copies: {
    state: stateOf([node('a'), node('b'), node('c', { state: 'removed' })], ['abc', 'abc']),
  },
  placement: {
    stalledMoves: [{ partition: 1, peerId: 'peer-b', step: 'promote', waitsFor: 'copy', standsMs: 60_000 }],
  },
  replicas: {
    statuses: {
      1: leads('a', 'abc', {
        lastIndex: 90_000,
        progress: [
          { id: 'peer-b/disk-b', voter: true, match: 1, state: 'replicate', active: true, caughtUp: false },
        ],
      }),
    },
  },
  queries: { queries: [query({ state: 'failed' })] },
  'query-copies': {
    gone: 'b',
    state: {
      ...sources().state,
      queryPlacements: new Map([
        ['q', { name: 'q', copies: 2, holders: ['peer-a', 'peer-b'], retiring: [] }],
      ]),
    },
  },
  questions: {
    queries: [
      query({
        failedAnswers: [
          {
            question: 'get',
            state: 'failing',
            failures: 1,
            lastError: { message: 'no such column', stack: null, time: '' },
          },
        ],
      }),
    ],
  },
  reactions: { reactions: [reaction({ state: 'stopped' })] },
  causes: { unordered: { sinceMs: nowMs - 5000, partitions: [2], why: 'partition 1 has no leader' } },
  timers: { stuckTimers: [{ process: 'reminders', timers: 2, error: null }] },
  'process-versions': { reactions: [reaction({ kind: 'process', version: 1, activeVersion: 2 })] },
  definitions: {
    running: [
      { peerId: 'peer-a', name: 'a', runs: ['handler mails'] },
      { peerId: 'peer-b', name: 'b', runs: [] },
    ],
  },
  pauses: {
    reactions: [reaction({ kind: 'handler', name: 'mails' })],
    running: [{ peerId: 'peer-a', name: 'a', runs: [], pauses: { 'handler mails': { led: 2, paused: 1 } } }],
  },
  'same-code': {
    running: ['a', 'b'].map(name => ({
      peerId: `peer-${name}`,
      name,
      runs: [],
      code: { version: name, definitions: { 'aggregate order': name }, settledForMs: 3_600_000 },
    })),
  },
  'process-commands': { reactions: [reaction({ kind: 'process', refused: 1 })] },
  consumers: { consumers: [consumer({ lag: 1, silentSeconds: 301 })] },
  resumed: {
    state: applyControllerCommand(stateOf([node('a')], []), { type: 'pause-calls', isPaused: true }),
  },
  writes: {
    state: {
      ...stateOf([node('a')], []),
      writes: { epoch: 0, stop: { since: '2026-01-29T04:00:00Z', isComplete: true } },
    },
  },
  backups: {
    state: {
      ...stateOf([node('a'), node('b')], []),
      backups: [{ takenAt: '2026-01-29T04:00:00Z', isRepeated: true }],
    },
  },
  archive: { running: [archiving('a', { completeUntil: null, problem: 'the disk is full' })] },
  'archive-configured': { missingLocations: { archive: 'file:///mnt/archive', keys: null } },
  'erasures-applied': { unappliedErasures: { isSkipped: false, problem: 'it is down' } },
  'old-keys': { oldKeys: [{ location: 's3://keys', cluster: 'old' }] },
  'archive-restorable': { running: [archiving('a', { failedCheck: '0000000001-0000000008 is missing' })] },
  'same-archive': {
    state: stateOf([node('a'), node('b')], []),
    running: [archiving('a'), archiving('b', null)],
  },
  'old-events': { running: [archiving('a', { damage: '0000000001-0000000008 is cut off' })] },
  'full-copy': {
    state: stateOf(
      ['a', 'b', 'c'].map(name => node(name, { level: 5, oldEvents: 'offloaded' })),
      ['abc', 'abc'],
    ),
    offloadedPartitions: [1],
  },
  aggregates: {
    quarantined: {
      count: 1,
      first: [
        {
          aggregate: { type: 'account', id: 'a' },
          partition: 1,
          sequence: 1,
          eventType: 'Opened',
          version: 2,
          reason: 'it is newer',
          misfit: 'unknown-version',
          since: new Date(nowMs).toISOString(),
        },
      ],
    },
  },
  certificate: { certificateExpiresMs: nowMs + 13 * 86_400_000 },
  'user-rules': {
    users: {
      fileProblem: 'users.ts: syntax error',
      rulesFailure: null,
      outage: null,
      isWaitingForLevel: false,
    },
  },
  routes: { web: { routes: [], problems: [{ name: 'webhook', text: 'syntax error', isServed: false }] } },
  'identity-provider': {
    users: {
      fileProblem: null,
      rulesFailure: null,
      outage: { sinceMs: nowMs, reason: 'the status is 502', cachedUntilMs: null },
      isWaitingForLevel: false,
    },
  },
  'ends-allowed': {
    retentionBlockingQueries: [{ name: 'revenue', form: 'definition', types: ['order'], mayLack: false }],
  },
  ends: {
    blockedRemovals: [
      { owner: 'order', id: 'o-1', by: [{ text: 'a backup is being made', nodes: ['a'] }], sinceMs: nowMs },
    ],
  },
  'claimed-once': {
    duplicateClaims: [
      {
        type: 'member',
        count: 1,
        holders: [
          [
            { type: 'member', id: 'ann' },
            { type: 'member', id: 'bob' },
          ],
        ],
      },
    ],
  },
  filters: {
    filterNameIssues: [
      { kind: 'query', name: 'balance', unknown: [{ name: 'bnak_account', nearest: null }], former: [] },
    ],
  },
  schemas: {
    nonJsonSchemas: [
      { field: 'commands.Book.from', what: 'z.date() can never succeed', todo: 'use z.coerce.date()' },
    ],
  },
  history: { historyProblems: ['account: nobody reads Opened v1'] },
  files: { pluginProblems: ['queries/x.ts: oops'] },
}

t.test('a whole cluster breaks no promise', async t => {
  t.same(problemsOf(sources()), [])
})

for (const { name, reportedWithinMs: toldWithinMs, gracePeriodMs: patienceMs = 0 } of healthChecks) {
  t.test(`a loss is told: ${name}`, async t => {
    const found = problemsOf(sources(losses[name])).filter(({ promise }) => promise.name === name)
    t.ok(found.length > 0, `losses of this test has ${name}, and its watcher finds it`)
    for (const { id, what, tone } of found) {
      t.ok(id !== '' && what !== '')
      t.equal(tone, undefined, 'it counts as a loss')
    }
    t.ok(patienceMs < toldWithinMs)
  })
}

t.test('promises have names of their own, fit for a label', async t => {
  const names = healthChecks.map(({ name }) => name)
  t.equal(new Set(names).size, names.length)
  for (const name of names) t.match(name, /^[a-z]+(-[a-z]+)*$/)
})
