// Brings a request to the leader of a partition: follows redirects, waits out elections, tries again until a deadline.
// Requests carry a command id or only read, so that trying again is always safe.

import type { Cancel, Clock, Random } from '../core/clock.ts'
import { GlynError, hasCode, isGlynError, mayHaveArrived } from '../core/errors.ts'
import { nativeMicrotask } from '../time/native-timers.ts'
import { type Attempt, backoffMs } from '../time/waiting.ts'
import type { LeaderTable } from './leader-table.ts'

/** Longest wait for one answer; a frozen leader is given up earlier when another is elected. */
const attemptMsMax = 3000
/** Redirects that are followed without a pause. */
const redirectsMax = 3
const backoff = { backoffMsMin: 15, backoffMsMax: 250 }
/**
 * Requests that wait, wherever their answers come from. A leader takes a quarter of that at once, and the others come to their turn by
 * trying again. 150,000 did so within a minute; more than this fit into the memory of no node.
 */
const waitingMaxDefault = 200_000

export interface RouterInit {
  readonly self: string
  readonly table: LeaderTable
  readonly clock: Clock
  readonly random: Random
  /** Peers worth asking when nobody is known to lead: the wanted replicas, the preferred leader first. */
  readonly candidates: (partition: number) => readonly string[]
  /** More are refused. 200,000 when left out. */
  readonly waitingMax?: number
  /** Who is missing of a partition that nobody answers for, in words and as details of the error; null for nobody. */
  readonly missing?: (partition: number) => { readonly text: string; readonly details: object } | null
}

export interface Route<T> {
  readonly partition: number
  readonly timeoutMs: number
  /** For requests that can take a healthy leader longer than the default of three seconds. */
  readonly attemptMsMax?: number
  readonly signal?: AbortSignal | undefined
  readonly here: (attempt: Attempt) => Promise<T>
  readonly there: (peerId: string, attempt: Attempt) => Promise<T>
}

export interface Router {
  /** Throws UNAVAILABLE after the deadline, with the last reason; every failure that is not worth a retry; and OVERLOADED, at once, when too many wait. */
  route<T>(route: Route<T>): Promise<T>
  /** Requests that wait for their answer, wherever that comes from. A graceful stop waits until there are none. */
  underWay(): number
  stop(): void
}

export function createRouter(init: RouterInit): Router {
  const { table, clock, waitingMax = waitingMaxDefault } = init
  /** By partition. The set of one that nobody waits for is empty. */
  const requests = new Map<number, Set<Waiting>>()
  /** For the wait that would end first. Most are over long before that, so it is rarely set. */
  let alarm: { readonly at: number; readonly cancel: Cancel } | undefined
  let isStopped = false
  let underWay = 0

  table.onChange(partition => {
    for (const request of requests.get(partition) ?? []) request.leaderChanged()
  })

  function setAlarm(at: number): void {
    if (alarm !== undefined && alarm.at <= at) return
    alarm?.cancel()
    alarm = { at, cancel: clock.after(at - clock.now(), endLate) }
  }

  function endLate(): void {
    alarm = undefined
    const now = clock.now()
    for (const request of [...requests.values()].flatMap(set => [...set]))
      if (request.endsAt <= now) request.late()
      else setAlarm(request.endsAt)
  }

  const shared: Shared = {
    ...init,
    setAlarm,
    isStopped: () => isStopped,
    ended(partition, request) {
      requests.get(partition)?.delete(request)
      underWay -= 1
      if (underWay > 0) return
      alarm?.cancel()
      alarm = undefined
    },
  }

  return {
    route<T>(route: Route<T>) {
      if (underWay >= waitingMax) {
        const text = `${underWay} commands and reads wait on this node for their answers; allowed: ${waitingMax}`
        return Promise.reject(new GlynError('OVERLOADED', text))
      }
      return new Promise<T>((resolve, reject) => {
        const now = clock.now()
        const request = new Request(shared, route, { resolve, reject }, now)
        const others = requests.get(route.partition)
        if (others === undefined) requests.set(route.partition, new Set([request]))
        else others.add(request)
        underWay += 1
        request.ask(now)
      })
    },
    underWay: () => underWay,
    stop() {
      isStopped = true
    },
  }
}

