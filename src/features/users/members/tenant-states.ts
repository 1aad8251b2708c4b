// Caches the states that the conditions of grants read. A state is confirmed with its leader only when a call needs it, so
// the cost follows the active tenants, and not the users or the commits.
import { LRUCache } from 'lru-cache'
import type { LoadedState } from '../../../aggregates/journal.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import type { Clock } from '../../../core/clock.ts'
import { deepFreeze } from '../../../core/state/deep-freeze.ts'
import { sharingNext, within } from '../../../time/waiting.ts'

export const stateTimes = {
  /** The manual's promise: this long after a member's removal, no command of theirs is decided. */
  removalMs: 2000,
  /** A state is used without confirmation for this long. With the interval of `guardStream`, it is under two seconds. */
  recentMs: 1250,
  /** How long a confirmation may take before calls continue with the cached state. */
  patienceMs: 1000,
  /** A state that cannot be confirmed is used for this long. */
  usableMs: 30_000,
  /** An unchanged sequence confirms a state for this long. It is then loaded again, because the leader's code may change. */
  reloadMs: 10_000,
} as const

/** Linearizable reads from the aggregate's leader. Each has a deadline. */
export interface TenantSource {
  load(tenant: AggregateKey): Promise<LoadedState>
  sequenceOf(tenant: AggregateKey): Promise<number>
  /** Returns this node's code of the type. A reload replaces the object. */
  definitionOf(type: string): { readonly subject?: unknown } | undefined
  onForgotten(listener: () => void): void
}

export interface TenantState {
  /** Frozen JSON. */
  readonly state: unknown
}

interface Cached extends TenantState {
  readonly sequence: number
  readonly definition: object | undefined
  readonly loaded: Instant
  /** The start of the last read that found this state. */
  confirmed: Instant
}

interface Instant {
  readonly nowMs: number
  readonly wallMs: number
}

/** The reads of one tenant: one is running, and at most one follows it. */
interface Reads {
  readonly next: () => Promise<TenantState | undefined>
  callers: number
  /** Resolves when the running read has ended, or has taken `patienceMs`. */
  patience: Promise<unknown> | undefined
}

export interface TenantStates {
  /** Returns the state if it was current less than `ageMsMax` ago. */
  cached(tenant: AggregateKey, ageMsMax: number): TenantState | undefined
  /** Returns how long ago the state was known to be current, or infinity if it is not cached. */
  ageMsOf(tenant: AggregateKey): number
  /** Tries to bring the cache up to date, for at most `patienceMs`. */
  confirm(tenant: AggregateKey): Promise<void>
  /** Returns a state that is at least as new as this call, or undefined if the aggregate has no events or has ended. */
  read(tenant: AggregateKey): Promise<TenantState | undefined>
  isReading(tenant: AggregateKey): boolean
}

export const keyOf = ({ type, id }: AggregateKey): string => `${type}\0${id}`

const cacheBytesMax = 64 * 1024 ** 2

/** Parsed JSON needs several times the memory of its text. */
const bytesOf = ({ state }: Cached, key: string): number =>
  300 + 2 * key.length + 4 * (JSON.stringify(state)?.length ?? 0)

export function createTenantStates(clock: Clock, source: TenantSource): TenantStates {
  const cache = new LRUCache<string, Cached>({ maxSize: cacheBytesMax, sizeCalculation: bytesOf })
  const reading = new Map<string, Reads>()
  let erasures = 0
  source.onForgotten(() => {
    erasures += 1
    cache.clear()
  })

  /** The monotonic clock stops while a machine is suspended, and the wall clock can be set back. */
  const ageOf = ({ nowMs, wallMs }: Instant): number =>
    Math.max(clock.now() - nowMs, clock.wallTime() - wallMs)

  async function fetch(tenant: AggregateKey): Promise<TenantState | undefined> {
    const key = keyOf(tenant)
    const started = { nowMs: clock.now(), wallMs: clock.wallTime() }
    const erasuresBefore = erasures
    const definition = source.definitionOf(tenant.type)
    const known = cache.get(key)
    if (known !== undefined && known.definition === definition && ageOf(known.loaded) < stateTimes.reloadMs) {
      if ((await source.sequenceOf(tenant)) === known.sequence) {
        known.confirmed = started
        return known
      }
      // A state that is known to be outdated must not be used if the load fails.
      cache.delete(key)
    }
    const { state, sequence, hasEnded } = await source.load(tenant)
    cache.delete(key)
    // These are not cached, so that a user cannot evict tenants by inventing ids.
    if (sequence === 0 || hasEnded === true) return undefined
    const found = { state: deepFreeze(state), sequence, definition, loaded: started, confirmed: started }
    if (erasures === erasuresBefore) cache.set(key, found)
    return found
  }

  function createReads(tenant: AggregateKey): Reads {
    const next = sharingNext(() => {
      const running = fetch(tenant)
      reads.patience = within(clock, stateTimes.patienceMs, Promise.allSettled([running]))
      return running
    })
    const reads: Reads = { next, callers: 0, patience: undefined }
    return reads
  }

  async function read({ type, id }: AggregateKey): Promise<TenantState | undefined> {
    const key = keyOf({ type, id })
    const reads = reading.getOrInsertComputed(key, () => createReads({ type, id }))
    reads.callers += 1
    try {
      return await reads.next()
    } finally {
      reads.callers -= 1
      if (reads.callers === 0) reading.delete(key)
    }
  }

  return {
    read,
    isReading: tenant => reading.has(keyOf(tenant)),
    cached(tenant, ageMsMax) {
      const known = cache.get(keyOf(tenant))
      return known !== undefined && ageOf(known.confirmed) < ageMsMax ? known : undefined
    },
    ageMsOf(tenant) {
      const known = cache.peek(keyOf(tenant))
      return known === undefined ? Number.POSITIVE_INFINITY : ageOf(known.confirmed)
    },
    async confirm(tenant) {
      // A failure leaves the state unconfirmed. Callers get the error from `read` once the state is too old.
      if (!reading.has(keyOf(tenant))) void Promise.allSettled([read(tenant)])
      await reading.get(keyOf(tenant))?.patience
    },
  }
}
