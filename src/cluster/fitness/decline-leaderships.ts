// Release 0.5.0 does not read a member's loaded code from its record, and would hand every leadership straight back to a
// node that cannot run it. That release does skip members with a slow disk, so such a node tells it that it has one.
import type { Clock } from '../../core/clock.ts'
import { levelOf } from '../../core/level.ts'
import type { Log } from '../../core/log.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import { type ClusterState, levelForProcessVersions } from '../cluster-state.ts'
import { createPoller, type Poller } from '../poller.ts'
import { codeGapOf, fullMembers } from '../versions/process-versions.ts'
import { slowDiskMethod } from './slow-disks.ts'

/** This is shorter than the time for which a node gets no leadership after it has connected. */
const intervalMs = 1000
const timeoutMs = 1000

export function createLeadershipDecliner(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  readonly isConnected: (peerId: string) => boolean
}): Poller {
  let wasDeclining = false

  async function announce(): Promise<void> {
    const state = init.state()
    const self = state.nodes.get(init.self)
    if (self === undefined || state.level >= levelForProcessVersions) return
    const isDeclining = codeGapOf(state, self) > 0
    if (!isDeclining && !wasDeclining) return
    wasDeclining = isDeclining
    const older = fullMembers(state).filter(
      node => levelOf(node) < levelForProcessVersions && init.isConnected(node.peerId),
    )
    await Promise.all(older.map(({ peerId }) => notify(peerId, isDeclining)))
  }

  /** A lost message does no harm: an announcement is repeated, and it expires when it no longer is. */
  async function notify(peerId: string, isDeclining: boolean): Promise<void> {
    try {
      await init.rpc.request(peerId, slowDiskMethod, Uint8Array.of(Number(isDeclining)), { timeoutMs })
    } catch (error) {
      init.log.debug(
        { peerId, error: String(error) },
        'cluster: a member did not learn whether this node may lead',
      )
    }
  }

  return createPoller(init.clock, intervalMs, announce)
}
