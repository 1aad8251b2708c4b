// The last hour of the cluster: what each node remembers of its own commands, added up by whichever is asked.

import t from 'tap'
import { emptyClusterState } from '../../src/cluster/cluster-state.ts'
import type { Outcome } from '../../src/core/aggregate/outcome.ts'
import { GlynError } from '../../src/core/errors.ts'
import { createPairCounts, createTimings } from '../../src/core/meters/timings.ts'
import { type ActivityStep, addSteps, createActivity } from '../../src/diagnosis/traffic/activity.ts'
import { createCallCounts } from '../../src/diagnosis/traffic/call-counts.ts'
import { addSpeeds, speedBetween } from '../../src/diagnosis/traffic/speed.ts'
import type { RpcHandler } from '../../src/mesh/rpc.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { memberCallsOn } from './member-calls.ts'

const step = (at: number, partial: Partial<ActivityStep>): ActivityStep => ({
  at,
  accepted: 0,
  rejected: 0,
  failed: 0,
  errors: {},
  durations: [],
  ...partial,
})
const last = <Item>(items: readonly Item[], count: number): readonly Item[] => items.slice(-count)

t.test('steps of all nodes are added, and what is older than an hour is left out', async t => {
  const now = 1000
  const added = addSteps(
    [
      step(999, { accepted: 3, failed: 1, errors: { TIMEOUT: 1 } }),
      step(999, { accepted: 4, failed: 2, errors: { TIMEOUT: 1, UNAVAILABLE: 1 } }),
      step(997, { rejected: 5 }),
      step(640, { accepted: 7, errors: { TIMEOUT: 9 } }),
      step(1000, { accepted: 8 }),
    ],
    now,
  )
  t.equal(added.accepted.length, 359)
  t.same(last(added.accepted, 3), [0, 0, 7])
  t.same(last(added.rejected, 3), [5, 0, 0])
  t.same(last(added.failed, 3), [0, 0, 3])
  t.same(added.errors, { TIMEOUT: 2, UNAVAILABLE: 1 })
  t.equal(Date.parse(added.from), 641 * 10_000)
})

t.test('latencies are those of all nodes together', async t => {
  const durations = [
    { minMs: 1, maxMs: 2.5, count: 50 },
    { minMs: 10, maxMs: 25, count: 49 },
    { minMs: 10_000, maxMs: null, count: 1 },
  ]
  const { p50Ms, p99Ms } = addSteps([step(9, { durations }), step(9, { durations }), step(8, {})], 10)
  t.same(last(p50Ms, 2), [null, 2.5])
  t.same(last(p99Ms, 1), [25])
  const slow = [{ minMs: 10_000, maxMs: null, count: 1 }]
  t.same(last(addSteps([step(9, { durations: slow })], 10).p50Ms, 1), [10_000], 'at least')
})

t.test('any member answers for all, and names those that do not', async t => {
  const clock = createManualClock()
  const closing = new AbortController()
  const served = new Map<string, RpcHandler>()
  const nodes = new Map(
    ['a', 'b', 'c'].map(name => {
      const facts = { storageId: name, role: 'full', state: 'active', addresses: [] } as const
      return [name, { peerId: name, name: `node-${name}`, ...facts }]
    }),
  )
  const start = (self: string) => {
    const counts = createCallCounts()
    const read = createActivity({
      clock,
      counts: counts.commands,
      closed: closing.signal,
      state: () => ({ ...emptyClusterState, nodes }),
      memberContacts: { isThere: peerId => peerId !== 'c' },
      members: memberCallsOn(
        self,
        { ...emptyClusterState, nodes },
        {
          request: async (peerId, method, body) =>
            (await served.get(`${peerId} ${method}`)?.(self, body)) ?? body,
          serve: (method, handler) => void served.set(`${self} ${method}`, handler),
        },
      ),
    })
    return { read, counts }
  }
  const [a, b] = [start('a'), start('b')]
  const outcome = { type: 'accepted', replayed: false } as Outcome
  a.counts.command({ outcome }, 1)
  b.counts.command({ outcome }, 1)
  b.counts.command({ error: new GlynError('TIMEOUT', 'late') }, 1)
  await clock.advance(20_000)
  for (const { read } of [a, b]) {
    const { accepted, failed, errors, silent } = await read()
    const sum = (counts: readonly number[]): number => counts.reduce((all, count) => all + count, 0)
    t.same([sum(accepted), sum(failed), errors, silent], [2, 1, { TIMEOUT: 1 }, ['node-c']])
  }
  closing.abort()
})

t.test('what is slow is told by name, of all nodes together, and with a bound on the names', t => {
  const timings = createTimings()
  const look = () =>
    new Map(
      [...timings.read()].map(([name, one]) => [`command ${name}`, { ...one, counts: [...one.counts] }]),
    )
  timings.add('order Place', 2, 'done')
  const before = look()
  for (let count = 0; count < 99; count += 1) timings.add('order Place', 2, 'done')
  timings.add('order Place', 700, 'rejected')
  const own = speedBetween([before, look()])
  t.match(addSpeeds([...own, ...own]), [
    {
      kind: 'command',
      name: 'order Place',
      count: 200,
      perMinute: [200],
      rejected: 2,
      failed: 0,
      p50Ms: 1.76,
    },
  ])
  const [slow] = addSpeeds(own)
  t.ok((slow?.p99Ms ?? 0) <= 2.5, '99 in 100 were quick')
  for (let count = 0; count < 500; count += 1) timings.add(`type-${count} Do`, 1, 'failed')
  t.equal(timings.read().size, 101, 'a hundred names, and one for all others')
  t.equal(timings.read().get('others')?.failed, 401)
  t.end()
})

t.test('what came together is counted by both names, and more than a thousand pairs fill no memory', t => {
  const counts = createPairCounts()
  for (const event of ['Placed', 'Paid', 'Placed']) counts.add('order', event)
  const read = (): unknown => [...counts.read()].map(([name, { count }]) => [name, count])
  t.same(read(), [
    ['order Placed', 2],
    ['order Paid', 1],
  ])
  for (let number = 0; number < 2000; number += 1) counts.add('order', `Event${number}`)
  counts.add('order', 'Paid')
  t.equal(counts.read().size, 1000)
  t.match(counts.read().get('order Paid'), { count: 2 })
  t.end()
})
