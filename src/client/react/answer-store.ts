// The live answers that the hooks of one client show. Identical questions share one watch. This file does not know React.
import type { WatchOptions } from '../../api/watch-api.ts'
import { GlynError, hasCode, isGlynError, messageOf } from '../../core/errors.ts'
import { coversToken } from '../../core/token.ts'
import { backoffMs, pause, realTimers, within } from '../../time/waiting.ts'
import type { FetchClient } from '../fetch/create-client.ts'

/** What {@link useAnswer} returns. */
export interface AnswerState<Answer> {
  /** The newest answer. It is undefined before the first one, and while the user may not see it. */
  readonly answer: Answer | undefined
  /** Why there is no current answer. The hook keeps retrying, and clears the error with the next answer. */
  readonly error: GlynError | undefined
  /** True if `answer` may be out of date, because the connection is lost or the question fails. */
  readonly isStale: boolean
}

export interface AnswerStore {
  stateOf(key: string): AnswerState<unknown>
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

export const toGlynError = (cause: unknown): GlynError =>
  isGlynError(cause) ? cause : new GlynError('INTERNAL', messageOf(cause), { cause })

const stores = new WeakMap<FetchClient, AnswerStore>()

export function answerStoreOf(client: FetchClient): AnswerStore {
  const store = stores.get(client) ?? createAnswerStore(client)
  stores.set(client, store)
  return store
}

function createAnswerStore(client: FetchClient): AnswerStore {
  const entries = new Map<string, Entry>()
  /** The checks of the commands that wait in `untilIncluded`. */
  const waiting = new Set<() => void>()

  function update(entry: Entry, { answer, error, isStale }: AnswerState<unknown>): void {
    const { state } = entry
    if (answer !== state.answer || error !== state.error || isStale !== state.isStale) {
      entry.state = { answer, error, isStale }
      for (const listener of entry.listeners) listener()
    }
    for (const check of waiting) check()
  }

  async function follow(key: string, entry: Entry): Promise<void> {
    const [name, question, parameters] = JSON.parse(key) as [string, string, Record<string, unknown>]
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
      } catch (error) {
        if (signal.aborted) return
        const answer = hasCode(error, 'UNAUTHORIZED', 'FORBIDDEN') ? undefined : entry.state.answer
        update(entry, { answer, error: toGlynError(error), isStale: answer !== undefined })
      }
      await pause(realTimers, backoffMs(failures, backoff), signal)
    }
  }

  client.onUserChange(() => {
    for (const [key, entry] of entries) {
      entry.stop.abort()
      entry.stop = new AbortController()
      update(entry, loading)
      void follow(key, entry)
    }
  })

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
    for (const check of waiting) check()
  }

  return {
    stateOf: key => entries.get(key)?.state ?? loading,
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
