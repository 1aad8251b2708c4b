// Measures the clock offsets of other members. Consensus does not depend on wall time, but events carry it, and the
// timers of process managers wait for it. Members report their time in the answer to a hello.
import type { Clock } from '../../core/clock.ts'
import { createPoller, type Poller } from '../poller.ts'

const pollIntervalMs = 1000
/** The interval between two measurements of one peer. */
const measureIntervalMs = 30_000
/** A slower round trip is too imprecise, because the age of the answer is estimated as half of it. */
const roundTripMsMax = 500
/** Measurements expire after this time. */
const staleMs = 180_000
/** The number of round trips of which the fastest counts. A single one may have met a busy peer. */
const roundTripsKept = 4

export interface PeerClocks extends Poller {
  /** How many milliseconds the peer's clock is ahead of this node's. Null if unknown. */
  offsetOf(peerId: string): number | null
  /** The fastest recent round trip to the peer, in milliseconds. Null until several were measured. */
  roundTripOf(peerId: string): number | null
}

export function createPeerClocks(init: {
  readonly clock: Clock
  /** The connected members. */
  readonly peers: () => readonly string[]
  /** Returns the peer's wall time, or undefined if it reports none. Never rejects. */
  readonly ask: (peerId: string) => Promise<number | undefined>
}): PeerClocks {
  const { clock } = init
  const measured = new Map<string, { readonly offsetMs: number; readonly atMs: number }>()
  const roundTrips = new Map<string, readonly number[]>()
  const askedAt = new Map<string, number>()

  async function measure(peerId: string): Promise<void> {
    const sentMs = clock.now()
    askedAt.set(peerId, sentMs)
    const theirs = await init.ask(peerId)
    const atMs = clock.now()
    const roundTripMs = atMs - sentMs
    if (theirs === undefined) return
    roundTrips.set(peerId, [...(roundTrips.get(peerId) ?? []), roundTripMs].slice(-roundTripsKept))
    if (roundTripMs > roundTripMsMax) return
    measured.set(peerId, { offsetMs: Math.round(theirs + roundTripMs / 2 - clock.wallTime()), atMs })
  }

  async function poll(): Promise<void> {
    const peers = new Set(init.peers())
    for (const known of [measured, roundTrips, askedAt])
      for (const peerId of known.keys()) if (!peers.has(peerId)) known.delete(peerId)
    const due = [...peers].filter(
      peerId => clock.now() - (askedAt.get(peerId) ?? Number.NEGATIVE_INFINITY) >= measureIntervalMs,
    )
    await Promise.all(due.map(measure))
  }

  return {
    ...createPoller(clock, pollIntervalMs, poll),
    roundTripOf(peerId) {
      const recent = roundTrips.get(peerId) ?? []
      return recent.length < roundTripsKept ? null : Math.min(...recent)
    },
    offsetOf(peerId) {
      const last = measured.get(peerId)
      return last === undefined || clock.now() - last.atMs > staleMs ? null : last.offsetMs
    },
  }
}
