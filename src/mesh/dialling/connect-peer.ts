// One attempt to connect to a peer: directly if any of its addresses answers, and otherwise through a relay.
import type { Clock } from '../../core/clock.ts'
import { messageOf } from '../../core/errors.ts'
import { nextTurn, pause, withDeadline } from '../../time/waiting.ts'
import { raceAddresses } from './race-addresses.ts'
import type { Wiring } from './wiring.ts'

/** While no address answers, the attempt checks for a new relay at this interval. */
const relayPollMs = 100
const relayMsMax = 10_000

export interface ConnectAttempt {
  readonly peerId: string
  readonly addresses: readonly string[]
  /** How long the addresses may stay silent before a relay is asked. */
  readonly headStartMs: number
  /** Asks a relay even if a host has answered, because its handshake has failed too often. */
  readonly distrustsAnswers?: boolean
  /** Returns a relay that was not asked yet, if there is one. */
  readonly nextRelay: () => string | undefined
  /** Receives the error of the first address if all have failed, unless the attempt has ended before. */
  readonly onDialError?: (error: unknown) => void
  readonly signal: AbortSignal
}

/** Resolves with the address that worked, or with undefined for a relayed connection. Throws all reasons as one error. */
export async function connectPeer(
  wiring: Pick<Wiring, 'dial' | 'dialThrough'>,
  clock: Clock,
  attempt: ConnectAttempt,
): Promise<string | undefined> {
  const { peerId, addresses } = attempt
  const beganMs = clock.now()
  const ending = new AbortController()
  const end = (): void => ending.abort(new Error('the attempt has ended'))
  attempt.signal.throwIfAborted()
  attempt.signal.addEventListener('abort', end, { once: true })
  const race = raceAddresses({
    clock,
    addresses,
    dial: (address, options) => wiring.dial(peerId, address, options),
    signal: ending.signal,
  })
  race.winner.catch((error: unknown) => {
    if (!ending.signal.aborted) attempt.onDialError?.(error)
  })
  const raceOver = new AbortController()
  const refusals: string[] = []

  async function askRelays(): Promise<undefined> {
    for (let waitMs = attempt.headStartMs; ; waitMs = relayPollMs) {
      await pause(clock, waitMs, raceOver.signal)
      // After a stall of this process, an answer may be waiting to be read.
      await nextTurn(clock)
      while (!ending.signal.aborted && (attempt.distrustsAnswers === true || !race.isAnswered())) {
        const relay = attempt.nextRelay()
        if (relay === undefined) break
        const request = { to: peerId, dialledMs: clock.now() - beganMs }
        try {
          await withDeadline(
            clock,
            relayMsMax,
            signal => wiring.dialThrough(relay, request, signal),
            ending.signal,
          )
          return undefined
        } catch (error) {
          refusals.push(`${relay} does not relay to it: ${messageOf(error)}`)
        }
      }
      if (raceOver.signal.aborted) throw new Error('no relay')
    }
  }

  try {
    return await Promise.any([race.winner.finally(() => raceOver.abort()), askRelays()])
  } catch (error) {
    const [cause] = (error as AggregateError).errors
    throw new Error([messageOf(cause), ...refusals].join('; '), { cause })
  } finally {
    attempt.signal.removeEventListener('abort', end)
    end()
  }
}
