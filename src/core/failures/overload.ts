// What the queues that refuse commands have in common: that of a leader, and that of the HTTP server.
import type { Clock } from '../clock.ts'
import { GlynError } from '../errors.ts'

/** An overloaded node keeps the wait below this share of a command's timeout. */
export const overloadedShare = 0.1
/** The same limit as that of the router. */
export const waitingMax = 200_000
/** How long a refusal is reported. */
const reportedForMs = 10_000

export interface Overload {
  /** The number of commands refused since the overload began. */
  readonly refused: number
  /** The rate at which waiting commands were last decided, or null if it is not known. */
  readonly commandsPerSecond: number | null
}

export function earlyRefusal(by: 'leader' | 'node', waiting: number, waitMs: number): GlynError {
  const text = `the ${by} is overloaded and refused this attempt: ${waiting} commands are waiting, for about ${Math.ceil(waitMs)} ms`
  return new GlynError('OVERLOADED', text, { details: { queueWaitMs: Math.ceil(waitMs) } })
}

export interface Refusals {
  add(commandsPerSecond?: number | null): void
  recent(): Overload | null
}

export function countRefusals(clock: Clock): Refusals {
  let last: Overload | null = null
  let lastMs = 0
  const recent = (): Overload | null => (clock.now() - lastMs > reportedForMs ? null : last)
  function add(commandsPerSecond: number | null = null): void {
    last = { refused: (recent()?.refused ?? 0) + 1, commandsPerSecond }
    lastMs = clock.now()
  }
  return { add, recent }
}
