// Filters: by the names of now and of then, and what they ask of a store that knows only those of then.
import t from 'tap'
import { forgottenEventType, removedEventType } from '../../../src/core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import {
  checkEventFilter,
  passesFilter,
  passesStored,
  type RenamedTypes,
  toStoredFilter,
} from '../../../src/core/events/event-filter.ts'

const renamed: RenamedTypes = new Map([
  ['account', new Map([['Paid', ['Settled']]])],
  ['order', new Map()],
])
const eventOf = (aggregateType: string, type: string): Pick<EventEnvelope, 'aggregate' | 'type'> => ({
  aggregate: { type: aggregateType, id: 'a' },
  type,
})

t.test('an event passes by each name that its type has or had', async t => {
  const filter = { eventTypes: ['Settled'] }
  t.ok(passesFilter(filter, eventOf('account', 'Settled'), renamed))
  t.ok(passesFilter(filter, eventOf('account', 'Paid'), renamed))
  t.notOk(passesFilter(filter, eventOf('order', 'Paid'), renamed), 'another aggregate has its own names')
  t.ok(passesFilter({ eventTypes: ['Paid'] }, eventOf('account', 'Settled'), renamed), 'the filter is older')
  t.notOk(passesFilter({ eventTypes: ['Paid'] }, eventOf('order', 'Settled'), renamed))
  t.notOk(passesFilter({ ...filter, aggregateTypes: ['order'] }, eventOf('account', 'Paid'), renamed))
})

t.test('a store is asked for everything that can pass', async t => {
  const asked = toStoredFilter({ aggregateTypes: ['account'], eventTypes: ['Settled'] }, renamed)
  const isRead = (aggregateType: string, type: string) => passesStored(asked, { aggregateType, type })
  t.ok(isRead('account', 'Settled') && isRead('account', 'Paid'))
  t.notOk(isRead('account', 'Opened') || isRead('order', 'Settled'))
  t.ok(isRead('account', forgottenEventType), 'copies have to be forgotten, too')
  const twice: RenamedTypes = new Map([
    ['account', new Map(['Paid', 'Cleared'].map(name => [name, ['Settled']]))],
  ])
  t.strictSame(
    toStoredFilter({ eventTypes: ['Paid'] }, twice).eventTypes?.toSorted(),
    ['Cleared', 'Paid', 'Settled', forgottenEventType, removedEventType].sort(),
    'a former name stands for all that the type has had',
  )
  t.strictSame(
    toStoredFilter({ eventTypes: [forgottenEventType] }),
    {},
    'what was forgotten has its former type where it is stored',
  )
})

t.test('a filter that cannot be meant is refused with what is allowed', async t => {
  const one = { aggregateTypes: ['account'], aggregateId: 'a' }
  for (const filter of [
    {},
    one,
    { ...one, eventTypes: ['Paid'], fromSequence: 1 },
    { aggregateId: undefined },
  ])
    checkEventFilter(filter as object)
  for (const [filter, message] of [
    [{ aggregateId: 'a' }, /aggregateId is "a"; allowed: only together with exactly one aggregate type/],
    [
      { ...one, aggregateTypes: ['account', 'order'] },
      /aggregateId is "a"; allowed: only together with exactly one/,
    ],
    [{ ...one, aggregateId: ['a'] }, /aggregateId is \["a"\]; allowed: the id of one aggregate/],
    [{ ...one, aggregateId: '' }, /aggregateId is ""/],
    [
      { aggregateTypes: ['account'], fromSequence: 3 },
      /fromSequence is 3; allowed: only together with aggregateId/,
    ],
    [{ ...one, fromSequence: 0 }, /fromSequence is 0; allowed: a whole number of 1 or more/],
    [{ eventTypes: [] }, /eventTypes is \[\]; allowed: a list of at least one name/],
    [{ constructor: 1 }, /constructor is 1; allowed: the fields aggregateTypes, eventTypes/],
  ] as const)
    t.throws(() => checkEventFilter(filter as object), { code: 'INVALID_ARGUMENT', message })
})
