// The wait of a closing round, without a clock or members.
import t from 'tap'
import * as wait from '../../../src/pubsub/closing/round-state.ts'

const heads = (ends: Record<number, number>) =>
  new Map(Object.entries(ends).map(([partition, end]) => [Number(partition), end]))
const attempt = { stamp: 100, known: heads({ 1: 5, 2: 7 }) }
const asking = wait.begun(wait.initialState, attempt, 0)

function afterRetries(state: wait.Asking, durationMs: number): wait.Asking {
  let next = state
  for (let ms = 0; ms < durationMs; ms += 50) next = wait.waited(next, next.retriedAtMs + 50)
  return next
}

t.test('a round expires one retry before four seconds, and a pause of this node does not count', async t => {
  t.equal(wait.isExpired(afterRetries(asking, 3900)), false)
  t.equal(wait.isExpired(afterRetries(asking, 3950)), true)
  t.equal(wait.waited(asking, 60_000).waitedMs, 250)
})

t.test('a silent partition is left out, and ends at what the node knew', async t => {
  const expired = wait.expired(wait.answered(asking, heads({ 1: 6 }), heads({})), 200)
  t.same(wait.closedBy(expired), heads({ 1: 6, 2: 7 }))
  t.match(wait.finished(expired), { type: 'idle', omitted: [2], contact: 'present' })
  t.same(wait.openIn(asking), [1, 2], 'the earlier state is unchanged')
})

t.test('a partition that answered an earlier attempt is left out only if no other is silent', async t => {
  const restampedAfter = ends => wait.restamped(wait.answered(asking, heads(ends), heads({})), attempt)
  t.same([...wait.expired(restampedAfter({ 1: 5 }), 200).leftOut.keys()], [2])
  t.same([...wait.expired(restampedAfter({ 1: 5, 2: 7 }), 200).leftOut.keys()], [1, 2])
})

t.test('an end below what the last round knew leaves the partition open', async t => {
  const second = wait.begun(wait.finished(asking), attempt, 0)
  const short = wait.answered(second, heads({ 1: 4, 2: 7 }), heads({}))
  t.same([short.isShort, wait.openIn(short)], [true, [1]])
})

t.test('the first sign of a return gives a cut-off node one more wait for all partitions', async t => {
  const cutOff = wait.finished(wait.expired(asking, 200))
  t.equal(wait.returned(cutOff, [], false).leftOut.size, 2)
  t.equal(wait.returned(cutOff, [], true).leftOut.size, 0)
  const awaited = wait.returned(cutOff, [1], false)
  t.equal(awaited.leftOut.size, 0)
  const failed = wait.finished(wait.expired(wait.begun(awaited, attempt, 0), 300))
  t.same([...wait.returned(failed, [1], true).leftOut.keys()], [2], 'and no second one')
})
