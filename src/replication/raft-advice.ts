// What messages say if the nodes commit the log.
import type { EngineAdvice } from './partition-engine.ts'

const ifReplaced = 'were replaced while this node was down, restart it with --bootstrap <address of a member>'

export const raftAdvice: EngineAdvice = {
  voters: 'voters',
  quorum: 'quorum',
  duties: 'replicas',
  leaderNeeds: 'a majority of its replicas must be up',
  whenReplaced: 'once the setting replace-after has passed',
  spaceFlag: '--keep-local',
  failedStore:
    'fix the disk and restart the node; if the cluster has other nodes, their replicas have the acknowledged events',
  isolatedNode: `Start them, or check the network. If they ${ifReplaced}`,
  lostMember: (peerId, effect) =>
    `restart the node. If it is permanently lost, run glyn-node members remove ${peerId}${effect}`,
  lostQuorum: ({ nodes, isIsolated }) =>
    `restart ${nodes === 1 ? 'it. If it is' : 'them. If they are'} permanently lost, see docs/runbooks/quorum-loss.md and glyn-node recover --help${isIsolated ? `. If the other members ${ifReplaced}` : ''}`,
  leaderlessController: (voters, unreachable) =>
    unreachable.length === 0
      ? 'the controller has no leader yet; all of its voters are reachable'
      : `the controller has no leader: ${unreachable.length} of its ${voters} voters cannot be reached: ${unreachable.join(', ')}. Restart them. If they are permanently lost, see glyn-node recover --help`,
}
