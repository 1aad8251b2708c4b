// Timers that ask `react` again: the code and the state of then decide, whoever leads.
import t from 'tap'
import { after, again, send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { createPartition } from '../reactions/one-partition.ts'

/** Reminds after ten seconds, unless it was paid by then. */
const reminders = (word: string) => ({
  file: null,
  definition: defineProcess({
    name: 'reminders',
    filter: { eventTypes: ['Placed', 'Paid'] },
    correlate: event => event.aggregate.id,
    emptyState: { paid: false },
    react({ paid }, event, timer) {
      if (event.type === 'Paid') return { state: { paid: true } }
      if (timer === undefined) return [after('10s', again(), { name: 'late' })]
      if (word === 'throw') throw new Error('not yet')
      if (paid) return []
      return [send('order', event.aggregate.id, { type: word })]
    },
  }),
})

t.test('a timer asks again after a change of leadership and of code', async t => {
  const partition = createPartition()
  const old = partition.lead({ processes: [reminders('Old')] })
  await old.settle()
  for (const id of ['a', 'b']) partition.happen(id)
  await old.settle()
  partition.happen('b', 'Paid')
  await old.settle()
  await old.reactions.drain()
  const failing = partition.lead({ processes: [reminders('throw')] })
  await failing.settle(12)
  t.same(['a', 'b'].map(partition.eventsOf), [['Placed'], ['Placed', 'Paid']])
  await failing.reactions.drain()
  const { settle } = partition.lead({ processes: [reminders('Reminded')] })
  await settle(12)
  t.same(['a', 'b'].map(partition.eventsOf), [
    ['Placed', 'Reminded'],
    ['Placed', 'Paid'],
  ])
})
