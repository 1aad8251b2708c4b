// What messages say if a database commits the log.
import type { EngineAdvice } from '../replication/partition-engine.ts'
import type { DatabaseHealth } from './database-health.ts'

export const logAdvice = (health: () => DatabaseHealth): EngineAdvice => ({
  voters: 'full nodes',
  quorum: 'leader',
  duties: 'leaderships',
  leaderNeeds: 'a full node must be able to commit to the database',
  whenReplaced: 'a minute after the last heartbeat',
  spaceFlag: '--compress-after',
  failedStore: 'fix the disk, or start an empty node; the database has the acknowledged events',
  isolatedNode:
    'A member that is down is removed automatically. If they are running, check that this node has their cluster secret, and check the network and their --listen addresses',
  lostMember: () =>
    'start a replacement. The database has all events, and the cluster removes a node a minute after its last heartbeat. If it is still running, check that it has the same cluster secret, and the network between the nodes',
  lostQuorum: () =>
    'start a full node, which reads the history from the database, or check the network between the nodes',
  leaderlessController: () =>
    `the controller has no leader: ${health().problem?.message ?? 'a node is about to take over'}`,
})
