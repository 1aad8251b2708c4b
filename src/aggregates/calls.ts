// Runs the host's calls, counts them and refuses them under overload. A call that finds something not ready, or that
// used stale state, restarts from the beginning.
import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode, messageOf } from '../core/errors.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'
import { Conflict, TryAgain } from './journal.ts'
import type { Leadership, Leaderships } from './leaderships.ts'

/** How long a call waits for something that is not ready. Its caller may time out earlier. */
const waitMsMax = 10_000
/** The maximum number of attempts on state that was discarded meanwhile. */
const attemptsMax = 6

export interface Calls {
  /** Throws NOT_LEADER, OVERLOADED, UNAVAILABLE, and what the action throws. */
  run<Result>(partition: number, action: (leadership: Leadership) => Promise<Result>): Promise<Result>
  /** Runs one part of a batched call. Throws OVERLOADED synchronously. */
  part<Result>(start: () => Promise<Result>): Promise<Result>
  count(): number
}

export function createCalls(init: {
  readonly clock: Clock
  readonly cipher: Pick<SubjectCipher, 'fetch'>
  readonly leaderships: Leaderships
  readonly callsMax: number
  readonly bytesMax: number
  /** Returns the number of bytes that wait to be written. */
  readonly bytes: () => number
}): Calls {
  const { clock, cipher, leaderships, callsMax, bytesMax } = init
  let total = 0

  function refuseOverload(allowed: number): void {
    const bytes = init.bytes()
    if (bytes >= bytesMax) {
      throw new GlynError(
        'OVERLOADED',
        `${bytes} bytes are waiting to be committed on this node; allowed: ${bytesMax}`,
      )
    }
    if (total < allowed) return
    throw new GlynError(
      'OVERLOADED',
      `${total} commands and reads are in progress on this node; allowed: ${callsMax}`,
    )
  }

  /** Returns what to wait for before a retry, or undefined if the error is final. */
  function waitOf(error: unknown): (() => Promise<void>) | undefined {
    if (error instanceof TryAgain) return error.until
    if (!hasCode(error, 'KEY_UNAVAILABLE')) return undefined
    const { key } = error.details as { readonly key: string }
    return () => cipher.fetch(key)
  }

  /** Retries a call whose first attempt failed with this error. */
  async function tryAgain<Result>(
    partition: number,
    action: (leadership: Leadership) => Promise<Result>,
    error: unknown,
  ): Promise<Result> {
    let last = error
    let attempts = 1
    let deadline: number | undefined
    for (;;) {
      if (last instanceof Conflict) {
        attempts += 1
        if (attempts > attemptsMax) throw new GlynError('UNAVAILABLE', last.message)
      } else {
        const wait = waitOf(last)
        if (wait === undefined) throw last
        deadline ??= clock.now() + waitMsMax
        if (clock.now() >= deadline) {
          const why = messageOf(last)
          throw new GlynError('UNAVAILABLE', `${why}; gave up after ${waitMsMax} ms`, { cause: last })
        }
        await wait()
      }
      const leadership = leaderships.serving(partition)
      try {
        return await action(leadership)
      } catch (error) {
        last = error
      }
    }
  }

  return {
    async run(partition, action) {
      const first = leaderships.serving(partition)
      refuseOverload(callsMax)
      total += 1
      first.calls += 1
      try {
        return await action(first)
      } catch (error) {
        return await tryAgain(partition, action, error)
      } finally {
        total -= 1
        first.calls -= 1
      }
    },
    part(start) {
      // The call itself is counted too.
      refuseOverload(callsMax + 1)
      const answer = start()
      total += 1
      return answer.finally(() => {
        total -= 1
      })
    },
    count: () => total,
  }
}
