// The rules that whole clusters reach only in narrow races.

import t from 'tap'
import { createReportedStampBound } from '../../../src/log-engine/reported-stamp-bound.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import { createClosingRounds } from '../../../src/pubsub/closing/closing-rounds.ts'
import { createMemberReports } from '../../../src/pubsub/closing/member-reports.ts'
import { ProposalLedger } from '../../../src/pubsub/closing/proposal-ledger.ts'
import { majorityOf } from '../../../src/raft/quorum.ts'
import { createStampClock } from '../../../src/time/stamp-clock.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const clock = { now: () => 0, after: () => () => {} }

t.test('the clock runs on from a higher reading, and ignores lower and malformed ones', async t => {
  let nowMs = 0
  const stamps = createStampClock({ now: () => nowMs })
  t.equal(stamps.next(), undefined)
  for (const reading of [5000, 10, Number.NaN, 2 ** 60, 6000.5]) stamps.observe(reading)
  t.same([stamps.next(), stamps.next()], [5001, 5002])
  nowMs = 1
  t.equal(stamps.next(), 6000)
})

t.test('a leader closes a partition only with a majority of voters that know no higher term', async t => {
  async function endWith(second) {
    const common = { reading: 101, base: 0, stamp: 100, terms: [[1, 4]], ends: [], voters: [] }
    const answers = {
      a: { ...common, id: 'a/1', ends: [[1, 7]], voters: [[1, ['a/1', 'b/1', 'c/1']]] },
      b: { ...common, id: 'b/1', ...second },
    }
    const reports = createMemberReports({
      close: { tryOn: async peerId => ({ failure: null, answer: answers[peerId] }) },
      fullMembers: () => new Set(['a', 'b']),
      lastProposed: () => 0,
      quorumOf: majorityOf,
      stamps: createStampClock(clock),
      clock,
      onCommitted() {},
      onAnswer() {},
    })
    reports.ask(100, { isRetry: false })
    await new Promise(setImmediate)
    return reports.endOf(1, 100)
  }
  t.equal(await endWith({}), 7)
  t.equal(await endWith({ terms: [[1, 5]] }), undefined, 'a higher term')
  t.equal(await endWith({ terms: [] }), undefined, 'no replica')
  t.equal(await endWith({ id: 'b/2' }), undefined, 'another disk')
  t.equal(await endWith({ stamp: 0 }), undefined, 'no durable bound')
})

t.test('an appended entry that never commits causes only one round', async t => {
  const clock = createManualClock()
  const stamps = createStampClock(clock)
  stamps.observe(1000)
  const asked = new Set()
  const answered = new Set()
  const rounds = createClosingRounds({
    feed: { heads: () => new Map([[1, 4]]) },
    reports: {
      ask(stamp) {
        if (asked.has(stamp)) return
        asked.add(stamp)
        clock.after(10, () => {
          answered.add(stamp)
          rounds.review()
        })
      },
      endOf: (_partition, stamp) => (answered.has(stamp) ? 4 : undefined),
    },
    stamps,
    clock,
    isAlone: () => false,
  })
  rounds.anticipate(1000)
  rounds.appended(1, 5)
  await clock.advance(2000)
  t.same([asked.size, rounds.heads().get(1)], [1, 4])
})

t.test('under load, one anticipation causes only a few rounds', async t => {
  const clock = createManualClock()
  const stamps = createStampClock(clock)
  stamps.observe(1000)
  let head = 0
  const rounds = createClosingRounds({
    feed: { heads: () => new Map([[1, head]]) },
    reports: { ask() {}, endOf: () => head },
    stamps,
    clock,
    isAlone: () => false,
  })
  async function closedAfterTwentyCommits() {
    rounds.anticipate(1000)
    for (let count = 0; count < 20; count += 1) {
      head += 1
      rounds.feedAdvanced()
      await clock.advance(1)
    }
    return rounds.heads().get(1)
  }
  t.equal(await closedAfterTwentyCommits(), 8)
  t.equal(await closedAfterTwentyCommits(), 28)
  rounds.request()
  t.equal(rounds.heads().get(1), 40, 'a request always gets its round')
})

t.test('the ledger ends a partition before higher stamps, and only at committed entries', async t => {
  const committed = { 1: 1, 2: 2 }
  const ledger = new ProposalLedger(clock, partition => committed[partition])
  const endsAt = stamp => Object.fromEntries(ledger.endsAt(stamp).ends)
  for (const partition of [1, 2]) ledger.lead(partition, { sinceStamp: 5, lastIndex: 1 })
  ledger.proposed(2, 2, 2, 20)
  ledger.proposed(1, 2, 3, 10)
  t.same(Object.fromEntries(ledger.settledEnds()), { 1: 1, 2: 1 }, 'a later stamp has committed first')
  t.same(endsAt(20), { 2: 2 })
  committed[1] = 4
  t.same(endsAt(15), { 1: 4, 2: 1 }, 'entry 4 has no stamp')
  t.same([endsAt(4), ledger.endsAt(4).isOutdated], [{}, true], 'the stamp is older than the leadership')
  const release = ledger.hold(1, 30)
  t.same(endsAt(31), { 2: 2 })
  release()
  t.same(endsAt(31), { 1: 4, 2: 2 })
})

t.test('a takeover in a database starts above the bound of a node that does not acknowledge it', async t => {
  async function readingAfterTakeover(isAcknowledged) {
    const row = { id: 'old/1', report: { stamp: 1000, phase: 'running', node: { role: 'full' } } }
    const group = { partition: 1, phase: 'filling', epoch: 0 }
    const stamps = createStampClock(clock)
    const scheduled = Promise.withResolvers()
    const bound = createReportedStampBound(
      {
        self: 'new/1',
        clock,
        stamps,
        timing: { deadBeats: 8, heartbeatMs: 250 },
        database: { confirm: async () => ({ nodes: [row] }) },
        groups: new Map([[1, group]]),
        settle: (work, onResult) => work.then(onResult),
        schedule: scheduled.resolve,
      },
      {
        liveness: { nodes: () => new Map([[row.id, row]]), isAlive: () => true },
        announcements: { deliver: async () => isAcknowledged },
        nodesAtStart: [row],
      },
    )
    t.notOk(bound.isInherited(group))
    await scheduled.promise
    t.ok(bound.isInherited(group))
    return stamps.reading()
  }
  t.equal(await readingAfterTakeover(true), 1000)
  t.equal(await readingAfterTakeover(false), 2_001_000)
})

t.test('only a call from a member of the same cluster starts the clock', t =>
  onVirtualTime(t, async ({ clock, network }) => {
    async function start(peerId, clusterId) {
      const mesh = network.createMesh({ peerId })
      await mesh.start()
      const stamps = {
        clock: createStampClock(clock),
        isMember: id => id !== 'client',
        clusterId: () => clusterId,
      }
      return { mesh, stamps: stamps.clock, rpc: createRpc({ mesh, clock, stamps }) }
    }
    const node = await start('node', 'ours')
    node.rpc.serve('echo', (_, body) => body)
    async function startsClock(peerId, clusterId) {
      const { mesh, stamps, rpc } = await start(peerId, clusterId)
      stamps.observe(1000)
      await mesh.connect(node.mesh.addresses()[0], new AbortController())
      await rpc.request('node', 'echo', new Uint8Array(), { timeoutMs: 1000 })
      return node.stamps.reading() > 0
    }
    t.notOk(await startsClock('client', 'ours'))
    t.notOk(await startsClock('wiped', 'another'))
    t.ok(await startsClock('member', 'ours'))
  }),
)
