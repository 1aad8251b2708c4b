// The controller's leader copies the table of nodes into its log. That replaces joining and the replacement of members.

import {
  type ClusterNode,
  type ControllerCommand,
  members,
  replicaIdOfNode,
} from '../cluster/cluster-state.ts'
import { type ControllerLog, isTransientClusterError } from '../cluster/controller/controller-log.ts'
import { lastNodeObstacle } from '../cluster/decommission/removal-obstacle.ts'
import { faultOf } from '../core/failures/faults.ts'
import { levelOf } from '../core/level.ts'
import { peerIdOf, type ReplicaId } from '../core/partitions/replica-id.ts'
import type { EngineContext } from './engine-context.ts'
import type { Liveness, Observed } from './liveness.ts'

const submitTimeoutMs = 2000

export type MirroredController = Pick<ControllerLog, 'state' | 'isLeader' | 'submit'>

/** Returns the function to call after each heartbeat. */
export function createMemberMirror(
  context: Pick<EngineContext, 'self' | 'database' | 'log' | 'timing' | 'health'>,
  init: { readonly liveness: Liveness; readonly controller: () => MirroredController },
): () => void {
  const { self, database, log, timing, health } = context
  const { liveness } = init
  let isRunning = false

  const listedOf = (id: ReplicaId): ClusterNode | undefined =>
    init.controller().state().nodes.get(peerIdOf(id))

  /** A member without a row has been silent for as long as this node has watched. */
  function isGone(id: ReplicaId): boolean {
    const node = liveness.nodes().get(id)
    const beatsMax = node?.report.phase === 'stopped' ? timing.stoppedBeats : timing.removedBeats
    return (node?.silence ?? liveness.beats()) >= beatsMax
  }

  const isNew = ({ id, hasMoved, report }: Observed): boolean =>
    hasMoved &&
    liveness.isAlive(id) &&
    listedOf(id) === undefined &&
    levelOf(report.node) >= init.controller().state().level

  /** Returns false if this node no longer leads, because the next leader has its own view of who is silent. */
  async function submit(command: ControllerCommand): Promise<boolean> {
    if (!init.controller().isLeader()) return false
    await init.controller().submit(command, { timeoutMs: submitTimeoutMs })
    return true
  }

  async function mirror(): Promise<void> {
    for (const row of liveness.nodes().values())
      if (isNew(row) && !(await submit({ type: 'put-node', node: row.report.node }))) return
    for (const node of members(init.controller().state())) {
      const id = replicaIdOfNode(node)
      // The last placeable node stays listed while all others are leaving.
      if (!isGone(id) || lastNodeObstacle(init.controller().state(), node.peerId) !== null) continue
      const hasStopped = liveness.nodes().get(id)?.report.phase === 'stopped'
      if (!(await submit({ type: 'remove-node', peerId: node.peerId, wasSilent: true }))) return
      const fields = { peer: node.peerId, name: node.name }
      if (hasStopped) log.info(fields, `cluster: removed ${node.name}, which has stopped`)
      else log.warn(fields, `cluster: removed ${node.name}, whose heartbeats have stopped`)
    }
    const obsolete = [...liveness.nodes().keys()].filter(id => {
      const listed = listedOf(id)
      return listed === undefined ? isGone(id) : listed.state === 'removed' && !liveness.isAlive(id)
    })
    if (obsolete.length > 0) await database.deleteNodes(obsolete).catch(health.failed)
  }

  return () => {
    // The first leader registers itself last when it forms the cluster.
    if (isRunning || !init.controller().isLeader() || listedOf(self) === undefined) return
    isRunning = true
    mirror()
      .catch((error: unknown) => {
        const level = isTransientClusterError(error) ? 'debug' : 'warn'
        log[level](
          { error: String(error), fault: faultOf(error) },
          'cluster: the list of members could not be updated; retrying',
        )
      })
      .finally(() => {
        isRunning = false
      })
  }
}
