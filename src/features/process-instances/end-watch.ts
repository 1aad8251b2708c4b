// Wakes the calls that wait for an instance when a step may have ended it. It is only a hint: they then ask the leader.
import type { Cancel } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { Delivery, EventRouter, Route } from '../../pubsub/event-router.ts'
import { processOf, reactedType } from '../../readers/process/process-aggregate.ts'
import { dataOf } from './local-instances.ts'

const waitersMax = 10_000

/** The returned function throws OVERLOADED. `wake` is also called when the node closes. */
export function createEndWatch(router: Pick<EventRouter, 'subscribe'>, closed: AbortSignal) {
  /** By instance id. The log is followed only while there are any. */
  const waiters = new Map<string, Set<() => void>>()
  let route: Route | undefined
  let count = 0
  closed.addEventListener('abort', () => deliver({ events: [] }))

  /** A delivery without events is a gap, in which any instance may have ended. */
  function deliver({ events }: Pick<Delivery, 'events'>): void {
    const awaited = events.filter(row => waiters.has(row.aggregateId))
    const ends = awaited.filter(row => row.type !== reactedType || dataOf(row).ended === true)
    const ids = events.length === 0 ? waiters.keys() : ends.map(row => row.aggregateId)
    for (const id of ids) for (const wake of waiters.get(id) ?? []) wake()
  }

  return (id: string, wake: () => void): Cancel => {
    if (count >= waitersMax)
      throw new GlynError('OVERLOADED', `${waitersMax} calls are already waiting for instances on this node`)
    const own = (waiters.get(id) ?? new Set()).add(wake)
    waiters.set(id, own)
    count += 1
    if (count === 1) route = router.subscribe({ wants: kind => !!processOf(kind.aggregateType), deliver })
    return () => {
      count -= 1
      own.delete(wake)
      if (own.size === 0) waiters.delete(id)
      if (count === 0) route?.close()
    }
  }
}
