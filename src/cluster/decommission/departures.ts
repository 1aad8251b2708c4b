// Completes a `leave`: the controller's leader removes a draining node once it holds no replicas. It does the same for
// a missing node that was replaced. Any leader can do this from the log alone, so a crash of the leaving node or of a
// leader only causes a delay.

import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import { routine } from '../../core/text/terminal-hints.ts'
import { type ClusterNode, type ClusterState, isLeaving, members, queriesPlacedOn } from '../cluster-state.ts'
import type { ControllerLog } from '../controller/controller-log.ts'
import type { GroupConfigurations, ReplicaSurvey } from '../moves/replica-survey.ts'
import { createPoller, type Poller, warnOfFailure } from '../poller.ts'

/** The interval between surveys of the groups' configurations. */
const pollIntervalMs = 200
const submitTimeoutMs = 5000

export function createDepartures(init: {
  readonly clock: Clock
  readonly log: Log
  readonly controller: ControllerLog
  readonly survey: ReplicaSurvey
  readonly isReachable: (peerId: string) => boolean
}): Poller {
  const { clock, log, controller, survey } = init

  /** A replaced node is not removed if it comes back in time. */
  function findDeparting(): readonly ClusterNode[] {
    const state = controller.state()
    return members(state).filter(
      node => isLeaving(state, node) && (node.state === 'draining' || !init.isReachable(node.peerId)),
    )
  }

  async function poll(): Promise<void> {
    if (!controller.isLeader()) return
    if (findDeparting().length === 0) return
    const table = await survey.gather()
    const gone = findDeparting().find(({ peerId }) => hasLeft(controller.state(), table, peerId))
    if (gone === undefined || !controller.isLeader()) return
    const { peerId } = gone
    await controller.submit({ type: 'remove-node', peerId, isLeaving: true }, { timeoutMs: submitTimeoutMs })
    if (controller.state().nodes.get(peerId)?.state !== 'removed') return
    log.info({ peer: peerId, name: gone.name, ...routine }, 'cluster: a node has left')
  }

  return createPoller(clock, pollIntervalMs, () =>
    poll().catch(warnOfFailure(log, 'cluster: a leaving node could not be removed; retrying')),
  )
}

/**
 * Whether every group's leader confirms, from a committed configuration, that the node has no replica, and no query
 * needs its copy. Returns false in any doubt.
 */
function hasLeft(state: ClusterState, table: GroupConfigurations, peerId: string): boolean {
  const partitions = state.settings?.partitions
  if (partitions === undefined || queriesPlacedOn(state, peerId).length > 0) return false
  for (let partition = controllerPartition; partition <= partitions; partition += 1) {
    const committed = table.get(partition)?.find(({ isSure }) => isSure)
    if (committed === undefined) return false
    const { voters, learners } = committed.configuration
    // The node remains a learner of the controller until the end, so that it learns of its own removal.
    const replicas = partition === controllerPartition ? voters : [...voters, ...learners]
    if (replicas.some(id => peerIdOf(id) === peerId)) return false
  }
  return true
}
