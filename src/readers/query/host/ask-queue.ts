// The queue of requests for one query: those that are waiting and those that were sent to its runner.

import type { Cancel, Clock } from '../../../core/clock.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import type { Positions } from '../../../core/history/position.ts'
import { checkDepth } from '../../../core/json/json-depth.ts'
import { checkEncodable } from '../../../core/json/json-size.ts'
import { stringify } from '../../../core/json/non-json-values.ts'
import { checkBytes, limits } from '../../../core/limits.ts'
import { type ErrorText, toError } from '../../../plugin/error-text.ts'
import type { IncompleteReadModel } from '../query.ts'
import type { AskKind, ToRunner } from '../runner-messages.ts'
import { unknownQuestion } from '../unknown-question.ts'

/** How long a request with `failover` waits for a read model that is being built. A short build ends within this time. */
const failoverAfterMs = 250

/** A write that is still missing after this time is not merely on its way, so the request looks for the reason. */
const lateWriteMs = 250

const noPositions: Positions = new Map()

/** The positions of a client's own commands to these aggregate types, or to any if `types` is null. It must be JSON. */
export interface OwnWrite {
  readonly types: readonly string[] | null
  /** The queue reorders them. */
  readonly positions: (readonly [partition: number, index: number])[]
  /** Set if the caller has named these positions in a token. */
  readonly isToken?: true
}

export interface AskOptions {
  /** Defaults to a question that the plugin answers. For other kinds, `question` is only a label for messages. */
  readonly kind?: AskKind
  readonly timeoutMs: number
  /** The time that remains of `timeoutMs`, if the caller has already waited. Messages still quote `timeoutMs`. */
  readonly leftMs?: number | undefined
  readonly signal?: AbortSignal | undefined
  /** The request is answered only after the query has reached these positions. */
  readonly after?: Positions | undefined
  /** Like `after`, but only for types that the query reads, and neither while it is paused nor with `partial`. */
  readonly written?: readonly OwnWrite[] | undefined
  /** Accepts an answer from a read model that is still being built. */
  readonly partial?: boolean | undefined
  /** The caller retries, possibly on another node, so the request waits only briefly for a read model to be built. */
  readonly failover?: boolean | undefined
  /** Refuses a large answer, so that the caller can ask again when it has room. See `thread/answers/size-guard.ts`. */
  readonly refusesLarge?: boolean
}

export interface AskQueueInit {
  readonly clock: Clock
  readonly asksMax: number
  /** Describes the state of the query, for error messages. */
  describe(): string
  /** Returns the error on which the query is being retried, or null. */
  failure(): ErrorText | null
  /** Whether a rebuild may soon end that error. */
  isBeingRepaired(): boolean
  send(ask: Omit<Extract<ToRunner, { type: 'ask' }>, 'type'>): void
  /** Returns null unless the read model is being built. */
  incomplete(): IncompleteReadModel | null
  /** Whether not even a partial answer may be given. `incomplete` has the reason. */
  isWithheld(): boolean
  /** Whether an answer could be older than one from before a crash. */
  isRepeating(): boolean
  /** Whether the runner accepts operations on dead letters although the queue is not open. */
  takesOperations(): boolean
  hasReached(partition: number, index: number, kind: AskKind): boolean
  /** Whether the query is going to process events of these aggregate types. */
  follows(types: OwnWrite['types']): boolean
  /** Returns the heads that the leaders confirm after the call. */
  currentHeads(): Promise<Positions> | undefined
}

