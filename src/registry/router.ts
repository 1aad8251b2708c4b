// Routes a request to the leader of a partition. It follows redirects, waits for elections, and retries until a
// deadline. Retries are safe, because a request either carries a command id or only reads.

import type { Cancel, Clock, Random } from '../core/clock.ts'
import { wasStopped } from '../core/code/watched-calls.ts'
import {
  afterOpenAttempt,
  GlynError,
  hasCode,
  isEarlyRefusal,
  isGlynError,
  isWriteStop,
  leavesOutcomeOpen,
  mayHaveArrived,
} from '../core/errors.ts'
import { isArchiveFailure } from '../core/history/history-offloaded.ts'
import { followAbort } from '../time/linked-signal.ts'
import { nativeMicrotask } from '../time/native-timers.ts'
import { type Attempt, backoffMs } from '../time/waiting.ts'
import type { LeaderTable } from './leader-table.ts'

/** The deadline of one attempt. A frozen leader is abandoned earlier if another one is elected. */
const attemptMsMax = 3000
/** The number of redirects that are followed without a backoff. */
const redirectsMax = 3
const backoff = { backoffMsMin: 15, backoffMsMax: 250 }
/**
 * The default limit of pending requests, local or remote. More would not fit in a node's memory.
 */
const waitingMaxDefault = 200_000

/** After a stop, an attempt has this long to be answered. Its timer must not outlive the node. */
const stoppingMs = 250

export interface RouterInit {
  readonly self: string
  readonly table: LeaderTable
  readonly clock: Clock
  readonly random: Random
  /** The peers to ask if no leader is known: the desired replicas, with the preferred leader first. */
  readonly candidates: (partition: number) => readonly string[]
  /** Whether work is queued for this peer, or on this node. A new attempt would then only wait behind the last one. */
  readonly isCongested?: (peerId: string) => boolean
  /** Whether this node knows that writes are not stopped. A leader that refuses them then lags, and is asked again. */
  readonly areWritesOpen?: () => boolean
  /** Requests beyond this limit are refused. Defaults to 200,000. */
  readonly waitingMax?: number
  /**
   * Describes the missing replicas of an unreachable partition, for the error's text and details. Null if none is
   * missing.
   */
  readonly missing?: (partition: number) => { readonly text: string; readonly details: object } | null
}

export interface RoutedAttempt extends Attempt {
  /** The time until the deadline of the whole request. */
  readonly leftMs: number
}

export interface Route<T> {
  readonly partition: number
  readonly timeoutMs: number
  /** For requests that can take a healthy leader longer than the default of three seconds. */
  readonly attemptMsMax?: number
  readonly signal?: AbortSignal | undefined
  /** If true, OVERLOADED is thrown only if no attempt can have taken effect, and otherwise OUTCOME_UNKNOWN. */
  readonly isWrite?: boolean
  readonly here: (attempt: RoutedAttempt) => Promise<T>
  readonly there: (peerId: string, attempt: RoutedAttempt) => Promise<T>
}

export interface Router {
  /**
   * Throws UNAVAILABLE with the last reason after the deadline, and OVERLOADED immediately if too many requests are
   * pending. Rethrows any error that is not retryable, an early refusal, a stop of writes, and the report that application code was stopped.
   */
  route<T>(route: Route<T>): Promise<T>
  /** The number of pending requests, local or remote. A graceful stop waits for zero. */
  underWay(): number
  stop(): void
}

export function createRouter(init: RouterInit): Router {
  const { table, clock, waitingMax = waitingMaxDefault } = init
  /** The pending requests by partition. A set may be empty. */
  const requests = new Map<number, Set<Waiting>>()
  /** One timer for the earliest deadline. Most requests finish long before it, so it is rarely set. */
  let alarm: { readonly at: number; readonly cancel: Cancel } | undefined
  let isStopped = false
  let pending = 0

  table.onChange(partition => {
    for (const request of requests.get(partition) ?? []) request.leaderChanged()
  })

  function setAlarm(at: number): void {
    if (alarm !== undefined && alarm.at <= at) return
    alarm?.cancel()
    alarm = { at, cancel: clock.after(at - clock.now(), expireRequests) }
  }

  function expireRequests(): void {
    alarm = undefined
    const now = clock.now()
    for (const request of [...requests.values()].flatMap(set => [...set]))
      if (isStopped || request.endsAt <= now) request.onTimeout()
      else setAlarm(request.endsAt)
  }

  const shared: Shared = {
    ...init,
    setAlarm,
    isStopped: () => isStopped,
    ended(partition, request) {
      requests.get(partition)?.delete(request)
      pending -= 1
      if (pending > 0) return
      alarm?.cancel()
      alarm = undefined
    },
  }

  return {
    route<T>(route: Route<T>) {
      if (pending >= waitingMax) {
        const text = `${pending} commands and reads are waiting for a response on this node; allowed: ${waitingMax}`
        return Promise.reject(new GlynError('OVERLOADED', text))
      }
      return new Promise<T>((resolve, reject) => {
        const now = clock.now()
        const request = new Request(shared, route, { resolve, reject }, now)
        const others = requests.get(route.partition)
        if (others === undefined) requests.set(route.partition, new Set([request]))
        else others.add(request)
        pending += 1
        request.ask(now)
      })
    },
    underWay: () => pending,
    stop() {
      isStopped = true
      if (pending > 0) setAlarm(clock.now() + stoppingMs)
    },
  }
}

