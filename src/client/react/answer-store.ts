// The live answers that the hooks of one client show. Identical questions share one watch. This file does not know React.
import type { WatchOptions } from '../../api/streams/watch-api.ts'
import type { Cancel } from '../../core/clock.ts'
import { GlynError, hasCode, messageOf } from '../../core/errors.ts'
import { coversToken } from '../../core/history/token.ts'
import { backoffMs, pause, realTimers, within } from '../../time/waiting.ts'
import type { FetchClient } from '../fetch/create-client.ts'
import { linkOf } from '../fetch/hook-link.ts'
import type { JwtFailure } from '../fetch/user-session.ts'
import { perClient } from './per-client.ts'
import { toGlynError, toShownError } from './shown-error.ts'

/** What {@link useAnswer} returns. */
export interface AnswerState<Answer> {
  /** The newest answer. It is undefined before the first one, and while the user may not see it. */
  readonly answer: Answer | undefined
  /** Why there is no current answer, in words for end users. The hook keeps retrying, and clears the error with the next answer. */
  readonly error: GlynError | undefined
  /** True if `answer` may be out of date, because the connection is lost or the question fails. */
  readonly isStale: boolean
  /** True if `answer` belongs to earlier parameters. Only the option `keepPrevious` causes that. */
  readonly isPrevious?: boolean
}

export interface AnswerStore {
  stateOf(key: string): AnswerState<unknown>
  /** Counts how often all answers were discarded, because the user changed or the sign-in ended. */
  clearings(): number
  /** The first listener of a key starts its watch, and the last one ends it. */
  subscribe(key: string, listener: () => void): () => void
  /** Resolves when every watched answer includes the position token, or has failed, or after `includeMsMax`. */
  untilIncluded(token: string): Promise<void>
}

interface Entry {
  state: AnswerState<unknown>
  /** The position of the answer in `state`. */
  position: Pick<WatchOptions, 'after' | 'history'>
  readonly listeners: Set<() => void>
  stop: AbortController
}

export const loading: AnswerState<never> = { answer: undefined, error: undefined, isStale: false }

const backoff = { backoffMsMin: 500, backoffMsMax: 10_000 }
const includeMsMax = 10_000

/** Equal questions have equal keys. The watch validates the parameters, because an error while rendering would unmount the page. */
export const keyOf = (name: string, question: string, parameters: object): string =>
  JSON.stringify([
    name,
    question,
    Object.fromEntries(Object.entries(parameters).sort(([a], [b]) => (a < b ? -1 : 1))),
  ])

export const parseKey = (
  key: string,
): [name: string, question: string, parameters: Record<string, unknown>] => JSON.parse(key)

export const isRefusal = (error: unknown): boolean => hasCode(error, 'UNAUTHORIZED', 'FORBIDDEN')

export const answerStoreOf = perClient(createAnswerStore)

function createAnswerStore(client: FetchClient): AnswerStore {
  const entries = new Map<string, Entry>()
  /** The checks of the commands that wait in `untilIncluded`. */
  const waiting = new Set<() => void>()
  let clearings = 0
  /** Set while the last JWT has expired and the function `jwt` fails. */
  let lapse: GlynError | undefined
  let cancelExpiry: Cancel | undefined

  function update(entry: Entry, { answer, error, isStale }: AnswerState<unknown>): void {
    const { state } = entry
    if (answer !== state.answer || error !== state.error || isStale !== state.isStale) {
      entry.state = { answer, error, isStale }
      for (const listener of entry.listeners) listener()
    }
    for (const check of waiting) check()
  }

  async function follow(key: string, entry: Entry): Promise<void> {
    const [name, question, parameters] = parseKey(key)
    const { signal } = entry.stop
    const onStale = (isStale: boolean): void => {
      if (!signal.aborted) update(entry, { ...entry.state, isStale })
    }
    for (let failures = 1; !signal.aborted; failures += 1) {
      try {
        const options = { ...entry.position, signal, onStale }
        for await (const { answer, token, history } of client.watch(name, question, parameters, options)) {
          if (signal.aborted) return
          failures = 1
          entry.position = { after: token, history }
          update(entry, { answer, error: undefined, isStale: false })
        }
      } catch (thrown) {
        if (signal.aborted) return
        const cause = toGlynError(thrown)
        // A failure that repeats is logged once.
        const repeated = entry.state.error?.code === cause.code ? entry.state.error : undefined
        const error = lapse ?? repeated ?? toShownError(`${name}.${question}`, cause)
        const answer = isRefusal(error) ? undefined : entry.state.answer
        update(entry, { answer, error, isStale: answer !== undefined })
      }
      await pause(realTimers, backoffMs(failures, backoff), signal)
    }
  }

  /** Discards all answers, and starts their watches again. */
  function clear(error: GlynError | undefined): void {
    cancelExpiry?.()
    lapse = error
    clearings += 1
    for (const [key, entry] of entries) {
      entry.stop.abort()
      entry.stop = new AbortController()
      entry.state = { ...loading, error }
      void follow(key, entry)
    }
    // A component whose entry was loading anyway may show a previous answer, so all are notified.
    for (const { listeners } of entries.values()) for (const listener of listeners) listener()
    for (const check of waiting) check()
  }

  /** Without a connection, no node reports the expiry, so it needs a timer. */
  function onJwt(failure: JwtFailure | undefined): void {
    cancelExpiry?.()
    if (failure === undefined) lapse = undefined
    else if (lapse === undefined && entries.size > 0)
      cancelExpiry = realTimers.after(failure.expiresAtMs - Date.now(), () => {
        const error = new GlynError('UNAUTHORIZED', messageOf(failure.cause), { cause: failure.cause })
        const text = 'Your sign-in has expired. Please check your connection, or sign in again.'
        clear(toShownError('the renewal of the JWT', error, text))
      })
  }

  client.onUserChange(() => clear(undefined))
  linkOf(client).session?.onJwt(onJwt)

  function add(key: string): Entry {
    const entry: Entry = { state: loading, position: {}, listeners: new Set(), stop: new AbortController() }
    entries.set(key, entry)
    void follow(key, entry)
    return entry
  }

  function removeIfUnused(key: string): void {
    const entry = entries.get(key)
    if (entry?.listeners.size !== 0) return
    entry.stop.abort()
    entries.delete(key)
    if (entries.size === 0) cancelExpiry?.()
    for (const check of waiting) check()
  }

  return {
    stateOf: key => entries.get(key)?.state ?? loading,
    clearings: () => clearings,
    subscribe(key, listener) {
      const { listeners } = entries.get(key) ?? add(key)
      listeners.add(listener)
      return () => {
        listeners.delete(listener)
        // Strict mode, and a component that replaces another, subscribe again at once.
        queueMicrotask(() => removeIfUnused(key))
      }
    },
    async untilIncluded(token) {
      const { promise, resolve } = Promise.withResolvers<void>()
      const isDone = ({ state, position: { after } }: Entry): boolean =>
        state.error !== undefined || (after !== undefined && coversToken(after, token))
      const check = (): void => {
        if ([...entries.values()].every(isDone)) resolve()
      }
      waiting.add(check)
      check()
      await within(realTimers, includeMsMax, promise)
      waiting.delete(check)
    },
  }
}
