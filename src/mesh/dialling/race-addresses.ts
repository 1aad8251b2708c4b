// Dials the addresses of one peer with short head starts, like Happy Eyeballs (RFC 8305), so that an address that leads
// nowhere delays no other.
import type { Clock } from '../../core/clock.ts'
import { nextTurn, pause } from '../../time/waiting.ts'
import type { DialOptions } from './wiring.ts'

const headStartMs = 50
/** The head start of an address that has answered. A second handshake would cost both sides CPU time. */
const answeredHeadStartMs = 1000
/** The deadline for a host to accept the connection, and then the deadline for the handshake. */
const answerMsMax = 5000
const handshakeMsMax = 10_000

export interface AddressRace {
  /** Resolves with the first address that worked. Rejects with the error of the first address. */
  readonly winner: Promise<string>
  /** Whether a host has accepted a connection, and the handshake is running or has timed out. */
  isAnswered(): boolean
}

export function raceAddresses(init: {
  readonly clock: Clock
  readonly addresses: readonly string[]
  readonly dial: (address: string, options: DialOptions) => Promise<void>
  readonly signal: AbortSignal
}): AddressRace {
  const { clock, signal } = init
  const running = new Set<AbortController>()
  const answered = new Set<string>()
  let isOver = signal.aborted
  const end = (): void => {
    isOver = true
    for (const dial of running) dial.abort(new Error('no response before the deadline'))
  }

  async function dial(address: string): Promise<string> {
    const ending = new AbortController()
    const late = (text: string): void => ending.abort(new Error(`${address} ${text}`))
    // After a stall of this process, the timer fires before the answer is read.
    let cancel = clock.after(answerMsMax, () => {
      cancel = clock.soon(() => late('does not answer'))
    })
    const onAnswer = (): void => {
      answered.add(address)
      cancel()
      cancel = clock.after(handshakeMsMax, () => late('did not complete the handshake in time'))
    }
    running.add(ending)
    try {
      await init.dial(address, { signal: ending.signal, onAnswer })
      return address
    } catch (error) {
      if (ending.signal.aborted) throw ending.signal.reason
      answered.delete(address)
      throw error
    } finally {
      running.delete(ending)
      cancel()
    }
  }

  async function run(): Promise<string> {
    const dials: Promise<string>[] = []
    for (const address of init.addresses) {
      if (isOver) break
      const settled = new AbortController()
      const dialling = dial(address)
      dials.push(dialling)
      // Its error is reported below, if all addresses fail.
      void dialling.then(end, () => {}).then(() => settled.abort())
      if (dials.length === init.addresses.length) break
      await pause(clock, headStartMs, settled.signal)
      await nextTurn(clock)
      if (answered.has(address)) await pause(clock, answeredHeadStartMs, settled.signal)
    }
    try {
      return await Promise.any(dials)
    } catch (error) {
      throw (error as AggregateError).errors[0] ?? new Error('the peer has no known address')
    }
  }

  signal.addEventListener('abort', end, { once: true })
  return {
    winner: run().finally(() => signal.removeEventListener('abort', end)),
    isAnswered: () => answered.size > 0,
  }
}