/** The router state that requests use. */
interface Shared extends RouterInit {
  readonly isStopped: () => boolean
  /** Schedules a call of `onTimeout` on every request whose step has expired by this time. */
  readonly setAlarm: (at: number) => void
  readonly ended: (partition: number, request: Waiting) => void
}

interface Waiting {
  readonly endsAt: number
  onTimeout(): void
  leaderChanged(): void
}

type Settle<T> = Pick<PromiseWithResolvers<T>, 'resolve' | 'reject'>

/**
 * The state machine of one request: attempts, with backoff between them. Every command creates one, and nearly all
 * succeed on the first attempt. An async loop with a timer per step would create twice the garbage.
 */
class Request<T> implements Waiting {
  /** The deadline of the current attempt or backoff. */
  endsAt = 0
  readonly #shared: Shared
  readonly #route: Route<T>
  readonly #outcome: Settle<T>
  readonly #deadline: number
  readonly #unfollow: (() => void) | undefined
  #step: 'asking' | 'pausing' | 'between' | 'over' = 'between'
  #stepMs = 0
  #failures = 0
  #isRetry = false
  #isOutcomeOpen = false
  /** The peer of the current attempt. */
  #target: string | undefined
  #last: GlynError | undefined

  constructor(shared: Shared, route: Route<T>, outcome: Settle<T>, now: number) {
    this.#shared = shared
    this.#route = route
    this.#outcome = outcome
    this.#deadline = now + route.timeoutMs
    const { signal } = route
    // `ask` refuses a request that is already aborted.
    if (signal === undefined || signal.aborted) return
    // An abort says nothing about the leader, so it does not count as a failed attempt.
    this.#unfollow = followAbort(signal, () => this.#reject(abortedBy(signal)))
  }

