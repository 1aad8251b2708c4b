// Checks whether directly connected members can be dialled, and where. A member behind a router, or in a container
// without a port mapping, is connected only because it dialled this node. A member that this node has dialled at an
// address from `--bootstrap` may still announce one that does not work.
import type { Cancel, Clock } from '../../core/clock.ts'
import { repeat, within } from '../../time/waiting.ts'
import type { DialError, Mesh } from '../mesh.ts'
import { toDialError } from './dial-error.ts'
import type { MemberDialer } from './member-dialer.ts'
import { raceAddresses } from './race-addresses.ts'
import { inDialOrder, isDirect, type Wiring } from './wiring.ts'

const checkIntervalMs = 10_000
const silentMs = 500
/** One failure is not enough, because a busy machine may miss a deadline. */
const failuresMin = 2
/** The number of checks between attempts to dial a peer that is known to be undialable. */
const checksBetweenRetries = 6

export interface ReachCheck extends Pick<Mesh, 'isDialable' | 'unannouncedAddressOf' | 'dialErrorOf'> {
  start(): void
  stop(): void
  /** Forgets a peer whose link has changed. It may have returned from an address that cannot be dialled. */
  onLinkChange(peerId: string): void
  /** Checks the new leaves at once, because each waits to be dialled before it takes a copy of a placed query. */
  checkLeaves(): void
}

interface Verdict {
  /** The consecutive failed dials of the announced addresses, or null if one has worked. */
  failures: number | null
  /** Another address that worked in the last check. */
  unannounced: string | undefined
  /** Why the announced addresses failed in the last check. */
  error?: DialError
  isChecking: boolean
}

export function createReachCheck(init: {
  readonly clock: Clock
  readonly wiring: Pick<Wiring, 'isUp' | 'relayOf' | 'dialledAt' | 'probe'>
  readonly dialer: Pick<MemberDialer, 'members' | 'remember' | 'workedAt'>
}): ReachCheck {
  const { clock, wiring, dialer } = init
  const verdicts = new Map<string, Verdict>()
  const stopping = new AbortController()
  let checks = 0
  let cancel: Cancel | undefined

  /** Returns the address that works. The callers of `isDialable` report it if none does. */
  const probe = (
    peerId: string,
    addresses: readonly string[],
    onError = (_: unknown): void => {},
  ): Promise<string | undefined> =>
    raceAddresses({
      clock,
      addresses,
      dial: (address, options) => wiring.probe(peerId, address, options),
      signal: stopping.signal,
    }).winner.catch((error: unknown) => void onError(error))

  async function check(peerId: string, addresses: readonly string[]): Promise<void> {
    const verdict = verdicts.get(peerId) ?? { failures: 0, unannounced: undefined, isChecking: false }
    verdicts.set(peerId, verdict)
    const announced = inDialOrder(addresses)
    const dialled = wiring.dialledAt(peerId)
    if (dialled.some(address => announced.includes(address))) verdict.failures = null
    const { failures } = verdict
    if (failures === null || verdict.isChecking) return
    if (failures >= failuresMin && checks % checksBetweenRetries !== 0) return
    verdict.isChecking = true
    const found = await probe(peerId, announced, error => {
      verdict.error = toDialError(error)
    })
    const last = dialer.workedAt(peerId)
    if (found !== undefined && last === undefined) dialer.remember(peerId, found)
    const others = last === undefined || announced.includes(last) ? [] : [last]
    if (found === undefined) verdict.unannounced = dialled[0] ?? (await probe(peerId, others))
    verdict.failures = found === undefined ? failures + 1 : null
    verdict.isChecking = false
  }

  const connected = (): ReturnType<typeof dialer.members> =>
    dialer.members().filter(({ peerId }) => isDirect(wiring, peerId))
  const hasFailed = (peerId: string): boolean => (verdicts.get(peerId)?.failures ?? 0) >= failuresMin
  const unannouncedAddressOf = (peerId: string): string | undefined =>
    hasFailed(peerId) ? verdicts.get(peerId)?.unannounced : undefined

  return {
    start() {
      cancel = repeat(clock, checkIntervalMs, async () => {
        checks += 1
        // Handshakes cost CPU time, so the next check starts only if the last one has ended or is silent.
        for (const { peerId, addresses } of connected())
          await within(clock, silentMs, check(peerId, addresses))
      })
    },
    stop() {
      cancel?.()
      stopping.abort()
    },
    onLinkChange: peerId => void verdicts.delete(peerId),
    checkLeaves() {
      if (cancel === undefined) return
      for (const { peerId, addresses, isLeaf } of connected())
        if (isLeaf === true && !verdicts.has(peerId)) void check(peerId, addresses)
    },
    isDialable: peerId =>
      wiring.relayOf(peerId) === undefined &&
      (!hasFailed(peerId) || unannouncedAddressOf(peerId) !== undefined),
    unannouncedAddressOf,
    dialErrorOf: peerId => (hasFailed(peerId) ? verdicts.get(peerId)?.error : undefined),
  }
}
