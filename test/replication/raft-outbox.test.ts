// Which messages wait for another frame, and for how long.
import t from 'tap'
import { decodeRaftFrame } from '../../src/replication/raft-frame.ts'
import { createRaftOutbox } from '../../src/replication/raft-transport.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

const ends = { from: 'a/1', to: 'b/2', term: 1 }
const commit = { ...ends, type: 'commit-news', commit: 7 }
const heartbeat = { ...ends, type: 'heartbeat', commit: 7, readRound: 0, quiescentAt: 7 }

/** An outbox that has just announced commit 7 of partition 1. Each call returns the contents of the frames that it causes. */
function afterCommit(electionTicks = 8) {
  const frames: string[][] = []
  function send(_to, _channel, bytes) {
    const { messages, greeting } = decodeRaftFrame(bytes, { fromPeer: 'a', toPeer: 'b' })
    frames.push([...messages.map(({ message }) => message.type), ...(greeting ? ['greeting'] : [])])
  }
  const outbox = createRaftOutbox({
    mesh: { isConnected: () => true, send },
    clock: createManualClock(),
    clusterId: () => 'ours',
    storageId: '1',
    timing: { electionTicks, heartbeatTicks: 1 },
    stamps: { reading: () => 0 },
  })
  const flushing =
    action =>
    (...values) => {
      action(...values)
      outbox.flush()
      return frames.splice(0)
    }
  const post = flushing((partition, message) => outbox.post(partition, [message]))
  post(1, commit)
  return { post, tick: flushing(outbox.tick), greet: flushing(greeting => outbox.greet(ends.to, greeting)) }
}

t.test('a greeting, and a heartbeat that only quiesces, join the next frame in order', async t => {
  const { post, greet } = afterCommit()
  t.same(post(1, heartbeat), [])
  t.same(greet({ nextTicks: 2, silent: [] }), [])
  t.same(post(2, commit), [['heartbeat', 'commit-news', 'greeting']])
})

t.test('without another frame, they leave two ticks after the last one', async t => {
  const { post, tick } = afterCommit()
  post(1, heartbeat)
  t.same([tick(), tick()], [[], [['heartbeat']]])
  post(1, heartbeat)
  t.same(tick(1), [['heartbeat']], 'a lost tick counts')
})

t.test('with a short election timeout, nothing waits', async t => {
  t.same(afterCommit(4).post(1, heartbeat), [['heartbeat']])
})

t.test('nothing waits that the receiver needs', async t => {
  const { post, tick, greet } = afterCommit()
  t.same(post(1, { ...heartbeat, commit: 8, quiescentAt: 8 }), [['heartbeat']], 'a new commit index')
  t.same(post(1, { ...heartbeat, readRound: 1 }), [['heartbeat']], 'a read')
  t.same(post(1, { ...heartbeat, quiescentAt: 0 }), [['heartbeat']], 'a follower lags')
  t.same(greet({ nextTicks: 0, silent: ['c/3'] }), [['greeting']], 'a node is silent')
  for (let count = 0; count < 4; count += 1) {
    tick()
    post(2, commit)
  }
  t.same(post(1, heartbeat), [['heartbeat']], 'the group was woken without a write')
})
