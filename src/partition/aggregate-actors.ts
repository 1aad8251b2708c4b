// The actors of the partitions that this node leads: those that somebody needs, those that load, those that rest in a cache. There is one
// actor of an aggregate at a time, so that everything is decided on top of everything before.
import { LRUCache } from 'lru-cache'
import type { AggregateKey } from '../core/command.ts'
import { type AggregateActor, actorBytes, actorName } from './aggregate-actor.ts'
import type { AggregateBinding } from './aggregate-code.ts'
import type { TakeSnapshot } from './aggregate-snapshot.ts'
import { TryAgain } from './journal.ts'
import type { Leadership, Leaderships, Loading } from './leaderships.ts'
import type { Quarantine } from './quarantine.ts'

const defaultActorsMax = 100_000
const defaultCacheBytesMax = 128 * 1024 * 1024

export interface AggregateActors {
  /**
   * Works on the actor of an aggregate, which stays meanwhile. In this turn, if it is in memory or its history is short. Throws
   * AGGREGATE_QUARANTINED, and {@link TryAgain} while there is one that is stale.
   */
  use<Result>(
    leadership: Leadership,
    key: AggregateKey,
    binding: AggregateBinding,
    work: (actor: AggregateActor) => Promise<Result>,
  ): Promise<Result>
  /** One that is in memory, and stays until it is released. Undefined for all others, and for one that is stale or has lost events. */
  hold(leadership: Leadership, key: AggregateKey): AggregateActor | undefined
  /** One less needs it; with none left it goes to those that may be forgotten. */
  release(leadership: Leadership, actor: AggregateActor): void
  /** What the actors of this leadership know is not so any more: it is lost, or the journal has lost events. */
  outdate(leadership: Leadership): void
  /** Keys of these aggregates were destroyed: no state in memory may go on knowing what they opened. */
  forgetKeysOf(aggregates: readonly AggregateKey[]): void
  /** Loads it anew for its next command, where it is kept in memory. False: it is at work just now. */
  forget(aggregate: AggregateKey): boolean
  /** The code of these aggregate types is another: no actor may go on with the former one. */
  codeChanged(types: ReadonlySet<string>): void
  /** All that nobody needs. */
  forgetIdle(): void
}

