// An application whose schemas are those of Valibot or ArkType: refusals, `personal`, and what the manual says of each.
import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { toJsonSchema } from '../../../src/core/json/json-schema.ts'
import { defineAggregate } from '../../../src/index.ts'
import { createTestCluster, given } from '../../../src/testing/index.ts'

const schemas = {
  Valibot: v.object({ seat: v.number(), email: v.pipe(v.string(), v.email()), note: v.optional(v.string()) }),
  ArkType: type({ seat: 'number', email: 'string.email', 'note?': 'string' }),
}
const Booked = { seat: 'keep', email: token => `${token}@erased.invalid`, note: () => '' }
const booking = { seat: 7, email: 'ann@example.org' }
const book = data => ({ type: 'Book', data })
const showWith = (schema, rules = Booked) =>
  defineAggregate({
    type: 'show',
    emptyState: {},
    commands: { Book: schema },
    events: { Booked: schema },
    handle: (_state, { data }) => ({ type: 'Booked', data }),
    apply: (_state, { data }) => data,
    subject: () => 'ann',
    personal: { Booked: rules },
  })

for (const [name, schema] of Object.entries(schemas)) {
  t.test(`with ${name}, a wrong command names its field, and an erasure leaves the stand-ins`, async t => {
    const cluster = await createTestCluster({ aggregates: [showWith(schema)] })
    t.teardown(() => cluster.close())
    const [node] = cluster.nodes
    await t.rejects(node.execute('show', 's', book({ ...booking, seat: '7' })), {
      code: 'INVALID_COMMAND',
      message: /seat: /,
    })
    await node.execute('show', 's', book(booking))
    await node.forget('ann')
    const [{ data }] = await node.loadEvents('show', 's')
    t.match(data, { seat: 7, email: /^\w+@erased\.invalid$/ })
  })

  t.test(`with ${name}, a field without a rule and an invalid stand-in are refused`, async t => {
    const { email: _, ...incomplete } = Booked
    for (const [rules, message] of [
      [incomplete, /does not classify email/],
      [{ ...Booked, email: () => '' }, /a stand-in does not match the event's schema: email: /],
    ])
      t.throws(
        () => given(showWith(schema, rules)).when(book(booking)).then({ type: 'Booked', data: booking }),
        message,
      )
  })
}

t.test('ArkType keeps an undeclared field, which `personal` refuses, and Valibot drops it', async t => {
  const command = book({ ...booking, phone: '1' })
  const event = { type: 'Booked', data: booking }
  t.throws(() => given(showWith(schemas.ArkType)).when(command).then(event), /does not classify phone/)
  given(showWith(schemas.Valibot)).when(command).then(event)
})

t.test('ArkType gives OpenAPI a schema, and Valibot none', async t => {
  t.match(toJsonSchema(schemas.ArkType), { properties: { seat: { type: 'number' } } })
  t.equal(toJsonSchema(schemas.Valibot), undefined)
})
