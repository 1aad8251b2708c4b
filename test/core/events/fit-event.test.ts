import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { whyMisfit } from '../../../src/core/events/fit-event.ts'

const aggregateWith = (schema, more = {}) => ({
  type: 'account',
  emptyState: {},
  events: ['Paid'],
  eventSchemas: { Paid: schema },
  handle: () => [],
  apply: state => state,
  ...more,
})
const paid = (data, version = 1) => ({ type: 'Paid', version, data: JSON.stringify(data) })
const why = (schema, data) =>
  whyMisfit(aggregateWith(schema), paid(data))?.replace('account: Paid v1 does not fit its schema: ', '') ??
  null

const withZod = zod =>
  zod
    .object({
      cents: zod.number().int().max(100),
      currency: zod.enum(['eur', 'usd']),
      payer: zod.union([zod.string().min(3), zod.string().email(), zod.object({ id: zod.string() })]),
      note: zod.string().optional(),
    })
    .strict()
    .refine(({ note }) => note !== undefined, { path: ['note'] })

for (const [name, schema] of Object.entries({
  'zod 4': withZod(z),
  'zod 3': withZod(z3),
  Valibot: v.pipe(
    v.strictObject({
      cents: v.pipe(v.number(), v.integer(), v.maxValue(100)),
      currency: v.picklist(['eur', 'usd']),
      payer: v.union([
        v.pipe(v.string(), v.minLength(3)),
        v.pipe(v.string(), v.email()),
        v.object({ id: v.string() }),
      ]),
      note: v.optional(v.string()),
    }),
    v.forward(
      v.check(({ note }) => note !== undefined),
      ['note'],
    ),
  ),
  ArkType: type({
    '+': 'reject',
    cents: 'number.integer <= 100',
    currency: "'eur' | 'usd'",
    payer: type('string >= 3 | string.email').or({ id: 'string' }),
    'note?': 'string',
  }).narrow(
    ({ note }, context) => note !== undefined || context.reject({ expected: 'a note', path: ['note'] }),
  ),
}))
  t.test(`with ${name}, only data that breaks the static type is a misfit`, async t => {
    const good = { cents: 1, currency: 'eur', payer: 'ann', note: '' }
    for (const change of [
      {},
      { cents: 101 },
      { cents: 1.5 },
      { spare: 1 },
      { payer: 'a' },
      { note: undefined },
    ])
      t.equal(why(schema, { ...good, ...change }), null, `${JSON.stringify(change)} fits`)
    t.equal(why(schema, { ...good, cents: undefined }), 'the field cents is missing')
    t.equal(why(schema, { ...good, cents: '1' }), 'the field cents has another type')
    t.equal(why(schema, { ...good, cents: 101, currency: 'EUR' }), 'the field currency has another type')
    t.equal(why(schema, { ...good, payer: 7 }), 'the field payer has another type')
    t.equal(why(schema, 'paid'), 'the data has another type')
    t.ok(why(schema, []), 'a list is no object')
  })

const reporting = (vendor, issue) => ({
  '~standard': { version: 1, vendor, validate: () => ({ issues: [{ message: '', path: ['a'], ...issue }] }) },
})

t.test('with another library, only a missing value is a misfit', async t => {
  t.equal(why(reporting('other', {}), { a: null }), null)
  t.equal(why(reporting('other', { path: [{ key: 'a' }, 'b'] }), { a: {} }), 'the field a.b is missing')
})

t.test('an event is validated after its upcast', async t => {
  const schema = z.object({ cents: z.int() })
  const upcasting = step => aggregateWith(schema, { upcast: { Paid: [step] } })
  const converting = upcasting(({ euros }) => ({ cents: euros.valueOf() * 100 }))
  t.equal(whyMisfit(converting, paid({ euros: 1 })), null)
  t.match(whyMisfit(converting, paid({})), /upcast of Paid v1 to v2 threw/)
  t.match(whyMisfit(converting, paid({ cents: 1 }, 3)), /Paid v3, and the aggregate knows versions 1 to 2/)
  t.equal(
    whyMisfit(upcasting(structuredClone), paid({ euros: 1 })),
    'account: Paid v1, upcast to Paid v2, does not fit its schema: the field cents is missing',
  )
})

t.test('a retired type and the events of glyn-node always fit', async t => {
  const aggregate = aggregateWith(z.object({}), { upcast: { Noted: { into: [] } } })
  for (const type of ['Noted', 'glyn.Forgotten'])
    t.equal(whyMisfit(aggregate, { ...paid({}, 2), type }), null)
  t.match(whyMisfit(aggregate, { ...paid({}), type: 'Lent' }), /Lent v1, and the aggregate knows only Paid/)
})
