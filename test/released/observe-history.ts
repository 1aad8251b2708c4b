// What the recorded history of a release must show: the release answers when it is recorded, and every later release must agree.
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { gather } from '../support/gather.ts'

export interface ObservedHistory {
  /** One line for each event, in the global order. */
  readonly events: readonly string[]
  readonly states: Readonly<Record<string, unknown>>
}

export async function observeHistory(node: GlynNode): Promise<ObservedHistory> {
  const events = await gather(node.subscribe({ from: 'start', until: 'now', order: 'cluster' }))
  const states: Record<string, unknown> = {}
  for (const { aggregate } of events) {
    const name = `${aggregate.type}/${aggregate.id}`
    states[name] ??= (await node.loadAggregate(aggregate.type, aggregate.id)).state
  }
  return { events: events.map(({ id, type, data }) => `${id} ${type} ${JSON.stringify(data)}`), states }
}
