// The business rule: each seat of a show is reserved only once.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

export const seatCount = 24
export const reservation = z.object({ seat: z.int().min(1).max(seatCount) })

export default defineAggregate({
  type: 'show',
  emptyState: { taken: [] as number[] },
  commands: { Reserve: reservation },
  events: { Reserved: z.object({ seat: z.int() }) },
  // Decides whether a command becomes an event.
  handle({ taken }, { data: { seat } }) {
    if (taken.includes(seat)) return reject('taken', `Seat ${seat} is already taken.`)
    return { type: 'Reserved', data: { seat } }
  },
  // Returns the state after an event.
  apply: ({ taken }, { data: { seat } }) => ({ taken: [...taken, seat] }),
})