  /** Sends an attempt to the known leader, or else to a replica that may know the leader. */
  ask(now = this.#shared.clock.now()): void {
    const { table, self, candidates } = this.#shared
    const { partition } = this.#route
    const left = this.#deadline - now
    const refusal = this.#refusal(left)
    if (refusal !== undefined) {
      this.#reject(refusal)
      return
    }
    const known = table.leaderOf(partition).leader
    const others = known === null ? candidates(partition) : []
    const target = known ?? others[this.#failures % Math.max(1, others.length)]
    this.#target = target
    if (target === undefined) {
      this.#failed(new GlynError('UNAVAILABLE', `no leader of partition ${partition} is known`))
      return
    }
    const attempt = {
      timeoutMs: this.#shared.isCongested?.(target)
        ? left
        : Math.min(left, this.#route.attemptMsMax ?? attemptMsMax),
      isRetry: this.#isRetry,
      leftMs: Math.round(left),
    }
    this.#begin('asking', attempt.timeoutMs, now)
    const number = this.#failures
    try {
      const answer = target === self ? this.#route.here(attempt) : this.#route.there(target, attempt)
      answer.then(
        value => {
          if (this.#isAsking(number)) this.#answered(value, known)
        },
        (error: unknown) => {
          if (this.#isAsking(number)) this.#failed(error)
        },
      )
    } catch (error) {
      this.#failed(error)
    }
  }

  onTimeout(): void {
    const text = `${this.#target} did not answer within ${Math.round(this.#stepMs)} ms`
    if (this.#step === 'pausing') this.ask()
    else if (this.#step === 'asking') this.#failed(new GlynError('TIMEOUT', text))
  }

  /** Defers its work to a microtask, because the notification may come from the middle of any operation. */
  leaderChanged(): void {
    if (this.#step === 'pausing') {
      this.#soon(() => this.ask())
      return
    }
    const { partition } = this.#route
    const { leader } = this.#shared.table.leaderOf(partition)
    if (this.#step !== 'asking' || leader === null || leader === this.#target) return
    const text = `leadership of partition ${partition} moved to ${leader}`
    this.#soon(() => this.#failed(new GlynError('OUTCOME_UNKNOWN', text)))
  }

  #refusal(leftMs: number): GlynError | undefined {
    const { signal, partition } = this.#route
    if (signal?.aborted === true) return abortedBy(signal)
    if (this.#shared.isStopped()) return new GlynError('SHUTTING_DOWN', 'this node is stopping')
    if (leftMs > 0) return undefined
    return unavailable(this.#route, this.#last, this.#shared.missing?.(partition) ?? null)
  }

  #soon(action: () => void): void {
    this.#step = 'between'
    nativeMicrotask(() => {
      if (this.#step !== 'over') action()
    })
  }

  #begin(step: 'asking' | 'pausing', ms: number, now: number): void {
    this.#step = step
    this.#stepMs = ms
    this.endsAt = now + ms
    this.#shared.setAlarm(this.endsAt)
  }

  /** The result of an abandoned attempt is ignored. */
  #isAsking(number: number): boolean {
    return this.#step === 'asking' && this.#failures === number
  }

  #answered(value: T, known: string | null): void {
    const { table, self } = this.#shared
    const { partition } = this.#route
    const target = this.#target
    this.#end()
    this.#outcome.resolve(value)
    // The peer that answered is the leader. Recording that also redirects the requests that wait for another peer.
    if (target !== undefined && target !== known && target !== self)
      table.learn(partition, { leader: target, term: table.leaderOf(partition).term })
  }

  #failed(error: unknown): void {
    this.#step = 'between'
    if (
      !isGlynError(error) ||
      !error.retryable ||
      wasStopped(error) ||
      isEarlyRefusal(error) ||
      (isWriteStop(error) && this.#shared.areWritesOpen?.() !== true)
    ) {
      this.#reject(error)
      return
    }
    const { table, clock, random } = this.#shared
    const { partition } = this.#route
    const target = this.#target
    if (!this.#isLessInformative(error)) this.#last = error
    this.#failures += 1
    if (target !== undefined) {
      this.#isRetry ||= mayHaveArrived(error)
      this.#isOutcomeOpen ||= this.#route.isWrite === true && leavesOutcomeOpen(error)
      if (error.code !== 'TIMEOUT' || !this.#shared.isCongested?.(target))
        learnFrom(table, error, { partition, target })
    }
    const { leader } = table.leaderOf(partition)
    if (leader !== null && leader !== target && this.#failures <= redirectsMax) {
      this.ask()
      return
    }
    const now = clock.now()
    const left = Math.max(1, this.#deadline - now)
    this.#begin('pausing', Math.min(left, backoffMs(this.#failures, backoff, random)), now)
  }

  /**
   * Whether this error is less informative than the previous one, as when the last attempt had no time left. An earlier
   * OVERLOADED is never kept, because it is thrown unchanged and would hide that the request may have arrived.
   */
  #isLessInformative({ code }: GlynError): boolean {
    if (code !== 'TIMEOUT' || this.#last === undefined || this.#last.code === 'OVERLOADED') return false
    // During an outage of the archive, a leader pauses before it answers, so an attempt needs more time.
    const neededMs = isArchiveFailure(this.#last) ? attemptMsMax : backoff.backoffMsMax
    return this.#last.code === 'QUERY_LAGGING' || this.#stepMs < neededMs
  }

  #reject(error: unknown): void {
    if (this.#step === 'over') return
    this.#end()
    this.#outcome.reject(this.#isOutcomeOpen ? afterOpenAttempt(error) : error)
  }

  #end(): void {
    this.#step = 'over'
    this.#unfollow?.()
    this.#shared.ended(this.#route.partition, this)
  }
}

function learnFrom(
  table: LeaderTable,
  error: GlynError,
  { partition, target }: { readonly partition: number; readonly target: string },
): void {
  if (error.code !== 'NOT_LEADER') {
    if (hasCode(error, 'PEER_UNREACHABLE', 'TIMEOUT', 'OUTCOME_UNKNOWN')) table.forget(partition, target)
    return
  }
  const { leader, term } = (error.details ?? {}) as {
    readonly leader?: string | null
    readonly term?: number
  }
  table.forget(partition, target)
  if (typeof leader === 'string' && leader !== target) table.learn(partition, { leader, term: term ?? 0 })
}

function unavailable(
  route: { readonly partition: number; readonly timeoutMs: number },
  last: GlynError | undefined,
  missing: { readonly text: string; readonly details: object } | null,
): GlynError {
  if (last?.code === 'OVERLOADED' || last?.code === 'QUERY_LAGGING') return last
  if (last !== undefined && isWriteStop(last)) return last
  // The leader was reached, and reports how far it got.
  if (last !== undefined && 'scannedIndex' in Object(last.details)) return last
  const why = missing === null ? (last?.message ?? 'no response arrived') : missing.text
  return new GlynError(
    'UNAVAILABLE',
    `partition ${route.partition} could not be reached within ${route.timeoutMs} ms: ${why}`,
    { cause: last, details: { partition: route.partition, ...missing?.details } },
  )
}

const abortedBy = (signal: AbortSignal | undefined): GlynError =>
  new GlynError('TIMEOUT', 'the caller gave up before the response arrived', { cause: signal?.reason })
