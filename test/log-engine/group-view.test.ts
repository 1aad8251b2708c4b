// What the rest of a node may do with a partition in each phase, and within which bounds.
import t from 'tap'
import { viewOf } from '../../src/log-engine/group-view.ts'
import { createLiveness } from '../../src/log-engine/liveness.ts'
import { entryBytes } from '../../src/raft/entry-bytes.ts'
import { decodeRecord } from '../../src/store/record-codec.ts'
import { removedEntry, withinRun } from '../../src/store/removed-entry.ts'
import { createChain } from '../store/entries.ts'
import { reportOf } from './memory-scene.ts'
import { empty, lead, other, scriptedContext, self } from './scripted-context.ts'

function withView({ report = {}, placed = { voters: [self, other], learners: [] }, cache = {} } = {}) {
  const { group, context } = scriptedContext()
  const liveness = createLiveness(self, context.timing)
  liveness.observe(
    { nodes: [{ id: other, counter: 1, report: reportOf('b', report) }], partitions: [] },
    { id: self, report: reportOf('a') },
  )
  group.cached = { ...empty, index: 20 }
  return {
    group,
    view: viewOf(group, { self, cache, liveness, configurationOf: () => placed, caughtUpEntriesMax: 5 }),
  }
}

t.test('only a leader that is not transferring accepts proposals, reads and a transfer', async t => {
  const { group, view } = withView()
  const attempt = () => [
    view.propose(new Uint8Array(1)).reason,
    view.readIndex(1),
    view.transferLeadership(other),
  ]
  t.same(attempt(), ['not-leader', false, false])
  t.has(view.status(), { role: 'follower', lastIndex: 20 })
  lead(group)
  t.notOk(view.transferLeadership(self))
  t.same(attempt(), [undefined, true, true])
  t.same(attempt(), ['transferring', false, false])
  t.has(view.status(), {
    role: 'leader',
    canServe: true,
    commitIndex: 20,
    lastIndex: 21,
    transferTarget: other,
  })
})

t.test('a leader queues at most 4 MiB and 10,000 reads, and its next term starts without them', async t => {
  const { group, view } = withView()
  for (const term of [1, 2]) {
    group.fill(term, group.cached)
    group.start(undefined)
    group.open()
    const results = [1, 2, 3].map(() => view.propose(new Uint8Array(2 ** 21)))
    t.has(results, [{ index: 22, term }, { index: 23 }, { reason: 'overloaded' }])
    t.equal(Array.from({ length: 10_001 }, () => view.readIndex(1)).indexOf(false), 10_000)
    t.equal(group.queue.length, 3)
  }
})

for (const [what, report, progress, isAccepted] of [
  ['lags a little', { lag: { 0: 5 } }, { match: 15, caughtUp: true }, true],
  ['lags too much', { lag: { 0: 6 } }, { match: 14, caughtUp: false }, false],
  ['has stopped', { phase: 'stopped' }, { match: 0, active: false, caughtUp: false }, false],
  ['is stalled', { phase: 'stalled' }, { match: 20 }, false],
  ['cannot commit', { isBlocked: true }, { match: 20 }, false],
])
  t.test(`a transfer to a node that ${what} is ${isAccepted ? 'accepted' : 'refused'}`, async t => {
    const { group, view } = withView({ report })
    lead(group)
    t.has(view.status().progress, [{ id: other, ...progress }])
    t.same(view.configuration.voters, [self, other])
    t.equal(view.transferLeadership(other), isAccepted)
  })

t.test('a node that is not placed counts as a voter only while it leads', async t => {
  const placed = { voters: [other], learners: [self] }
  const { group, view } = withView({ placed })
  t.same([view.configuration, view.status().progress], [placed, []])
  lead(group)
  t.same(view.configuration, { voters: [other, self], learners: [] })
})

t.test('readers get cached entries, bounded by bytes, but never a part of a removed run', async t => {
  const chain = createChain()
  const stored = [1, 2, 3, 4].map(() => chain.command('ann'))
  // The disk returns one entry at a time, so a longer result comes from memory.
  const { group, view } = withView({ cache: { entries: from => [stored[from - 1]] } })
  Object.assign(group, { cached: stored[3], recent: stored.slice(1) })
  const read = (...range) =>
    view
      .entries(...range)
      .map(({ index }) => index)
      .join()
  t.same([read(1, 9, 1e6), read(2, 9, 1e6), read(2, 3, 1e6)], ['1', '2,3,4', '2,3'])
  t.same([read(2, 9, 1), read(2, 9, 2 * entryBytes(stored[1]))], ['2', '2,3'])
  stored[1] = withinRun(removedEntry(stored[1], decodeRecord(stored[1].payload)))
  view.dropCache()
  t.same([read(2, 9, 1), read(2, 2, 1), read(5, 9, 1)], ['2,3', '2', ''])
})
