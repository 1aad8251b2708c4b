// Lists the orders in which the events of several aggregates can reach a process manager.
import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { EventEnvelope } from '../core/events/event.ts'

/**
 * Returns every order that keeps the events of each aggregate in sequence, beginning with the given one. Returns null if
 * there are more than `countMax`.
 */
export function interleavings(
  events: readonly EventEnvelope[],
  countMax: number,
): (readonly EventEnvelope[])[] | null {
  let orders: (readonly EventEnvelope[])[] = [[]]
  for (const event of events) {
    const name = aggregateName(event.aggregate)
    const longer: (readonly EventEnvelope[])[] = []
    for (const order of orders) {
      const previous = order.findLastIndex(({ aggregate }) => aggregateName(aggregate) === name)
      for (let index = order.length; index > previous; index -= 1)
        longer.push(order.toSpliced(index, 0, event))
      if (longer.length > countMax) return null
    }
    orders = longer
  }
  return orders
}
