// Notifies removed nodes of their removal, even if they return years later, and disconnects them. Otherwise they would
// keep dialling, and their operators would suspect a network fault.
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json/json.ts'
import type { Log } from '../../core/log.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { ControllerLog } from '../controller/controller-log.ts'

const removedMethod = 'cluster.removed'
const notifyTimeoutMs = 1000
/** How long a notified node is refused before it may connect and be notified again. */
const notifyIntervalMs = 2000

/** Why a node was removed. Releases up to 0.6.0 do not say. */
export interface Removal {
  readonly wasSilent?: boolean | undefined
}

export interface RemovedPeers {
  /** False for a removed node that was notified recently. */
  mayConnect(peerId: string): boolean
  /** Notifies the connected removed nodes that were not notified recently. */
  notifyConnected(): void
}

export function createRemovedPeers(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly controller: Pick<ControllerLog, 'state'>
  readonly clusterId: () => string | undefined
  /** Called after a node was notified. `mayConnect` is now false for it, and it must be disconnected. */
  readonly onNotified: () => void
  /** Called when a peer of this cluster says that this node was removed. */
  readonly onSelfRemoved: (from: string, removal: Removal) => void
}): RemovedPeers {
  const { mesh, rpc, clock, log, controller } = init
  const notifiedAt = new Map<string, number>()
  const notifying = new Set<string>()

  const isRemoved = (peerId: string): boolean => controller.state().nodes.get(peerId)?.state === 'removed'
  const wasNotified = (peerId: string): boolean =>
    clock.now() - (notifiedAt.get(peerId) ?? Number.NEGATIVE_INFINITY) < notifyIntervalMs
  const mayConnect = (peerId: string): boolean => !isRemoved(peerId) || !wasNotified(peerId)

  function notify(peerId: string): void {
    notifying.add(peerId)
    const wasSilent = controller.state().nodes.get(peerId)?.wasSilent
    const body = encodeJson({ clusterId: init.clusterId(), wasSilent })
    rpc
      .request(peerId, removedMethod, body, { timeoutMs: notifyTimeoutMs })
      .catch((error: unknown) => {
        log.debug({ peer: peerId, error: String(error) }, 'cluster: a removed node could not be notified')
      })
      .finally(() => {
        notifying.delete(peerId)
        notifiedAt.set(peerId, clock.now())
        init.onNotified()
      })
  }

  rpc.serve(removedMethod, (from, body) => {
    const { clusterId, wasSilent } = decodeJson<Removal & { readonly clusterId?: string }>(body)
    if (clusterId !== undefined && clusterId === init.clusterId()) init.onSelfRemoved(from, { wasSilent })
    return new Uint8Array()
  })

  return {
    mayConnect,
    notifyConnected() {
      for (const peerId of mesh.connectedPeers()) {
        if (isRemoved(peerId) && !notifying.has(peerId) && !wasNotified(peerId)) notify(peerId)
      }
    },
  }
}

export const removedError = (
  peerId: string,
  clusterId: string,
  { engine, wasSilent }: Removal & { readonly engine?: 'database' | undefined } = {},
): GlynError =>
  new GlynError(
    'MEMBER_REMOVED',
    engine === 'database'
      ? `node ${peerId} was removed from cluster ${clusterId}${wasSilent ? ', because its heartbeats had stopped' : ''}. Start it again: it joins as a new member, and keeps its cache`
      : `node ${peerId} was permanently removed from cluster ${clusterId}; start it with an empty data directory`,
    { details: { clusterId, ...(engine === 'database' && { wasSilent: wasSilent === true }) } },
  )