export interface AskQueue {
  /**
   * Returns the answer as UTF-8 JSON. Throws UNKNOWN_QUESTION, INVALID_ARGUMENT, OVERLOADED, QUERY_LAGGING, TIMEOUT,
   * QUERY_FAILED, or the signal's reason.
   */
  ask(
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options: AskOptions,
  ): Promise<Uint8Array>
  setQuestions(name: string, questions: readonly string[]): void
  /** Marks the query as ready and sends the waiting requests. */
  open(): void
  /** Sends the requests whose positions the query has reached. Call it when positions advance. */
  maybeSend(): void
  /** Whether a request, of any kind or of this one, is waiting for the query to advance or to open. */
  isWaitedFor(kind?: AskKind): boolean
  /** Records that the query has started to work on this request. */
  begin(id: number): void
  /** Returns a sent request to the waiting ones. */
  defer(id: number): void
  /** Like `defer`, but the request is sent again only by a later call. */
  recall(id: number): void
  isPending(id: number): boolean
  /** Describes the work of this request, for timeout messages. */
  workOf(id: number): string
  settle(id: number, result: { readonly json: Uint8Array } | { readonly error: Error }): void
  /** Handles a crash: started requests fail with `error`, and the others wait for the next runner. */
  suspend(error: Error): void
  /** Call it before `suspend` if the culprit is known. The other started questions then wait for the next runner too. */
  spareAllBut(culprit: number | null): void
  /** Lets all requests wait for the next runner, even those that were started, because none of them is to blame. */
  requeue(): void
  /** Whether the runner has a request that it has not answered yet. */
  isAnswering(): boolean
  /** Fails all requests with `error`. */
  reject(error: Error): void
  /** Moves the requests that were not sent yet to another queue. */
  moveWaiting(to: AskQueue): void
  accept(ask: Ask): void
  /** Resolves when the query has answered every request that was sent to it. */
  whenAnswered(): Promise<void>
}

/** A pending request. It may move from the queue of one query version to that of the next. */
export interface Ask {
  id: number
  readonly kind: AskKind
  /** The queue that currently owns this request. */
  owner: {
    readonly asks: Map<number, Ask>
    maybeAnswered(): void
    checkWrites(ask: Ask, isFirst: boolean): void
  }
  /** Creates the error for a request that has timed out. */
  timeoutError: (ask: Ask, timeoutMs: number) => GlynError
  readonly question: string
  readonly parameters: string
  readonly after: Positions
  written: readonly OwnWrite[]
  /** Whether the request waits while the read model is being built. */
  readonly needsComplete: boolean
  readonly refusesLarge: boolean
  /** Creates the error for a request that is waiting for the build. Returns null if the request is not. */
  buildingError: (ask: Ask) => GlynError | null
  phase: 'waiting' | 'sent' | 'begun'
  settle(result: { readonly json: Uint8Array } | { readonly error: unknown }): void
}

