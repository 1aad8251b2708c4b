// What a member owes the library, some years on: events got other names, and the limit is lower than it was.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const money = z.object({ cents: z.int().positive() })
const correction = z.object({ cents: z.int(), reason: z.string().min(1) })

export default defineAggregate({
  type: 'account',
  emptyState: { owes: 0 },
  events: { Charged: money, Paid: money, Corrected: correction, Reminded: z.object({ owes: z.int() }) },
  upcast: {
    // Its name in the first year.
    Fined: { to: 'Charged' },
    // A fine that was paid at the desk was one event.
    FinedAndPaid: {
      into: ['Charged', 'Paid'],
      split: data => [
        { type: 'Charged', data },
        { type: 'Paid', data },
      ],
    },
  },
  commands: {
    Charge: money,
    Pay: money,
    Correct: correction,
    Remind: z.object({}),
  },
  handle({ owes }, command) {
    switch (command.type) {
      case 'Charge':
        if (owes + command.data.cents > 3000) return reject('owes_too_much', `${owes} cents are not paid yet`)
        return { type: 'Charged', data: command.data }
      case 'Pay':
        return { type: 'Paid', data: command.data }
      case 'Correct':
        return { type: 'Corrected', data: command.data }
      case 'Remind':
        return owes > 0 ? { type: 'Reminded', data: { owes } } : []
    }
  },
  apply({ owes }, event) {
    switch (event.type) {
      case 'Charged':
      case 'Corrected':
        return { owes: owes + event.data.cents }
      case 'Paid':
        return { owes: owes - event.data.cents }
      case 'Reminded':
        return { owes }
    }
  },
})
