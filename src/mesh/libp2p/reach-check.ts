// Checks whether connected members can be dialled. A member behind a router, or in a container without a port mapping,
// is connected only because it dialled this node.
import type { Cancel, Clock } from '../../core/clock.ts'
import { repeat, withDeadline } from '../../time/waiting.ts'

const checkIntervalMs = 10_000
const addressMsMax = 5000
/** One failure is not enough, because a busy machine may miss a deadline. */
const failuresMin = 2
/** The number of checks between attempts to dial a peer that is known to be undialable. */
const checksBetweenRetries = 6

export interface ReachCheck {
  start(): void
  stop(): void
  /** False if several attempts have failed since the peer connected. */
  isDialable(peerId: string): boolean
  /** Forgets a disconnected peer, which may return at once from an address that cannot be dialled. */
  gone(peerId: string): void
}

export function createReachCheck(init: {
  readonly clock: Clock
  /** The connected members with their addresses. */
  readonly peers: () => readonly { readonly peerId: string; readonly addresses: readonly string[] }[]
  /** Whether an outbound connection to the peer is open. */
  readonly hasDialled: (peerId: string) => boolean
  /** Opens an additional connection and closes it again. */
  readonly tryDial: (peerId: string, address: string, signal: AbortSignal) => Promise<void>
}): ReachCheck {
  const { clock } = init
  /** The consecutive failed dials of each connected peer, or null if a dial succeeded. */
  const failures = new Map<string, number | null>()
  let checks = 0
  let cancel: Cancel = () => {}

  async function answers(peerId: string, addresses: readonly string[]): Promise<boolean> {
    for (const address of addresses) {
      try {
        await withDeadline(clock, addressMsMax, signal => init.tryDial(peerId, address, signal))
        return true
      } catch {
        // Try the next address. The callers of `isDialable` report it if none works.
      }
    }
    return false
  }

  async function check(): Promise<void> {
    checks += 1
    const peers = init.peers()
    for (const { peerId, addresses } of peers) {
      const failed = failures.get(peerId) ?? 0
      if (init.hasDialled(peerId)) failures.set(peerId, null)
      if (failures.get(peerId) === null || (failed >= failuresMin && checks % checksBetweenRetries !== 0))
        continue
      failures.set(peerId, failed)
      const answered = await answers(peerId, addresses)
      if (failures.has(peerId)) failures.set(peerId, answered ? null : failed + 1)
    }
  }

  return {
    start() {
      cancel = repeat(clock, checkIntervalMs, check)
    },
    stop: () => cancel(),
    gone: peerId => void failures.delete(peerId),
    isDialable: peerId => (failures.get(peerId) ?? 0) < failuresMin,
  }
}