/** What a request needs of its router. */
interface Shared extends RouterInit {
  readonly isStopped: () => boolean
  /** At this time, `late` of all whose wait is over is called. */
  readonly setAlarm: (at: number) => void
  readonly ended: (partition: number, request: Waiting) => void
}

interface Waiting {
  readonly endsAt: number
  late(): void
  leaderChanged(): void
}

type Settle<T> = Pick<PromiseWithResolvers<T>, 'resolve' | 'reject'>

/**
 * One request until it is answered: attempts, and pauses between them. Every command is one, and nearly all are answered by their first
 * attempt. A loop that awaits each step, with a timer for it, leaves twice the garbage.
 */
class Request<T> implements Waiting {
  /** The attempt or the pause under way is over then at the latest. */
  endsAt = 0
  readonly #shared: Shared
  readonly #route: Route<T>
  readonly #outcome: Settle<T>
  readonly #deadline: number
  readonly #onAbort: (() => void) | undefined
  #step: 'asking' | 'pausing' | 'between' | 'over' = 'between'
  #stepMs = 0
  #failures = 0
  #isRetry = false
  /** Who is asked. */
  #target: string | undefined
  #last: GlynError | undefined

  constructor(shared: Shared, route: Route<T>, outcome: Settle<T>, now: number) {
    this.#shared = shared
    this.#route = route
    this.#outcome = outcome
    this.#deadline = now + route.timeoutMs
    const { signal } = route
    if (signal === undefined) return
    // That the caller gives up says nothing about the leader.
    this.#onAbort = () => this.#reject(abortedBy(signal))
    signal.addEventListener('abort', this.#onAbort)
  }

  /** Whoever leads, or who may know who does. */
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
      timeoutMs: Math.min(left, this.#route.attemptMsMax ?? attemptMsMax),
      isRetry: this.#isRetry,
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

  late(): void {
    const text = `${this.#target} did not answer within ${Math.round(this.#stepMs)} ms`
    if (this.#step === 'pausing') this.ask()
    else if (this.#step === 'asking') this.#failed(new GlynError('TIMEOUT', text))
  }

  /** Does nothing at once: the news may come from the middle of anything. */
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

  /** What comes after the attempt was given up counts for nothing. */
  #isAsking(number: number): boolean {
    return this.#step === 'asking' && this.#failures === number
  }

  #answered(value: T, known: string | null): void {
    const { table, self } = this.#shared
    const { partition } = this.#route
    const target = this.#target
    this.#end()
    this.#outcome.resolve(value)
    // Who answers leads. Requests that still wait for another one are told, too.
    if (target !== undefined && target !== known && target !== self)
      table.learn(partition, { leader: target, term: table.leaderOf(partition).term })
  }

  #failed(error: unknown): void {
    this.#step = 'between'
    if (!isGlynError(error) || !error.retryable) {
      this.#reject(error)
      return
    }
    const { table, clock, random } = this.#shared
    const { partition } = this.#route
    const target = this.#target
    if (!this.#saysLess(error)) this.#last = error
    this.#failures += 1
    if (target !== undefined) {
      this.#isRetry ||= mayHaveArrived(error)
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

  /** That the last attempt had no time left says less than the reason before. But OVERLOADED is thrown as it is, and would hide that it may have arrived. */
  #saysLess({ code }: GlynError): boolean {
    if (code !== 'TIMEOUT' || this.#last === undefined || this.#last.code === 'OVERLOADED') return false
    return this.#last.code === 'QUERY_LAGGING' || this.#stepMs < backoff.backoffMsMax
  }

  #reject(error: unknown): void {
    if (this.#step === 'over') return
    this.#end()
    this.#outcome.reject(error)
  }

  #end(): void {
    this.#step = 'over'
    if (this.#onAbort !== undefined) this.#route.signal?.removeEventListener('abort', this.#onAbort)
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
  const why = missing === null ? (last?.message ?? 'no answer came') : missing.text
  return new GlynError(
    'UNAVAILABLE',
    `partition ${route.partition} could not be reached within ${route.timeoutMs} ms: ${why}`,
    { cause: last, details: { partition: route.partition, ...missing?.details } },
  )
}

const abortedBy = (signal: AbortSignal | undefined): GlynError =>
  new GlynError('TIMEOUT', 'the caller gave up before the answer came', { cause: signal?.reason })
