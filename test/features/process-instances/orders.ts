// A process manager whose instances the tests steer by adding to the counter of the same id.
import { after, end, send } from '../../../src/readers/process/actions.ts'
import { type AnyProcess, defineProcess } from '../../../src/readers/process/define-process.ts'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'

const inputs = ['begin', 'note', 'finish', 'pay', 'fail', 'beginAndFinish'] as const
export const input = Object.fromEntries(inputs.map((name, index) => [name, add(index + 1)]))

/** `begin` also restarts an instance. Payments and the timer add to the counter `paid`. */
export const orders = (fields: Partial<AnyProcess> = {}): AnyProcess => ({
  ...defineProcess({
    name: 'orders',
    filter: { eventTypes: ['Added'] },
    correlate: ({ aggregate: { id } }) => (id.startsWith('paid') ? null : id),
    emptyState: { begunBy: 0 },
    restartOn: ({ data }) => inputs[data.by - 1].startsWith('begin'),
    react(_state, { data, sequence }) {
      const state = { begunBy: sequence }
      switch (inputs[data.by - 1]) {
        case 'begin':
          return { state, do: [after('10m', send('counter', 'paid', add(1)), { name: 'late' })] }
        case 'finish':
          return [end()]
        case 'beginAndFinish':
          return { state, do: [end()] }
        case 'pay':
          return [
            send('counter', 'paid', add(1)),
            send('missing', 'm', add(1)),
            send('counter', 'paid-2', add(1)),
          ]
        case 'fail':
          throw new Error('a bug')
        default:
          return []
      }
    },
  }),
  ...fields,
})

export const running = (fields: Partial<AnyProcess> = {}) => ({
  partitions: 3,
  aggregates: [counter],
  processes: [orders(fields)],
})
