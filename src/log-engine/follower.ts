// Brings the cache up to the confirmed ends of the partitions that this node does not write, with one read in flight.
import { CacheMismatch } from './cache-mismatch.ts'
import type { CacheWriter } from './cache-writer.ts'
import type { EngineContext } from './engine-context.ts'
import type { LogGroup } from './log-group.ts'
import { isTransient } from './log-store.ts'
import { refusedRetryMs } from './log-timing.ts'
import { missingEntriesError, readPages } from './read-pages.ts'

export interface Follower {
  /** Notes that the group lacks confirmed entries. */
  add(group: LogGroup): void
  /** Starts a read unless one is in flight. */
  flush(): void
}

export function createFollower(context: EngineContext, init: { readonly cache: CacheWriter }): Follower {
  const { database, clock, health, watch, timing } = context
  const waiting = new Set<LogGroup>()
  let state: 'idle' | 'reading' | 'pausing' = 'idle'

  function flush(): void {
    if (state !== 'idle') return
    // A group whose last page is still being written comes back afterwards, which bounds the pages in memory.
    const groups = [...waiting].filter(
      ({ cached, accepted, confirmed }) =>
        cached.index === accepted.index && accepted.index < confirmed.index,
    )
    waiting.clear()
    if (groups.length === 0) return
    state = 'reading'
    const requests = groups.map(group => {
      const { partition, accepted: after, confirmed } = group
      return { group, partition, after, confirmed }
    })
    context.settle(
      readPages(database, requests),
      pages => {
        watch.succeeded('read')
        for (const [position, request] of requests.entries()) {
          const { group, after } = request
          const page = pages[position] ?? null
          if (page === null) health.failed(missingEntriesError(database.location, request))
          else if (group.accepted === after) init.cache.append(group, page)
        }
        init.cache.flush()
        resume(groups, pages.includes(null) ? refusedRetryMs : 0)
      },
      error => {
        if (error instanceof CacheMismatch) throw error
        health.failed(error)
        watch.failed('read', error)
        resume(groups, isTransient(error) ? timing.heartbeatMs : refusedRetryMs)
      },
    )
  }

  function resume(groups: readonly LogGroup[], delayMs: number): void {
    const next = (): void => {
      state = 'idle'
      for (const group of groups) context.schedule(group)
    }
    state = 'pausing'
    if (delayMs === 0) next()
    else clock.after(delayMs, next)
  }

  return { add: group => void waiting.add(group), flush }
}
