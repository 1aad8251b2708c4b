// Shuts out members whose release is older than the cluster level, because they were downgraded after the level rose.
// They would ignore entries that they cannot read and diverge from the others. The answer to their hello explains this,
// and they are then disconnected. They are readmitted periodically, to check whether they were upgraded.
import type { Clock } from '../../core/clock.ts'
import { levelOf, oldestLevel, releaseTooOld } from '../../core/level.ts'
import type { Log } from '../../core/log.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { ClusterNode } from '../cluster-state.ts'
import type { ControllerLog } from '../controller/controller-log.ts'

/** The time that the refusal gets to arrive before the peer is disconnected. */
const disconnectDelayMs = 500
const readmitAfterMs = 5000

export interface OutdatedPeers {
  /** Records the level from a peer's hello, or from its answer to one. */
  record(node: ClusterNode): void
  /** Throws STORE_FORMAT, with advice, for a node whose release cannot read what this cluster writes. */
  check(node: ClusterNode): void
  has(peerId: string): boolean
  /** The level that a member reported last. Undefined if it has reported none to this node. */
  reportedLevel(peerId: string): number | undefined
  mayConnect(peerId: string): boolean
}

export function createOutdatedPeers(init: {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly log: Log
  readonly controller: Pick<ControllerLog, 'state' | 'onChange'>
  /** The level in `glyn.db`, which is ahead of the controller's while an older cluster is raised. */
  readonly storedLevel: () => number
  /** Called when the result of `mayConnect` has changed. */
  readonly onChange: () => void
}): OutdatedPeers {
  const { mesh, clock, log, controller } = init
  /** The level that each peer reported last. Only members that said hello have an entry. */
  const understood = new Map<string, number>()
  const readmitAt = new Map<string, number>()

  // A refused member exits, so a node that is still checking its older cluster must refuse none.
  function neededLevel(): number {
    const { level } = controller.state()
    return level >= oldestLevel ? level : Math.max(level, init.storedLevel())
  }

  const has = (peerId: string): boolean => {
    const level = understood.get(peerId)
    return level !== undefined && level < neededLevel()
  }
  const mayConnect = (peerId: string): boolean => clock.now() >= (readmitAt.get(peerId) ?? 0)

  function shutOut(peerId: string): void {
    if (!has(peerId) || !mayConnect(peerId)) return
    readmitAt.set(peerId, clock.now() + readmitAfterMs)
    log.warn(
      { peer: peerId, understands: understood.get(peerId), level: neededLevel() },
      'cluster: a member runs an older release, which cannot read what this cluster writes; it is refused until it is upgraded',
    )
    init.onChange()
  }

  const shutOutSoon = (peerId: string): void => void clock.after(disconnectDelayMs, () => shutOut(peerId))

  controller.onChange(() => {
    for (const peerId of mesh.connectedPeers()) if (has(peerId) && mayConnect(peerId)) shutOutSoon(peerId)
  })

  return {
    record(node) {
      if (!controller.state().nodes.has(node.peerId)) return
      understood.set(node.peerId, levelOf(node))
      if (has(node.peerId)) shutOutSoon(node.peerId)
      else readmitAt.delete(node.peerId)
    },
    check(node) {
      const level = neededLevel()
      if (levelOf(node) >= level) return
      throw releaseTooOld(`node ${node.name} (${node.peerId})`, { level, understood: levelOf(node) })
    },
    has,
    reportedLevel: peerId => understood.get(peerId),
    mayConnect,
  }
}
