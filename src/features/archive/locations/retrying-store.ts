// Deadlines and retries for commands that read an archive, such as `restore`. A running node instead tries again in its next round.
import type { Clock, Random } from '../../../core/clock.ts'
import { fullMessage, GlynError, isGlynError } from '../../../core/errors.ts'
import { formatDuration } from '../../../core/text/format.ts'
import { backoffMs, pause } from '../../../time/waiting.ts'
import { isPermanentFailure, type ObjectStore } from './object-store.ts'

const attemptsMax = 8
const backoff = { backoffMsMin: 1000, backoffMsMax: 15_000 }
/** How long a call may go without any progress. The first attempt has less time, because a new connection usually helps. */
const silence = { backoffMsMin: 15_000, backoffMsMax: 30_000 }
/** Writes report no progress, so their deadline covers the whole call. */
const writeMsMax = 120_000
/** The errors of a file system that a retry can fix. */
const transientCodes =
  /^E(IO|STALE|AGAIN|BUSY|INTR|TIMEDOUT|[MN]FILE|NOTCONN|CONN[A-Z]+|HOST[A-Z]+|NET[A-Z]+)$/

export interface Retry {
  readonly operation: 'list' | 'read'
  /** The object, or the prefix of a listing. */
  readonly name: string
  /** The attempt that failed, from 1. */
  readonly attempt: number
  readonly delayMs: number
  readonly error: unknown
  /** A complete line for the user. */
  readonly message: string
}

export interface RetryingOptions {
  readonly clock: Clock
  readonly random: Random
  /** Called before each wait. */
  readonly onRetry?: (retry: Retry) => void
}

type Call<Result> = (signal: AbortSignal, onProgress: () => void) => Promise<Result>

const isTransient = (error: unknown): boolean =>
  isGlynError(error)
    ? error.retryable && !isPermanentFailure(error)
    : transientCodes.test((error as NodeJS.ErrnoException).code ?? '')

/**
 * Retries `list` and `read` with exponential backoff. A call times out only when it makes no progress, however long it takes in total.
 * `create` and `remove` get the deadline but no retries. Every call rejects as soon as its signal aborts, even if the location hangs.
 */
export function withRetries(store: ObjectStore, { clock, random, onRetry }: RetryingOptions): ObjectStore {
  function watched<Result>(
    what: string,
    silentMsMax: number,
    outer: AbortSignal,
    call: Call<Result>,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      outer.throwIfAborted()
      const ending = new AbortController()
      let progressAt = clock.now()
      const end = (): void => {
        cancel()
        outer.removeEventListener('abort', onAbort)
      }
      const giveUp = (reason: unknown): void => {
        end()
        reject(reason)
        ending.abort(reason)
      }
      const onAbort = (): void => giveUp(outer.reason)
      let checkedAt = progressAt
      const check = (): void => {
        if (progressAt === checkedAt) {
          giveUp(new GlynError('TIMEOUT', `${what}: no response for ${formatDuration(silentMsMax)}`))
          return
        }
        checkedAt = progressAt
        cancel = clock.after(progressAt + silentMsMax - clock.now(), check)
      }
      let cancel = clock.after(silentMsMax, check)
      outer.addEventListener('abort', onAbort)
      const onProgress = (): void => {
        progressAt = clock.now()
      }
      call(ending.signal, onProgress).finally(end).then(resolve, reject)
    })
  }

  async function retried<Result>(
    operation: Retry['operation'],
    name: string,
    signal: AbortSignal,
    call: Call<Result>,
  ): Promise<Result> {
    const what =
      operation === 'list'
        ? `Listing ${name || 'all objects'} in ${store.location}`
        : `Reading ${name} from ${store.location}`
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await watched(what, backoffMs(attempt, silence), signal, call)
      } catch (error) {
        signal.throwIfAborted()
        if (!isTransient(error)) throw error
        const reason = fullMessage(error).replace(/\.$/, '')
        if (attempt === attemptsMax)
          throw new GlynError(
            isGlynError(error) ? error.code : 'UNAVAILABLE',
            `${reason}. Gave up after ${attemptsMax} attempts. Check the location, then run the command again.`,
            { cause: error },
          )
        const delayMs = Math.round(backoffMs(attempt, backoff, random))
        const message = `${reason}. Retrying in ${formatDuration(delayMs)} (attempt ${attempt + 1} of ${attemptsMax}).`
        onRetry?.({ operation, name, attempt, delayMs, error, message })
        await pause(clock, delayMs, signal)
      }
    }
  }

  return {
    location: store.location,
    list: (prefix, outer, options) =>
      retried('list', prefix, outer, (signal, onProgress) =>
        store.list(prefix, signal, { ...options, onProgress }),
      ),
    read: (name, outer, options) =>
      retried('read', name, outer, (signal, onProgress) =>
        store.read(name, signal, { ...options, onProgress }),
      ),
    create: (name, bytes, outer) =>
      watched(`Writing ${name} to ${store.location}`, writeMsMax, outer, signal =>
        store.create(name, bytes, signal),
      ),
    remove: (name, outer) =>
      watched(`Deleting ${name} from ${store.location}`, writeMsMax, outer, signal =>
        store.remove(name, signal),
      ),
  }
}
