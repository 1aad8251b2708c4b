// The first release: one aggregate holds all items, so every command waits for all others.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const item = z.strictObject({ item: z.string().regex(/^[a-z]+-\d+$/) })
const named = item.extend({ name: z.string().trim().min(1).max(80) })
const rented = item.extend({ customer: z.string().min(1) })

type Items = Readonly<Record<string, { readonly name: string; readonly rentedTo: string | null }>>

export default defineAggregate({
  type: 'depot',
  emptyState: { items: {} as Items },
  commands: { Add: named, Rent: rented, Return: item },
  events: { Added: named, Rented: rented, Returned: item },
  handle({ items }, { type, data }) {
    const found = items[data.item]
    if (type === 'Add')
      return found ? reject('exists', `${data.item} exists already`) : { type: 'Added', data }
    if (!found) return reject('unknown_item', `${data.item} does not exist`)
    if (type === 'Rent')
      return found.rentedTo === null ? { type: 'Rented', data } : reject('rented', `${data.item} is rented`)
    if (found.rentedTo === null) return reject('not_rented', `${data.item} is not rented`)
    return { type: 'Returned', data }
  },
  apply({ items }, { type, data }) {
    const name = type === 'Added' ? data.name : (items[data.item]?.name ?? '')
    return { items: { ...items, [data.item]: { name, rentedTo: type === 'Rented' ? data.customer : null } } }
  },
})
