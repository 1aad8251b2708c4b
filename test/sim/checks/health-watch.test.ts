// The simulator's check that a node reports the members that are down.
import t from 'tap'
import { createHealthWatch } from '../../../src/testing/simulator/checks/health-watch.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** The status of node a names only the other voter, b. Node c is down, and does not vote. */
async function violationsOf({ reachesVoter }): Promise<string[]> {
  const time = createManualClock()
  const problemDetails = [{ promise: 'commands', what: 'the quorum lacks b' }]
  const members = new Map(['a', 'b', 'c'].map(name => [name, { name, state: 'active' }]))
  const a = {
    peerId: 'a',
    state: 'ready',
    running: {},
    call: async action => action({ api: { status: () => ({ problemDetails }) } }),
    parts: {
      state: () => ({ nodes: members }),
      engine: { partitions: () => [1], status: () => ({ configuration: { voters: ['a/1', 'b/1'] } }) },
      contacts: { of: () => ({ isConnected: reachesVoter }) },
      membership: { shutdownReasonOf: () => undefined },
    },
  }
  const nodes = [a, { peerId: 'b', state: 'ready' }, { peerId: 'c', state: 'down' }]
  const violations = new Set<string>()
  createHealthWatch({
    time,
    network: { isWhole: () => reachesVoter, resetAtMs: () => Number.NEGATIVE_INFINITY },
    nodes: () => nodes,
    present: () => [a],
    violated: text => violations.add(text),
  }).start()
  await time.advance(3000)
  return [...violations]
}

t.test('a node may omit a member without a vote only if it reaches no other voter', async t => {
  t.same(await violationsOf({ reachesVoter: false }), [])
  t.match(await violationsOf({ reachesVoter: true }), [/^a does not report that c is down/])
})
