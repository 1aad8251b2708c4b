// Wakes the calls that wait for an instance when a step may have ended it, and passes them that step.
import type { Cancel } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { readableWithoutKey } from '../../core/events/sealed-data.ts'
import type { Delivery, EventRouter, Route } from '../../pubsub/event-router.ts'
import { processOf, reactedType } from '../../readers/process/process-aggregate.ts'

const waitersMax = 10_000

/** Without a step, any instance may have ended. */
type Wake = (step?: StoredEvent) => void

/** The returned function throws OVERLOADED. `wake` is also called when the node closes. */
export function createEndWatch(router: Pick<EventRouter, 'subscribe'>, closed: AbortSignal) {
  /** By instance id. The log is followed until a delivery finds none, so that successive calls share a route. */
  const waiters = new Map<string, Set<Wake>>()
  let route: Route | undefined
  let count = 0
  closed.addEventListener('abort', () => deliver({ events: [] }))

  /** A delivery without events is a gap, in which any instance may have ended. */
  function deliver({ events }: Pick<Delivery, 'events'>): void {
    if (count === 0) {
      route?.close()
      route = undefined
    }
    if (events.length === 0) for (const own of waiters.values()) for (const wake of own) wake()
    for (const row of events) {
      const own = waiters.get(row.aggregateId)
      if (own !== undefined && mayEnd(row)) for (const wake of own) wake(row)
    }
  }

  return (id: string, wake: Wake): Cancel => {
    if (count >= waitersMax)
      throw new GlynError('OVERLOADED', `${waitersMax} calls are already waiting for instances on this node`)
    const own = (waiters.get(id) ?? new Set()).add(wake)
    waiters.set(id, own)
    count += 1
    route ??= router.subscribe({ wants: kind => !!processOf(kind.aggregateType), deliver })
    return () => {
      count -= 1
      own.delete(wake)
      if (own.size === 0) waiters.delete(id)
    }
  }
}

/** A state can have a field of that name too, which costs only a needless request. */
const mayEnd = ({ type, data }: StoredEvent): boolean =>
  type !== reactedType || readableWithoutKey(data).includes('"ended":true')
