// Tells a slow link from a stuck transfer. A transfer in the background times out when its peer's bytes stop arriving.
//
// Other traffic must not keep a transfer alive that the peer never answers. A peer's answers arrive in the order in
// which it sent them, so a probe settles that: if the answer to a probe arrives, no earlier answer is still on its way.
// Every release answers a probe, if only with the error that it does not know the method. A probe that takes long while
// data keeps arriving also shows that the link is the bottleneck.
import type { Cancel, Clock } from '../core/clock.ts'
import type { Mesh } from './mesh.ts'

const pollMs = 100
/** Fewer bytes do not count as arriving data, because heartbeats alone can add up to that. */
export const arrivingBytesMin = 2048
/** Transfers that end sooner cost no probe. */
const firstProbeMs = 200
const probeIntervalMs = 1000
/** A link is slow if data arrives in this many polls while a probe waits. A busy peer sends nothing while it is late. */
const slowPollsMin = 6
/** How long a link counts as slow after the last evidence. */
const slowMs = 15_000
const congestedMs = 3 * probeIntervalMs

/** A link on which data queues up. */
export interface SlowLink {
  /** Whether the data comes from the peer, or goes to it. */
  readonly direction: 'from' | 'to'
  readonly bytesPerSecond: number
}

export interface SlowLinks {
  /** Undefined unless data has queued up on the link to this peer in the last seconds. */
  of(peerId: string): SlowLink | undefined
  /** Whether data is queued and arriving right now, so that a late answer says nothing about the peer. */
  isCongested(peerId: string): boolean
  /** Measures the link for a few seconds. Call it if messages are late while other data arrives. */
  measure(peerId: string): void
}

export interface TransferWatch extends SlowLinks {
  /** Calls `onTimeout` if no data arrives for `timeoutMs`, or if the peer has not sent its answer within that time. */
  watch(peerId: string, timeoutMs: number, onTimeout: () => void): Cancel
  /** Handles a probe of the peer, which has the speed at which it receives from this node if that is slow, or else 0. */
  probed(peerId: string, bytesPerSecond: number): void
  /** Call this when the peer has disconnected. */
  forget(peerId: string): void
  close(): void
}

interface Transfer {
  readonly startedAt: number
  readonly timeoutMs: number
  readonly onTimeout: () => void
  /** A time by which the peer had the request, which may itself wait behind other data. */
  deliveredAt: number | undefined
}

interface Probe {
  readonly sentAt: number
  readonly receivedBytes: number
  pollsWithData: number
}

interface WatchedLink {
  readonly transfers: Set<Transfer>
  /** The unanswered probes, oldest first. */
  readonly probes: Set<Probe>
  /** The peer's count of bytes when data last arrived. */
  receivedBytes: number
  /** When data last arrived at either end. */
  movedAt: number
  probedAt: number
  measuresUntil: number
  cancelPoll: Cancel
}

export function createTransferWatch(init: {
  readonly mesh: Pick<Mesh, 'receivedBytes'>
  readonly clock: Clock
  /** Resolves with whether the peer has answered. Never rejects. */
  readonly probe: (peerId: string, bytesPerSecond: number) => Promise<boolean>
}): TransferWatch {
  const { mesh, clock } = init
  const links = new Map<string, WatchedLink>()
  const slowLinks = new Map<string, SlowLink & { readonly atMs: number }>()
  let isClosed = false

  function linkTo(peerId: string): WatchedLink {
    const link = links.get(peerId) ?? {
      transfers: new Set(),
      probes: new Set(),
      receivedBytes: mesh.receivedBytes(peerId),
      movedAt: 0,
      probedAt: Number.NEGATIVE_INFINITY,
      measuresUntil: 0,
      cancelPoll: clock.after(pollMs, () => poll(peerId, link)),
    }
    links.set(peerId, link)
    return link
  }

  function poll(peerId: string, link: WatchedLink): void {
    const now = clock.now()
    const receivedBytes = mesh.receivedBytes(peerId)
    if (receivedBytes - link.receivedBytes >= arrivingBytesMin) {
      link.receivedBytes = receivedBytes
      link.movedAt = now
      dataArrived(peerId, link, now)
    }
    for (const { startedAt, timeoutMs, onTimeout } of link.transfers)
      if (now - Math.max(startedAt, link.movedAt) >= timeoutMs) onTimeout()
    if (link.transfers.size + link.probes.size === 0 && now >= link.measuresUntil) links.delete(peerId)
    else link.cancelPoll = clock.after(pollMs, () => poll(peerId, link))
  }

  function dataArrived(peerId: string, link: WatchedLink, now: number): void {
    const { probes, transfers, receivedBytes } = link
    for (const probe of probes) probe.pollsWithData += 1
    const [oldest] = probes
    const isSlow = oldest !== undefined && oldest.pollsWithData >= slowPollsMin
    if (isSlow) {
      const bytesPerSecond = (1000 * (receivedBytes - oldest.receivedBytes)) / (now - oldest.sentAt)
      slowLinks.set(peerId, { direction: 'from', bytesPerSecond, atMs: now })
      link.measuresUntil = now + congestedMs
    }
    const [first] = transfers
    const isWaiting = now < link.measuresUntil || now - (first?.startedAt ?? now) >= firstProbeMs
    if (isWaiting && now - link.probedAt >= probeIntervalMs) void sendProbe(peerId, link, now)
  }

  async function sendProbe(peerId: string, link: WatchedLink, sentAt: number): Promise<void> {
    const probe = { sentAt, receivedBytes: link.receivedBytes, pollsWithData: 0 }
    link.probedAt = sentAt
    link.probes.add(probe)
    const slow = slowLinks.get(peerId)
    const isCurrent = slow?.direction === 'from' && sentAt - slow.atMs <= 2 * probeIntervalMs
    const isAnswered = await init.probe(peerId, isCurrent ? Math.ceil(slow.bytesPerSecond) : 0)
    link.probes.delete(probe)
    if (!isAnswered) return
    for (const transfer of link.transfers) {
      if (transfer.startedAt < sentAt) transfer.deliveredAt ??= clock.now()
      if (sentAt >= (transfer.deliveredAt ?? sentAt) + transfer.timeoutMs) transfer.onTimeout()
    }
  }

  function forget(peerId: string): void {
    links.get(peerId)?.cancelPoll()
    links.delete(peerId)
    slowLinks.delete(peerId)
  }

  return {
    watch(peerId, timeoutMs, onTimeout) {
      const { transfers } = linkTo(peerId)
      const transfer = { startedAt: clock.now(), timeoutMs, onTimeout, deliveredAt: undefined }
      transfers.add(transfer)
      return () => void transfers.delete(transfer)
    },
    measure(peerId) {
      if (!isClosed) linkTo(peerId).measuresUntil = clock.now() + congestedMs
    },
    probed(peerId, bytesPerSecond) {
      if (!(bytesPerSecond > 0)) return
      slowLinks.set(peerId, { direction: 'to', bytesPerSecond, atMs: clock.now() })
      const link = links.get(peerId)
      if (link !== undefined) link.movedAt = clock.now()
    },
    of(peerId) {
      const slow = slowLinks.get(peerId)
      return slow !== undefined && clock.now() - slow.atMs <= slowMs ? slow : undefined
    },
    isCongested: peerId => clock.now() - (slowLinks.get(peerId)?.atMs ?? -Infinity) <= congestedMs,
    forget,
    close() {
      isClosed = true
      for (const peerId of links.keys()) forget(peerId)
    },
  }
}
