// The application of the activity tests: orders whose every command becomes an event, and an activity that charges them.
import { defineActivity, defineAggregate, reject, send } from '../../../src/index.ts'
import { startMember } from '../../support/steering.ts'
import type { World } from '../../support/virtual-cluster.ts'

/** `Refuse` is always rejected. Every other command is stored as an event of its own name, and noted in the state. */
export const order = defineAggregate({
  type: 'order',
  emptyState: { seen: [] },
  handle: (_, { type, data }) => (type === 'Refuse' ? reject('refused', 'not this one') : { type, data }),
  apply: ({ seen }, { type, data }) => ({
    seen: [...seen, data.note === undefined ? type : `${type} ${data.note}`],
  }),
})

export const record = (id: string, note?: unknown, type = 'Record') =>
  send('order', id, { type, data: note === undefined ? {} : { note } })

/** By default it records each `Pay` at once. */
export const charge = (options = {}) =>
  defineActivity({
    name: 'charge',
    filter: { aggregateTypes: ['order'], eventTypes: ['Pay'] },
    handle: ({ aggregate }) => record(aggregate.id),
    ...options,
  })

export const recordUnknown = ({ aggregate }, { code }) => record(aggregate.id, code, 'Unknown')

export const optionsOf = (handler, more = {}) => ({
  partitions: 1,
  aggregates: [order],
  handlers: [handler],
  ...more,
})

export const startShop = (world: World, handler, more = {}) =>
  startMember(world, 'a', optionsOf(handler, more))

export const pay = (node, id: string, data = {}) => node.execute('order', id, { type: 'Pay', data })

export const ids = (count: number, prefix = 'o'): string[] =>
  Array.from({ length: count }, (_, n) => `${prefix}${n}`)

export const payAll = (node, all: readonly string[]) => Promise.all(all.map(id => pay(node, id)))

export const seenBy = async (node, id: string): Promise<string[]> =>
  (await node.loadAggregate('order', id)).state.seen

/** Waits until the order has this many events, and returns them. */
export async function untilSeen(
  world: World,
  node,
  id: string,
  count: number,
  options = {},
): Promise<string[]> {
  await world.until(
    async () => (await seenBy(node, id)).length >= count,
    `${id} has ${count} events`,
    options,
  )
  return await seenBy(node, id)
}

export const statusOf = async (node, name = 'charge') =>
  (await node.status()).reactions.find(one => one.name === name)

export const problemsOf = async (node): Promise<string> => (await node.status()).problems.join('\n')

export const hang = (): Promise<never> => new Promise(() => {})
