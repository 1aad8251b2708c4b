// Names in filters that nothing has, or has no more: a misspelt one is told, and whatever is or was there is none.
import t from 'tap'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import type { EventFilter } from '../../src/core/events/event-filter.ts'
import { findFilterNameIssues } from '../../src/diagnosis/filter-names.ts'
import type { EventKind } from '../../src/store/store.ts'

const account = defineAggregate({
  type: 'account',
  emptyState: 0,
  events: ['Opened', 'Closed'],
  upcast: {
    Begun: { to: 'Opened' },
    Moved: { into: ['Closed', 'Begun'], split: () => [] },
    Printed: { into: [] },
  },
  handle: () => ({ type: 'Opened', data: {} }),
  apply: state => state + 1,
})
const order = defineAggregate({ ...account, type: 'order', events: ['Placed'], upcast: {}, handle: () => [] })
const stored: EventKind = {
  aggregateType: 'customer',
  eventType: 'Moved',
  version: 1,
  events: 1,
  aggregates: 1,
  first: { partition: 1, index: 1 },
}
const aggregates = new Map([account, order].map(definition => [definition.type, { definition }]))
const unasked = (): never => {
  throw new Error('the history was asked')
}

/** `name` for one that nothing has, `name?nearest`, and `former>now`. */
function oddOf(filter: EventFilter, kinds: (() => readonly EventKind[]) | null = () => [stored]): string {
  const found = findFilterNameIssues([{ kind: 'query', name: 'q', filter }], { aggregates, kinds })
  return found
    .flatMap(({ unknown, former }) => [
      ...unknown.map(({ name, nearest }) => (nearest === null ? name : `${name}?${nearest}`)),
      ...former.map(names => names.join('>')),
    ])
    .join(' ')
}

t.test('a name is known to a file, to the history, or to nobody', async t => {
  t.equal(oddOf({}), '')
  t.equal(oddOf({ aggregateTypes: ['account'], eventTypes: ['Opened', 'glyn.Forgotten'] }, unasked), '')
  t.equal(oddOf({ aggregateTypes: ['customer'], eventTypes: ['Moved'] }), '')
  t.equal(
    oddOf({ aggregateTypes: ['acount', 'account'], eventTypes: ['Opnened'] }),
    'acount?account Opnened?Opened',
  )
  t.equal(oddOf({ aggregateTypes: ['x'], eventTypes: ['Opnened'] }), 'x', 'nobody knows what x has')
  t.equal(oddOf({ aggregateTypes: ['order'], eventTypes: ['Opened'] }), 'Opened', 'another aggregate has it')
  const filter = { aggregateTypes: ['x'] }
  const query = { kind: 'query', name: 'q', filter } as const
  t.same(
    findFilterNameIssues([query], { aggregates: new Map(), kinds: unasked }),
    [],
    'without files nobody knows',
  )
})

t.test('a former name is known, with the one of now', async t => {
  t.equal(oddOf({ eventTypes: ['Begun', 'Placed'] }, unasked), 'Begun>Opened')
  t.equal(
    oddOf({ aggregateTypes: ['account'], eventTypes: ['Moved', 'Printed'] }),
    'Moved>Closed,Opened Printed>',
  )
  t.equal(oddOf({ aggregateTypes: ['order'], eventTypes: ['Begun'] }), 'Begun', 'of another aggregate')
  const visit = defineAggregate({
    ...account,
    type: 'visit',
    events: ['Begun'],
    upcast: {},
    handle: () => [],
  })
  const more = new Map([...aggregates, ['visit', { definition: visit }]])
  const query = { kind: 'query', name: 'q', filter: { eventTypes: ['Begun'] } } as const
  t.same(
    findFilterNameIssues([query], { aggregates: more, kinds: unasked }),
    [],
    'another aggregate has it now',
  )
})
