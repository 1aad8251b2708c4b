// `personal` classifies every field of an event that has a subject, and yields the event's erased form.
import t from 'tap'
import { z } from 'zod'
import { applyStored, stateAfter } from '../../../src/aggregates/aggregate-code.ts'
import { restOf } from '../../../src/core/aggregate/personal.ts'
import { fitRow } from '../../../src/core/events/fit-event.ts'
import { watchPersonal } from '../../../src/core/events/personal-fields.ts'
import { formatErased } from '../../../src/core/events/sealed-data.ts'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { eventsOf, given, givenEvents } from '../../../src/testing/index.ts'

const Booked = { seat: 'keep', name: () => 'Former guest', email: token => `${token}@erased.invalid` }
const show = changes =>
  defineAggregate({
    type: 'show',
    emptyState: 0,
    handle: (_state, { type, data }) => ({ type, data }),
    apply: state => state,
    subject: ({ type }) => (type === 'Closed' ? undefined : 'ann'),
    personal: { Booked },
    ...changes,
  })
const booking = { seat: 7, name: 'Ann', email: 'ann@example.org' }
const origin = { aggregateType: 'show', aggregateId: 'a', sequence: 1, timeMs: 0 }
const restIn = (aggregate, data: string, type = 'Booked', version = 1) =>
  restOf(aggregate, { type, version, data }, { origin, tokenOf: json => `t${json.length}` })

t.test('the rest has the kept fields and the stand-ins', async t => {
  t.strictSame(restIn(show({}), JSON.stringify(booking)), {
    rest: '{"seat":7,"name":"Former guest","email":"t17@erased.invalid"}',
    personal: ['name', 'email'],
  })
  t.equal(restIn(show({}), '{"name":null}').rest, '{"name":null}', 'null and absent fields stay so')
  t.equal(restIn(show({}), '{"seat":12345678901234567891}').rest, '{"seat":12345678901234567891}')
  t.strictSame(restIn(show({ personal: { Said: () => '' } }), '"hi"', 'Said'), {
    rest: '""',
    personal: ['*'],
  })
})

t.test('a command fails if it would leak or lose a value', async t => {
  const events = { Booked: z.object({ seat: z.int(), name: z.string(), email: z.email() }) }
  for (const [changes, type, data, message] of [
    [{}, 'Booked', { ...booking, phone: '1' }, /personal\.Booked: it does not classify phone/],
    [{}, 'Booked', { constructor: 1 }, /does not classify constructor/],
    [{}, 'Paid', { cents: 1 }, /personal\.Paid: it does not classify cents/],
    [{ personal: { Booked: 'keep' } }, 'Booked', booking, /does not classify seat, name, email/],
    [{}, 'Booked', ['Ann'], /does not classify the data/],
    [{ subject: () => undefined }, 'Booked', booking, /personal name, email of Booked could never be erased/],
    [{ events, personal: { Booked: { ...Booked, email: () => '' } } }, 'Booked', booking, /stand-in.*email/],
    [
      { personal: { Booked: { ...Booked, name: async () => '' } } },
      'Booked',
      booking,
      /stand-in is a Promise/,
    ],
  ] as const)
    t.throws(() => given(show(changes)).when({ type, data }).then({ type, data }), message)
  for (const event of [
    { type: 'Booked', data: booking },
    { type: 'Closed', data: { at: 'noon' } },
    { type: 'Left', data: {} },
  ])
    given(show({})).when(event).then(event)
})

t.test('a wrong declaration is refused when the aggregate is defined', async t => {
  t.throws(
    () => show({ personal: { Booked: { name: 'erased' } } }),
    /personal\.Booked\.name is .*allowed: 'keep'/,
  )
  t.throws(() => show({ events: ['Paid'] }), /personal, a key is "Booked"; allowed: one of events: Paid/)
  t.throws(() => show({ subject: undefined }), /subject is .*because of `personal`/)
})

const lines = { guest: token => token, price: 'keep' }
const order = changes =>
  show({ personal: { Placed: { lines, to: { city: 'keep' } }, Listed: lines }, ...changes })

t.test('rules nest, for an object and for each item of a list', async t => {
  const data = { lines: [{ guest: 'Ann', price: 30 }, null, [{ guest: null }]], to: { city: 'Bern' } }
  t.strictSame(restIn(order({}), JSON.stringify(data), 'Placed'), {
    rest: '{"lines":[{"guest":"t5","price":30},null,[{"guest":null}]],"to":{"city":"Bern"}}',
    personal: ['lines'],
    kept: ['lines.price'],
  })
  t.equal(restIn(order({}), '{"lines":{"guest":"Ann"}}', 'Placed').rest, '{"lines":{"guest":"t5"}}')
  t.has(restIn(order({}), '[{"guest":"Ann","price":1}]', 'Listed'), {
    rest: '[{"guest":"t5","price":1}]',
    personal: ['*'],
  })
})

