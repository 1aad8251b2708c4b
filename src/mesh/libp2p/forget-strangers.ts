// Removes clients, probes and former members from libp2p's peer store. Each has a new identity, and the store expires
// only the records that it reads, so it would grow for as long as the node runs.
import type { Libp2p } from '@libp2p/interface'
import type { Cancel, Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { repeat } from '../../time/waiting.ts'

/** A record is removed by the second sweep that finds its peer gone, so after two to four minutes. */
const sweepIntervalMs = 120_000

export function forgetStrangers(init: {
  readonly libp2p: Libp2p
  readonly isMember: (peerId: string) => boolean
  readonly clock: Clock
  readonly log: Log
}): Cancel {
  const { libp2p, isMember, clock, log } = init
  let gone = new Set<string>()
  libp2p.addEventListener('peer:connect', ({ detail }) => gone.delete(detail.toString()))

  async function sweep(): Promise<void> {
    const stillGone = new Set<string>()
    for (const { id } of await libp2p.peerStore.all()) {
      const peerId = id.toString()
      if (isMember(peerId) || libp2p.getConnections(id).length > 0) continue
      if (gone.has(peerId)) await libp2p.peerStore.delete(id)
      else stillGone.add(peerId)
    }
    gone = stillGone
  }

  return repeat(clock, sweepIntervalMs, () =>
    sweep().catch((err: unknown) =>
      log.warn({ err }, 'mesh: could not remove former peers from the peer store'),
    ),
  )
}
