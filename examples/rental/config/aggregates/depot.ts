// The second release. A depot works as before, until `Split` closes it and hands its items over to their own aggregates.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const item = z.strictObject({ item: z.string().regex(/^[a-z]+-\d+$/) })
const named = item.extend({ name: z.string().trim().min(1).max(80) })
const rented = item.extend({ customer: z.string().min(1) })
const nothing = z.strictObject({})

/** A command may produce at most 1,000 events. */
const itemsPerSplit = 500

type Items = Readonly<Record<string, { readonly name: string; readonly rentedTo: string | null }>>

export default defineAggregate({
  type: 'depot',
  emptyState: { items: {} as Items, isClosed: false },
  commands: { Add: named, Rent: rented, Return: item, Split: nothing },
  events: {
    Added: named,
    Rented: rented,
    Returned: item,
    Closed: nothing,
    HandedOver: named.extend({ rentedTo: z.string().nullable() }),
  },
  handle({ items, isClosed }, { type, data }) {
    if (type === 'Split') {
      const handovers = Object.entries(items)
        .slice(0, itemsPerSplit)
        .map(([item, state]) => ({ type: 'HandedOver' as const, data: { item, ...state } }))
      return isClosed ? handovers : [{ type: 'Closed', data: {} }, ...handovers]
    }
    if (isClosed) return reject('moved', `send this command to item/${data.item}`)
    const found = items[data.item]
    if (type === 'Add')
      return found ? reject('exists', `${data.item} exists already`) : { type: 'Added', data }
    if (!found) return reject('unknown_item', `${data.item} does not exist`)
    if (type === 'Rent')
      return found.rentedTo === null ? { type: 'Rented', data } : reject('rented', `${data.item} is rented`)
    if (found.rentedTo === null) return reject('not_rented', `${data.item} is not rented`)
    return { type: 'Returned', data }
  },
  apply(state, { type, data }) {
    if (type === 'Closed') return { ...state, isClosed: true }
    const { [data.item]: found, ...others } = state.items
    if (type === 'HandedOver') return { ...state, items: others }
    const name = type === 'Added' ? data.name : (found?.name ?? '')
    const rentedTo = type === 'Rented' ? data.customer : null
    return { ...state, items: { ...others, [data.item]: { name, rentedTo } } }
  },
})
