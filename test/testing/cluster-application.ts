// A small application for the tests of the test cluster.
import { after, defineAggregate, defineProcess, every, type GlynNode, send } from '../../src/index.ts'

/** Each command becomes an event of the same name. */
export const note = defineAggregate({
  type: 'note',
  emptyState: { count: 0 },
  ends: { events: ['Close'], keepFor: '7d' },
  handle: (_state, command: { type: string; data: { delay?: string } }) => command,
  apply: ({ count }) => ({ count: count + 1 }),
})

export const reminders = defineProcess<object, { type: string; data: { delay?: string } }>({
  name: 'reminders',
  filter: { aggregateTypes: ['note'], eventTypes: ['RemindOnce', 'RemindDaily'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react(_state, { type, aggregate, data }) {
    const remind = send(note, aggregate.id, { type: 'Reminded', data: {} })
    return [
      type === 'RemindDaily' ? every('08:00', remind, { name: 'daily' }) : after(data.delay ?? '1d', remind),
    ]
  },
})

export const write = (node: GlynNode, id: string, type = 'Write', data: { delay?: string } = {}) =>
  node.execute(note, id, { type, data })

export const typesOf = async (node: GlynNode, id: string): Promise<string[]> =>
  (await node.loadEvents(note, id)).map(({ type }) => type)
