// When a node with one partition replaces its closing rounds by the heads of its feed.
import t from 'tap'
import { withSingleLogHeads } from '../../../src/pubsub/closing/single-log-heads.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** Ends a round with these heads, while the feed is at index 9. */
function afterRound(heads: [number, number][], leftOut: number[] = []) {
  const listeners = []
  const state = { isStopped: false }
  const rounds = {
    heads: () => new Map(heads),
    leftOut: () => leftOut,
    onAdvance: listener => listeners.push(listener),
    stop: () => (state.isStopped = true),
  }
  const feed = { heads: () => new Map(heads.map(([partition]) => [partition, 9])) }
  const closed = withSingleLogHeads(rounds, { feed, engine: {}, clock: createManualClock() })
  for (const listener of listeners) listener()
  return { ...state, heads: [...closed.heads().values()] }
}

t.test('the rounds end once they have closed the only partition, and the heads do not fall', async t => {
  t.same(afterRound([[1, 5]]), { isStopped: true, heads: [9] })
})

t.test('they continue while the head is unknown, or if there are several partitions', async t => {
  t.same(afterRound([[1, 0]]), { isStopped: false, heads: [0] })
  t.same(afterRound([[1, 5]], [1]), { isStopped: false, heads: [5] })
  const two = [1, 2].map(partition => [partition, 5])
  t.same(afterRound(two), { isStopped: false, heads: [5, 5] })
})