export function createAskQueue(init: AskQueueInit): AskQueue {
  const asks = new Map<number, Ask>()
  const onAnswered = new Set<() => void>()
  let lastId = 0
  let isOpen = false
  let name = ''
  let questions: readonly string[] | undefined

  const firstUnwritten = ({ written, kind }: Ask): string | undefined => {
    for (const { types, positions } of written) {
      const at = init.follows(types) ? positions.findIndex(one => !init.hasReached(one[0], one[1], kind)) : -1
      if (at === -1) continue
      // Every waiting request is checked again and again, so the position that is likely to be missing comes first.
      if (at > 0) positions.unshift(...positions.splice(at, 1))
      return positions[0]?.join(':')
    }
    return undefined
  }

  const firstUnreached = (ask: Ask): string | undefined => {
    for (const [partition, index] of ask.after) {
      if (!init.hasReached(partition, index, ask.kind)) return `${partition}:${index}`
    }
    return firstUnwritten(ask)
  }

  /** Ends the wait for a write that is not going to arrive. */
  function checkWrites(ask: Ask, isFirst: boolean): void {
    const missing = firstUnwritten(ask)
    // The query may have been paused meanwhile.
    if (missing === undefined) {
      maybeSend()
      return
    }
    // With `after`, the caller has asked to wait, also for a query that may recover.
    const failure = ask.after.size === 0 ? init.failure() : null
    if (failure !== null && isOfCode(failure) && !init.isBeingRepaired()) {
      const text = `query ${name} is failing: ${locatedMessage(toError(failure))}; it lacks the write at ${missing}. Fix the query, or accept a stale answer with the option stale`
      const details = { missing, isFailing: true }
      ask.settle({ error: new GlynError('QUERY_FAILED', text, { details, fault: failure.fault }) })
      return
    }
    if (!isFirst) return
    // A cluster that was started from an older copy of its disks keeps its history's tag, but has a shorter log.
    const limitTo = (heads: Positions): void => {
      ask.written = ask.written.map(({ types, positions }) => ({
        types,
        positions: positions.map(([partition, index]) => [
          partition,
          Math.min(index, heads.get(partition) ?? 0),
        ]),
      }))
      maybeSend()
    }
    // Without the leaders, the request waits on, and its timeout reports the missing write.
    init.currentHeads()?.then(limitTo, () => {})
  }

  /** Parked entries are copies of events, so their list is withheld too. */
  const waitsForBuild = ({ needsComplete, kind }: Ask): boolean =>
    needsComplete || ((readsRows(kind) || kind === 'parked') && init.isWithheld())

  const maybeSend = (): void => {
    if (asks.size === 0) return
    const isComplete = init.incomplete() === null
    for (const ask of asks.values()) {
      if (ask.phase !== 'waiting' || !(isOpen || (isOperation(ask.kind) && init.takesOperations()))) continue
      if (ask.needsComplete && init.isRepeating()) continue
      if (ask.kind === 'question' && questions?.includes(ask.question) === false) {
        ask.settle({ error: unknownQuestion(name, ask.question, questions) })
      } else if ((isComplete || !waitsForBuild(ask)) && firstUnreached(ask) === undefined) {
        ask.phase = 'sent'
        init.send(ask)
      }
    }
  }

  /** An error comes first, because waiting longer does not help while it lasts. */
  const lagging = (text: string, state: string, details: object): GlynError => {
    const failure = init.failure()
    if (failure === null)
      return new GlynError('QUERY_LAGGING', `${text}; ${state} ${init.describe()}`, { details })
    const options = { details: { ...details, isFailing: true }, fault: failure.fault }
    return new GlynError(
      'QUERY_LAGGING',
      `query ${name} is failing: ${locatedMessage(toError(failure))}; ${text}`,
      options,
    )
  }

  const buildingError = (ask: Ask): GlynError | null => {
    const incomplete = ask.phase === 'waiting' && waitsForBuild(ask) ? init.incomplete() : null
    if (incomplete === null) return null
    const text = `the read model of query ${name} is still being built on this node: ${incomplete.reason}`
    return lagging(text, 'the query is', { building: incomplete.progress })
  }

  const timeoutError = (ask: Ask, timeoutMs: number): GlynError => {
    const building = buildingError(ask)
    if (building !== null) return building
    const position = firstUnreached(ask)
    if (position !== undefined && ask.phase === 'waiting') {
      const text = `query ${name} has not seen ${position} within ${timeoutMs} ms`
      return lagging(text, 'it is', { missing: position })
    }
    const text = `query ${name} did not answer ${ask.question} within ${timeoutMs} ms; it is ${init.describe()}`
    return new GlynError('TIMEOUT', text)
  }

  const maybeAnswered = (): void => {
    if (onAnswered.size === 0 || asks.values().some(ask => ask.phase !== 'waiting')) return
    for (const resolve of onAnswered) resolve()
    onAnswered.clear()
  }
  const owner = { asks, maybeAnswered, checkWrites }

  return {
    ask(
      question,
      parameters,
      {
        timeoutMs,
        leftMs = timeoutMs,
        signal,
        after = noPositions,
        written = [],
        kind = 'question',
        partial,
        failover,
        refusesLarge = false,
      },
    ) {
      return new Promise((resolve, reject) => {
        signal?.throwIfAborted()
        if (asks.size >= init.asksMax) {
          throw new GlynError(
            'OVERLOADED',
            `query ${name} has ${asks.size} questions waiting, which is its limit`,
          )
        }
        lastId += 1
        const id = lastId
        let cancel: Cancel = () => {}
        let cancelFailover: Cancel = () => {}
        let cancelCheck: Cancel = () => {}
        const onAbort = (): void => ask.settle({ error: signal?.reason })
        const ask: Ask = {
          id,
          kind,
          owner,
          timeoutError,
          question,
          parameters: toJson(parameters),
          after,
          written: partial === true ? [] : written,
          needsComplete: readsRows(kind) && partial !== true,
          refusesLarge,
          buildingError,
          phase: 'waiting',
          settle(result) {
            if (!ask.owner.asks.delete(ask.id)) return
            ask.owner.maybeAnswered()
            cancel()
            cancelFailover()
            cancelCheck()
            signal?.removeEventListener('abort', onAbort)
            if ('json' in result) resolve(result.json)
            else reject(result.error)
          },
        }
        asks.set(id, ask)
        cancel = init.clock.after(leftMs, () => ask.settle({ error: ask.timeoutError(ask, timeoutMs) }))
        signal?.addEventListener('abort', onAbort)
        maybeSend()
        // The check repeats, because the read model may not be open yet.
        const maybeFailOver = (): void => {
          const error = ask.buildingError(ask)
          if (error !== null) ask.settle({ error })
          else if (ask.phase === 'waiting') cancelFailover = init.clock.after(failoverAfterMs, maybeFailOver)
        }
        if (failover === true && ask.phase === 'waiting' && asks.has(id))
          cancelFailover = init.clock.after(failoverAfterMs, maybeFailOver)
        const checkLater = (isFirst: boolean): void => {
          if (ask.written.length === 0 || ask.phase !== 'waiting' || !ask.owner.asks.has(ask.id)) return
          cancelCheck = init.clock.after(lateWriteMs, () => {
            if (ask.phase === 'waiting') ask.owner.checkWrites(ask, isFirst)
            checkLater(false)
          })
        }
        checkLater(true)
      })
    },
    setQuestions(newName, newQuestions) {
      name = newName
      questions = newQuestions
    },
    open() {
      isOpen = true
      maybeSend()
    },
    maybeSend,
    isWaitedFor(kind) {
      for (const ask of asks.values())
        if (ask.phase === 'waiting' && (kind ?? ask.kind) === ask.kind) return true
      return false
    },
    begin(id) {
      const ask = asks.get(id)
      if (ask !== undefined) ask.phase = 'begun'
    },
    defer(id) {
      const ask = asks.get(id)
      if (ask !== undefined) ask.phase = 'waiting'
      maybeAnswered()
      maybeSend()
    },
    recall(id) {
      const ask = asks.get(id)
      if (ask !== undefined) ask.phase = 'waiting'
    },
    isPending: id => asks.has(id),
    workOf(id) {
      const ask = asks.get(id)
      if (ask === undefined) return 'its answer to an abandoned question'
      if (ask.kind === 'watch') return 'its answer to a watched question'
      return ask.kind === 'question' ? `its answer to ${ask.question}` : 'its handler'
    },
    settle: (id, result) => asks.get(id)?.settle(result),
    suspend(error) {
      isOpen = false
      for (const ask of [...asks.values()]) {
        if (ask.phase === 'begun') ask.settle({ error })
        else ask.phase = 'waiting'
      }
      maybeAnswered()
    },
    spareAllBut(culprit) {
      // An operation may already have changed some dead letters, so it is not repeated.
      for (const ask of asks.values())
        if (ask.phase === 'begun' && ask.id !== culprit && !isOperation(ask.kind)) ask.phase = 'sent'
    },
    requeue() {
      for (const ask of asks.values()) ask.phase = 'waiting'
    },
    isAnswering: () => asks.values().some(ask => ask.phase !== 'waiting'),
    reject(error) {
      isOpen = false
      for (const ask of [...asks.values()]) ask.settle({ error })
    },
    moveWaiting(to) {
      isOpen = false
      for (const ask of [...asks.values()]) {
        if (ask.phase !== 'waiting') continue
        asks.delete(ask.id)
        to.accept(ask)
      }
    },
    accept(ask) {
      lastId += 1
      ask.id = lastId
      ask.owner = owner
      ask.timeoutError = timeoutError
      ask.buildingError = buildingError
      asks.set(lastId, ask)
      maybeSend()
    },
    whenAnswered() {
      return new Promise(resolve => {
        onAnswered.add(resolve)
        maybeAnswered()
      })
    },
  }
}

const readsRows = (kind: AskKind): boolean => kind === 'question' || kind === 'watch' || kind === 'seen'

/** Any other failure, as of the key store or the disk, may pass without a change of the query. */
const isOfCode = ({ fault }: ErrorText): boolean => fault === undefined || fault === 'timeout'

/** Whether the request lists, retries or drops dead letters for an operator. */
export const isOperation = (kind: AskKind | undefined): boolean =>
  kind === 'parked' || kind === 'retry' || kind === 'drop' || kind === 'keys'

function toJson(parameters: Readonly<Record<string, unknown>>): string {
  checkEncodable('the question has', parameters, limits.commandBytesMax)
  let json: string
  try {
    json = stringify(parameters, 'parameters') as string
  } catch (cause) {
    const why = messageOf(cause)
    throw new GlynError('INVALID_ARGUMENT', `parameters are not JSON: ${why}`, { cause })
  }
  checkBytes('the question', json, limits.commandBytesMax)
  checkDepth(json, 'the JSON of the parameters')
  return json
}