export function createAggregateActors(init: {
  readonly quarantine: Quarantine
  readonly cache: { readonly actorsMax?: number; readonly bytesMax?: number }
  readonly leaderships: Leaderships
  readonly takeSnapshot: TakeSnapshot
}): AggregateActors {
  const { quarantine, leaderships, takeSnapshot } = init
  const { isCurrent, notLeader } = leaderships
  const { actorsMax = defaultActorsMax, bytesMax = defaultCacheBytesMax } = init.cache
  const leastBytes = Math.floor(bytesMax / actorsMax)
  const idle = new LRUCache<string, AggregateActor>({
    maxSize: bytesMax,
    // This bounds their number, too. With `max` the cache would take the room for all of them when the node starts.
    sizeCalculation: actor => Math.max(actorBytes(actor), leastBytes),
  })
  /** Grows whenever something is forgotten. */
  let forgets = 0

  /** For those who need it. */
  function activate(leadership: Leadership, actor: AggregateActor, holders: number): AggregateActor {
    actor.holders += holders
    leadership.actors.set(actor.name, actor)
    return actor
  }

  function load(
    leadership: Leadership,
    key: AggregateKey,
    binding: AggregateBinding,
  ): AggregateActor | Promise<AggregateActor> {
    const { partition, term, journal } = leadership
    const name = actorName(key)
    const forgetsBefore = forgets
    const init = { key, ...binding, partition, term }
    const found = quarantine.load(init, () => journal.load(init))
    if (!(found instanceof Promise)) {
      takeSnapshot(found)
      return activate(leadership, found, 1)
    }
    // Nothing of this aggregate is proposed meanwhile: whoever wants it waits for the same load.
    const loading: Loading = {
      holders: 1,
      actor: found.then(
        actor => {
          leadership.loading.delete(name)
          if (actor === undefined || !isCurrent(leadership)) throw notLeader(partition)
          if (forgets !== forgetsBefore)
            throw new TryAgain('something was forgotten meanwhile', () => Promise.resolve())
          takeSnapshot(actor)
          return activate(leadership, actor, loading.holders)
        },
        (error: unknown) => {
          leadership.loading.delete(name)
          throw error
        },
      ),
    }
    leadership.loading.set(name, loading)
    return loading.actor
  }

  function hold(leadership: Leadership, key: AggregateKey): AggregateActor | undefined {
    const name = actorName(key)
    const active = leadership.actors.get(name)
    if (active !== undefined) {
      if (active.isStale) return undefined
      active.holders += 1
      return active
    }
    if (leadership.loading.has(name)) return undefined
    // It counts as used when it is released.
    const cached = idle.peek(name)
    return cached?.term === leadership.term && cached.partition === leadership.partition
      ? activate(leadership, cached, 1)
      : undefined
  }

  /** Held for the caller. */
  function acquire(
    leadership: Leadership,
    key: AggregateKey,
    binding: AggregateBinding,
  ): AggregateActor | Promise<AggregateActor> {
    const held = hold(leadership, key)
    if (held !== undefined) return held
    const name = actorName(key)
    const stale = leadership.actors.get(name)
    if (stale !== undefined) throw untilReleased(stale)
    const loading = leadership.loading.get(name)
    if (loading === undefined) return load(leadership, key, binding)
    loading.holders += 1
    return loading.actor
  }

  /** When all that is under way on it is settled, it is let go, and the next one is loaded as things are then. */
  const untilReleased = (actor: AggregateActor): TryAgain =>
    new TryAgain(
      `${actor.key.type} ${actor.key.id}: what is under way was decided on what is not so any more`,
      async () => {
        if (actor.holders > 0) await new Promise<void>(resolve => actor.onReleased.push(resolve))
      },
    )

  function release(leadership: Leadership, actor: AggregateActor): void {
    actor.holders -= 1
    if (actor.holders > 0) return
    const { name } = actor
    leadership.actors.delete(name)
    const bytes = actorBytes(actor)
    if (actor.isStale || !isCurrent(leadership)) {
      if (idle.peek(name) === actor) idle.delete(name)
    } else if (idle.get(name) !== actor || bytes !== actor.cachedBytes) {
      // The cache asks for the size of what it does not hold yet, and the actor has grown.
      idle.delete(name)
      actor.cachedBytes = bytes
      idle.set(name, actor)
    }
    for (const resolve of actor.onReleased.splice(0)) resolve()
  }

  return {
    async use(leadership, key, binding, work) {
      const found = acquire(leadership, key, binding)
      const actor = found instanceof Promise ? await found : found
      const { loss } = actor
      try {
        if (loss !== undefined && binding.allowsLoss !== true) throw quarantine.refuseLoss(actor, loss)
        return await work(actor)
      } finally {
        if (loss !== undefined && actor.loss === undefined) quarantine.release(key)
        release(leadership, actor)
      }
    },
    hold(leadership, key) {
      const actor = hold(leadership, key)
      if (actor?.loss === undefined) return actor
      release(leadership, actor)
      return undefined
    },
    release,
    outdate({ actors, partition }) {
      quarantine.forgetLosses(partition)
      for (const actor of actors.values()) actor.isStale = true
    },
    forgetKeysOf(aggregates) {
      forgets += 1
      // What does not fit may be what is forgotten.
      for (const aggregate of aggregates) quarantine.release(aggregate)
      for (const name of aggregates.map(actorName)) {
        idle.delete(name)
        for (const { actors } of leaderships.all()) {
          const active = actors.get(name)
          if (active !== undefined) active.isStale = true
        }
      }
    },
    forget(aggregate) {
      const name = actorName(aggregate)
      for (const { actors, loading } of leaderships.all())
        if (actors.has(name) || loading.has(name)) return false
      idle.delete(name)
      return true
    },
    codeChanged(types) {
      forgets += 1
      for (const [name, { key }] of [...idle.entries()]) if (types.has(key.type)) idle.delete(name)
      for (const { actors } of leaderships.all())
        for (const actor of actors.values()) if (types.has(actor.key.type)) actor.isStale = true
    },
    forgetIdle() {
      forgets += 1
      idle.clear()
    },
  }
}
