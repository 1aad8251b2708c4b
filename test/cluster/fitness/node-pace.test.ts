// When a node is slower than its peers: not for noise, for a few bad moments, or because it has more work.
import t from 'tap'
import { sampleIntervalMs } from '../../../src/cluster/fitness/disk-pace.ts'
import {
  createNodePace,
  type NodePace,
  outpacedBy,
  type Resource,
} from '../../../src/cluster/fitness/node-pace.ts'
import { readThreadTimes } from '../../../src/machine/thread-times.ts'
import { createSyncCounter } from '../../../src/store/sync-times.ts'
import { seededRandom } from '../../../src/testing/simulator/world/seeded-random.ts'

interface Sample {
  readonly ranMs?: number
  readonly waitedMs?: number
  readonly lateMs?: number
  readonly syncMs?: number
  readonly syncs?: number
}

function measured() {
  let nowMs = 0
  const thread = { ranMs: 0, waitedMs: 0 }
  const counter = createSyncCounter()
  const pace = createNodePace(() => nowMs)
  function take({ ranMs = 5, waitedMs = 0, lateMs = 0, syncMs = 1, syncs = 1 }: Sample): void {
    nowMs += sampleIntervalMs + lateMs
    thread.ranMs += ranMs
    thread.waitedMs += waitedMs
    for (let left = syncs; left > 0; left -= 1) counter.took(syncMs)
    pace.sample(counter.times(0), thread)
  }
  return { pace, take }
}

/** A node whose window is full of these samples, in turn. */
function nodeWith(...samples: readonly Sample[]): NodePace {
  const { pace, take } = measured()
  for (let count = 0; count < 130; count += 1) take(samples[count % samples.length])
  return pace
}

/** The resources in which the node loses against its peers. Null is a peer that does not answer. */
const causesOf = (node: NodePace, ...peers: readonly (NodePace | null)[]): Resource[] =>
  (['disk', 'cpu'] as const).filter(resource => {
    const own = node.excess(resource)
    const paces = peers.map(peer => peer?.atWorst() ?? null)
    return own !== undefined && outpacedBy(own, resource, paces) !== undefined
  })

const healthy = nodeWith({})
const starved = nodeWith({ ranMs: 10, waitedMs: 240 })

t.test('a node is slow only if it is above the floor for most of the time', async t => {
  const causes = (...samples: readonly Sample[]): Resource[] =>
    causesOf(nodeWith(...samples), healthy, healthy)
  t.same(causes({ syncMs: 60 }), ['disk'])
  t.same(causes({ syncMs: 60 }, { syncs: 0 }), ['disk'], 'an idle moment says nothing')
  t.same(causes({ syncMs: 40 }), [], 'forty times as slow, but fast enough')
  t.same(causes({ syncMs: 200 }, {}), [])
  t.same(causes({ ranMs: 10, waitedMs: 240 }), ['cpu'])
  t.same(causes({ ranMs: 40, lateMs: 250 }), ['cpu'], 'it is paused')
  t.same(causes({ ranMs: 2, waitedMs: 60 }), [], 'the waits are short')
  t.same(causes({ lateMs: 60_000 }, {}), [], 'a long pause counts once')
})

t.test('a node that is merely busier is not slow', async t => {
  const causes = (sample: Sample): Resource[] => causesOf(nodeWith(sample), healthy, healthy)
  t.same(causes({ syncMs: 4, syncs: 60 }), [], 'it syncs all the time')
  t.same(causes({ ranMs: 1250, lateMs: 1000 }), [], 'its own work delays its timers')
  t.same(causes({ ranMs: 90, waitedMs: 160 }), [], 'it shares a core with two others')
})

t.test('most peers must be several times as fast', async t => {
  t.same(causesOf(starved, starved, starved), [])
  t.same(causesOf(starved, healthy, starved), [])
  t.same(causesOf(starved, healthy, healthy, starved), ['cpu'])
  t.same(causesOf(starved, healthy, null), [], 'a peer that does not answer may be starved too')
  t.same(causesOf(starved, healthy, measured().pace), ['cpu'], 'a peer without figures does not count')
  t.same(causesOf(starved, measured().pace), [])
  t.same(causesOf(starved), [])
  t.same(
    causesOf(starved, nodeWith({ ranMs: 2, waitedMs: 20 })),
    [],
    'an idle peer on the same crowded machine',
  )
  t.same(causesOf(nodeWith({ syncMs: 100 }), nodeWith({ syncMs: 30 })), [])
})

t.test('on a crowded machine, no node stands out in an hour, however much work it has', async t => {
  const random = seededRandom(1)
  const nodes = [1, 0.2, 0.02].map(demand => ({ ...measured(), demand }))
  const found: Resource[] = []
  let crowd = 1
  for (let count = 0; count < 14_400; count += 1) {
    if (random() < 0.02) crowd = 1 + 20 * random()
    for (const { take, demand } of nodes) {
      const slowdown = 1 + (crowd - 1) * 2 * random()
      const ranMs = sampleIntervalMs * Math.min(demand, 1 / slowdown)
      take({ ranMs, waitedMs: ranMs * (slowdown - 1), syncMs: 10 * crowd * random() })
    }
    if (count % 20 !== 0) continue
    const paces = nodes.map(({ pace }) => pace)
    for (const pace of paces) found.push(...causesOf(pace, ...paces.filter(other => other !== pace)))
  }
  t.same(found, [])
})

t.test('the times of a real thread grow while it works', async t => {
  const before = readThreadTimes()
  let after = before
  for (let tries = 0; tries < 1e6 && after.ranMs === before.ranMs; tries += 1) after = readThreadTimes()
  t.ok(after.ranMs > before.ranMs && after.waitedMs >= before.waitedMs)
})