t.test('a command fails if a nested value has no rule, or no subject', async t => {
  const place = (data, changes = {}) =>
    given(order(changes)).when({ type: 'Placed', data }).then({ type: 'Placed', data })
  t.throws(() => place({ lines: [{ note: 'a' }, { note: 'b' }] }), /does not classify lines\.note\. Write/)
  t.throws(() => place({ lines: ['Ann'] }), /does not classify lines\. Write/)
  const subject = () => undefined
  t.throws(() => place({ lines: [{ guest: 'Ann' }] }, { subject }), /personal lines of Placed could never/)
  place({ lines: [{ price: 30 }] }, { subject })
})

t.test('a rule that matches nothing is refused', async t => {
  const load = (Placed, schema?) =>
    given(show({ personal: { Placed }, ...(schema && { events: { Placed: schema } }) }))
  const erased = () => ''
  for (const path of ['lines.guest', 'lines[].guest', 'lines.*.guest', 'lines.0.guest'])
    t.throws(() => load({ lines: 'keep', [path]: erased }), /Nest the rules, as in lines: \{ guest: /, path)
  const line = z.strictObject({ guest: z.string() })
  const closed = z.strictObject({ lines: z.array(line.nullable()).optional(), note: z.string() })
  t.throws(() => load({ gest: erased }, closed), /personal\.Placed has a rule for gest, but .* no such field/)
  t.throws(() => load({ lines: { gest: erased } }, closed), /personal\.Placed\.lines has a rule for gest/)
  t.throws(() => load({ note: { text: erased } }, closed), /personal\.Placed\.note has a rule for text/)
  t.throws(() => load({ lines: { guest: 'drop' } }), /personal\.Placed\.lines\.guest is .*allowed: 'keep'/)

  load({ lines: { guest: erased }, note: 'keep' }, closed)
  load({ 'user.email': erased })
  load({ user: 'keep', 'user.email': erased }, z.object({ user: z.int(), 'user.email': z.string() }))
  load({ phone: erased }, z.object({}))
  load({ guest: erased, note: 'keep' }, z.union([line, closed]))
  load({ extra: { phone: erased } }, z.strictObject({ extra: z.unknown() }))
})

t.test('apply gets isErased, also after upcasting', async t => {
  const aggregate = show({
    emptyState: [],
    apply: (marks, { isErased = false }) => [...marks, isErased],
    upcast: {
      Booked: [data => data],
      Reserved: { to: 'Booked' },
      Pair: { into: ['Booked'], split: data => [{ type: 'Booked', data }] },
    },
  })
  for (const [type, version] of [
    ['Booked', 2],
    ['Booked', 1],
    ['Reserved', 1],
    ['Pair', 1],
  ]) {
    const row = { ...origin, type, version, data: '{}' }
    const marks = applyStored(aggregate, applyStored(aggregate, [], row), { ...row, isErased: true })
    t.strictSame(marks, [false, true], `${type} v${version}`)
  }
  const events = [{ type: 'Booked', version: 2, data: formatErased({ rest: '{}' }) }]
  const append = { aggregate: { type: 'show', id: 'a' }, expectedSequence: 0, timeMs: 0, events }
  t.strictSame(stateAfter(aggregate, [], append), [true], 'an event that is erased when it is written')
})

const upcast = { Booked: [({ seat, guest }) => ({ seat, name: guest, note: `for ${guest}` })] }

t.test('after upcasting, every field without keep is personal', async t => {
  const data = '{"seat":7,"guest":"Ann"}'
  const row = { ...origin, type: 'Booked', version: 1, data, key: 'k', personal: ['guest'] }
  t.strictSame(fitRow(show({ upcast }), row)[0].personal, ['name', 'note'])
  t.equal(fitRow(show({ upcast }), { ...row, personal: undefined })[0].personal, undefined, 'an older event')
})

t.test('an event that is written in an older version is erased in its newest form', async t => {
  const aggregate = show({ upcast, personal: { Booked: { ...Booked, note: () => '' } } })
  t.strictSame(restIn(aggregate, '{"seat":7,"guest":"Ann"}'), {
    rest: '{"seat":7,"name":"Former guest","note":""}',
    // Code without the upcaster reads the name from `guest`.
    personal: ['name', 'note', 'guest'],
    restAs: { type: 'Booked', version: 2 },
  })
})

t.test('only the read of a personal field is reported', async t => {
  const read: string[] = []
  const { data } = watchPersonal({ data: booking, personal: ['name'] }, field => read.push(field))
  t.strictSame([data.seat, read], [7, []])
  t.strictSame([{ ...data }, read], [booking, ['name']])
})

t.test('givenEvents fails like a node if a query with onMessage reads a personal field', async t => {
  const reading = (field: string) => {
    const query = defineQuery({
      name: 'guests',
      handle: (_id, [{ data }]) => void data[field],
      onMessage() {},
      answer: { one: () => 1 },
    })
    return givenEvents(query, eventsOf(show({}), 'a', [{ type: 'Booked', data: booking }])).answer('one', {})
  }
  t.equal(await reading('seat'), 1)
  await t.rejects(reading('name'), /reads the personal field name of Booked, but it has an onMessage/)
})
