// One piece of equipment. Before the split, the depot held all of them.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const named = z.strictObject({ name: z.string().trim().min(1).max(80) })
const customer = z.strictObject({ customer: z.string().min(1) })
const wholeState = named.extend({ rentedTo: z.string().nullable() })
const nothing = z.strictObject({})

export default defineAggregate({
  type: 'item',
  emptyState: { name: '', rentedTo: null as string | null },
  commands: { Add: named, Adopt: wholeState, Rename: named, Rent: customer, Return: nothing },
  // `Adopted` differs from `Added`, so that a reader does not take a moved item for a new one.
  events: { Added: named, Adopted: wholeState, Renamed: named, Rented: customer, Returned: nothing },
  handle({ rentedTo }, command, { id, sequence }) {
    const isCreation = command.type === 'Add' || command.type === 'Adopt'
    if (isCreation && sequence > 0) return reject('exists', `${id} exists already`)
    if (!isCreation && sequence === 0) return reject('unknown_item', `${id} does not exist`)
    switch (command.type) {
      case 'Add':
        return { type: 'Added', data: command.data }
      case 'Adopt':
        return { type: 'Adopted', data: command.data }
      case 'Rename':
        return { type: 'Renamed', data: command.data }
      case 'Rent':
        if (rentedTo !== null) return reject('rented', `${id} is rented`)
        return { type: 'Rented', data: command.data }
      case 'Return':
        if (rentedTo === null) return reject('not_rented', `${id} is not rented`)
        return { type: 'Returned', data: {} }
    }
  },
  apply(state, event) {
    switch (event.type) {
      case 'Added':
      case 'Adopted':
      case 'Renamed':
        return { ...state, ...event.data }
      case 'Rented':
        return { ...state, rentedTo: event.data.customer }
      case 'Returned':
        return { ...state, rentedTo: null }
    }
  },
})
