// What messages say if the nodes commit the log.
import type { EngineAdvice } from './partition-engine.ts'

const ifReplaced = 'were replaced while this node was down, restart it with --bootstrap <address of a member>'
const askOthers = 'run glyn-node status on another member, because the cluster may be working'

export const raftAdvice: EngineAdvice = {
  voters: 'voters',
  quorum: 'quorum',
  duties: 'replicas',
  leaderNeeds: 'a majority of its replicas must be up',
  whenReplaced: 'once the setting replace-after has passed',
  spaceFlag: '--keep-local',
  failedStore:
    'fix the disk and restart the node; if the cluster has other nodes, their replicas have the acknowledged events',
  isolatedNode: `Check the network of this node first, and start the members if they are down. If they ${ifReplaced}`,
  lostMember: (peerId, effect) =>
    `restart the node. If it is permanently lost, run glyn-node members remove ${peerId}${effect}`,
  lostQuorum({ nodes, cutOff, isIsolated }) {
    const [them, theyAre] = nodes === 1 ? ['it', 'it is'] : ['them', 'they are']
    const recover = `restart ${them}. If ${theyAre} permanently lost, see docs/runbooks/quorum-loss.md and glyn-node recover --help`
    const todo = {
      leaf: `check the network of this machine first. Then ${askOthers}`,
      full: `this node reaches no other member, so check its network first, and ${askOthers}. If ${theyAre} down, ${recover}`,
    }
    return `${cutOff === undefined ? recover : todo[cutOff]}${isIsolated ? `. If the other members ${ifReplaced}` : ''}`
  },
  leaderlessController(voters, unreachable) {
    if (unreachable.length === 0) return 'the controller has no leader yet; all of its voters are reachable'
    const names = unreachable.join(', ')
    return unreachable.length === voters
      ? `this node reaches no voter of the controller: ${names}. Check its network first. Then ${askOthers}`
      : `the controller has no leader: ${unreachable.length} of its ${voters} voters cannot be reached: ${names}. Check the network of this node, or restart them. If they are permanently lost, see glyn-node recover --help`
  },
}
