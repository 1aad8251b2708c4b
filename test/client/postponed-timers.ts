// A client gives up with TIMEOUT shortly after a call's deadline. On a busy machine, that can precede the error under test.
import { type ConnectOptions, connect } from '../../src/client/connect.ts'
import { systemClock } from '../../src/platform/system-clock.ts'

/** Runs the action. The chosen timers that `systemClock` starts meanwhile last a minute longer. */
export async function withPostponedTimers<Result>(
  isChosen: (delayMs: number) => boolean,
  action: () => Promise<Result>,
): Promise<Result> {
  const { after } = systemClock
  systemClock.after = (delayMs, fire) => after(isChosen(delayMs) ? delayMs + 60_000 : delayMs, fire)
  try {
    return await action()
  } finally {
    systemClock.after = after
  }
}

/** Makes one attempt to reach a member. The timeout allows no retry, and the deadline 200 ms after it is postponed. */
export const connectOnce = (member: string, options: ConnectOptions = {}) =>
  withPostponedTimers(
    delayMs => delayMs === 201,
    () => connect(member, { ...options, timeoutMs: 1 }),
  )
