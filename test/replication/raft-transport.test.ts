// Whose frames reach the Raft groups of a node.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { encodeRaftFrame, type RaftFrame } from '../../src/replication/raft-frame.ts'
import { createRaftInbox } from '../../src/replication/raft-transport.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

const heartbeat = { type: 'heartbeat', from: 'b/s2', to: 'a/s1', term: 9, commit: 0, readRound: 0 } as const
const ours: RaftFrame = {
  clusterId: 'ours',
  fromStorage: 's2',
  toStorage: 's1',
  messages: [{ partition: 1, message: heartbeat }],
}

t.test('R17: only members of this cluster are heard, and only for this database', async t => {
  const heard: string[] = []
  const handlers = new Map<string, (from: string, bytes: Uint8Array) => void>()
  createRaftInbox({
    mesh: { handle: (channel: string, take: never) => void handlers.set(channel, take) } as never,
    clock: createManualClock(),
    log: silentLog,
    peerId: 'a',
    storageId: 's1',
    clusterId: () => 'ours',
    maySpeak: peerId => peerId !== 'removed',
    take: (_, from) => void heard.push(from),
  }).start()
  t.same([...handlers.keys()], ['raft', 'bulk'])
  for (const receive of handlers.values()) {
    receive('b', encodeRaftFrame(ours))
    receive('removed', encodeRaftFrame(ours))
    receive('c', encodeRaftFrame({ ...ours, clusterId: 'theirs' }))
    receive('d', encodeRaftFrame({ ...ours, toStorage: 's0' }))
    receive('e', new Uint8Array([255]))
  }
  t.same(heard, ['b/s2', 'b/s2'])
})
