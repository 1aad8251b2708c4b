// Tracks members that are connected but cannot be dialled. Clients and new nodes that are redirected to such a member
// cannot reach it, so it gets no leadership while another node can lead. Both sides report the problem.
import type { Cancel, Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { repeat } from '../time/waiting.ts'

const undialableMethod = 'cluster.undialable'
const dialableMethod = 'cluster.dialable'
const notifyIntervalMs = 10_000
const notifyTimeoutMs = 1000
/**
 * This body means that the notice holds until the sender retracts it. Older releases send no body, and just stop
 * repeating the notice.
 */
const untilRetracted = new TextEncoder().encode('until it says otherwise')
const repeatedMsMax = 35_000

export interface UndialablePeers {
  start(): void
  stop(): void
  /** The peer ids of connected members that this node cannot dial. */
  here(): readonly string[]
  /** The peer ids of members that cannot dial this node. */
  there(): readonly string[]
}

export function createUndialablePeers(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly isMember: (peerId: string) => boolean
}): UndialablePeers {
  const { mesh, rpc, clock, log, isMember } = init
  /** For each member that cannot dial this node, when its notice expires unless it is repeated. */
  const noticeExpiries = new Map<string, number>()
  /** The peers that were notified and have not yet received a retraction. */
  const notified = new Set<string>()
  let cancel: Cancel = () => {}

  const here = (): readonly string[] =>
    mesh.connectedPeers().filter(peerId => isMember(peerId) && !mesh.isDialable(peerId))

  async function send(peerId: string, method: string, body: Uint8Array): Promise<void> {
    try {
      await rpc.request(peerId, method, body, { timeoutMs: notifyTimeoutMs })
      if (method === dialableMethod) notified.delete(peerId)
    } catch (error) {
      // An older release does not know retractions.
      if (hasCode(error, 'INVALID_ARGUMENT')) notified.delete(peerId)
      log.debug(
        { peer: peerId, error: String(error) },
        'cluster: a member was not notified whether it can be dialled',
      )
    }
  }

  async function notifyPeers(): Promise<void> {
    const peers = here()
    for (const peerId of notified) if (!mesh.isConnected(peerId)) notified.delete(peerId)
    const recovered = [...notified].filter(peerId => !peers.includes(peerId))
    for (const peerId of peers) notified.add(peerId)
    await Promise.all([
      ...peers.map(peerId => send(peerId, undialableMethod, untilRetracted)),
      ...recovered.map(peerId => send(peerId, dialableMethod, new Uint8Array())),
    ])
  }

  rpc.serve(undialableMethod, (from, body) => {
    const untilMs = body.length > 0 ? Number.POSITIVE_INFINITY : clock.now() + repeatedMsMax
    if (isMember(from)) noticeExpiries.set(from, untilMs)
    return new Uint8Array()
  })
  rpc.serve(dialableMethod, from => {
    noticeExpiries.delete(from)
    return new Uint8Array()
  })

  return {
    start() {
      cancel = repeat(clock, notifyIntervalMs, notifyPeers)
    },
    stop: () => cancel(),
    here,
    there: () =>
      [...noticeExpiries].flatMap(([peerId, untilMs]) =>
        clock.now() < untilMs && mesh.isConnected(peerId) ? [peerId] : [],
      ),
  }
}
