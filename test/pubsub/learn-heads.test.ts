// How far the partitions are when a node starts: a leader that does not answer has not said that there is nothing.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { learnHeads } from '../../src/pubsub/learn-heads.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

/** The leader of partition 2 says nothing before `answersAtMs`. */
function start(answersAtMs: number, signal?: AbortSignal) {
  const clock = createManualClock()
  const heads = new Map<number, number>()
  const learning = learnHeads(
    {
      dataPartitions: () => [1, 2],
      feed: { updateHead: (partition: number, index: number) => void heads.set(partition, index) },
      logCopy: {
        async head(partition: number) {
          if (partition === 2 && clock.now() < answersAtMs) throw new GlynError('UNAVAILABLE', 'nobody leads')
          return 10 * partition
        },
      },
    } as never,
    { clock, log: silentLog, signal },
  )
  return { clock, heads, learning }
}

t.test('a start waits for three seconds, and the silent one is asked until it answers', async t => {
  const { clock, heads, learning } = start(20_000)
  await clock.advance(3000)
  const { unknown, stop } = await learning
  t.same([...heads], [[1, 10]])
  t.equal(unknown(), 1)
  await clock.advance(20_000)
  t.equal(unknown(), 0)
  t.equal(heads.get(2), 20)
  stop()
})

t.test('a start that is given up says so', async t => {
  const giving = new AbortController()
  const { clock, learning } = start(20_000, giving.signal)
  const given = t.rejects(learning, { message: 'never mind' })
  await clock.advance(1000)
  giving.abort(new Error('never mind'))
  await clock.advance(1)
  await given
})

t.test('once the node has started, the signal of the start no longer ends the requests', async t => {
  const starting = new AbortController()
  const { clock, heads } = start(5000, starting.signal)
  await clock.advance(3000)
  starting.abort()
  await clock.advance(3000)
  t.equal(heads.get(2), 20)
})
