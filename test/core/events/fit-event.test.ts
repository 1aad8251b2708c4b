import { scope, type } from 'arktype'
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
    t.equal(
      why(schema, { ...good, cents: 101, currency: 'EUR' }),
      'the field currency has a value that its schema does not list',
    )
    t.equal(why(schema, { ...good, currency: 1 }), 'the field currency has another type')
    t.equal(why(schema, { ...good, payer: 7 }), 'the field payer has another type')
    t.equal(why(schema, 'paid'), 'the data has another type')
    t.ok(why(schema, []), 'a list is no object')
  })

const lacksDefault = 'the field a is missing, and its default applies only when an event is written'
const [isMissing, hasOtherType] = ['the field a is missing', 'the field a has another type']
const isInteger = value => Number.isInteger(value)
const inZod = a => z.object({ a })
const inZod3 = a => z3.object({ a })
const inValibot = a => v.object({ a })
const inArk = a => type({ a })
const toNumber = v.transform(Number)

/** Each row has a claim, a value of the field `a`, the verdict, and the schemas. */
const rows = [
  [
    'a default does not stand in for a stored field',
    undefined,
    lacksDefault,
    [
      inZod(z.int().default(0)),
      inZod(z.int().prefault(0).nullable()),
      inZod(z.int().optional().default(0)),
      inZod(z.stringbool().default(false)),
      inZod(z.coerce.bigint().default(0n)),
      inValibot(v.optional(v.number(), () => 0)),
      z.preprocess(data => data, inZod(z.int().default(0))),
      inZod3(z3.number().default(0)),
      inValibot(v.optional(v.number(), 0)),
      inValibot(v.nullish(v.number(), null)),
      inArk('number = 0'),
      inArk('number = 0').pipe(data => data),
    ],
  ],
  [
    'a missing field that only a function describes, or that the schema would repair, is a misfit',
    undefined,
    isMissing,
    [
      inZod(z.custom(isInteger)),
      inZod(z.custom()),
      inZod(z.string().catch('')),
      inZod(z.coerce.string()),
      inZod(z.coerce.boolean()),
      inZod(z.preprocess(value => value ?? '', z.string())),
      inZod(z.string().optional()).required(),
      inZod(z.transform(text => text.trim())),
      inZod3(z3.custom(isInteger)),
      inZod3(z3.custom(isInteger, { fatal: false })),
      inValibot(v.pipe(v.unknown(), v.toString())),
      inValibot(v.custom(isInteger)),
      inValibot(v.fallback(v.string(), '')),
      inValibot(v.pipe(v.unknown(), v.guard(isInteger))),
      inArk(type.unknown.narrow(isInteger)),
    ],
  ],
  [
    'a missing field fits if its type includes undefined',
    undefined,
    null,
    [
      inZod(z.unknown()),
      inZod(z.any()),
      inZod(z.union([z.string(), z.undefined()])),
      inZod(z.custom(value => value === undefined || isInteger(value))),
      inZod(z.int().default(0)).partial(),
      z.object({ constructor: z.string().optional() }),
      inValibot(v.unknown()),
      inArk('unknown'),
      inArk('string | undefined'),
      inZod(z.transform(value => [value])),
      inZod(z.any().transform(value => [value])),
      inZod3(z3.any().transform(value => [value])),
      inZod3(z3.any().refine(value => value !== null)),
      inZod3(z3.unknown().refine(isInteger)),
      inValibot(
        v.pipe(
          v.unknown(),
          v.transform(value => [value]),
        ),
      ),
      inValibot(v.pipe(v.unknown(), v.brand('Note'))),
      inArk(type.unknown.pipe(value => [value])),
    ],
  ],
  [
    'a string is no number and no boolean, although the schema would coerce it',
    '5',
    hasOtherType,
    [
      inZod(z.coerce.number()),
      inZod(z.coerce.boolean()),
      inZod(z.number().catch(0)),
      inZod(z.custom(value => value.toFixed() !== '')),
      inZod(z.preprocess(value => Number(value), z.number().optional())),
      inZod3(z3.coerce.number()),
      inZod3(z3.preprocess(Number, z3.number())),
      inValibot(v.pipe(v.unknown(), toNumber)),
      inValibot(v.pipe(v.unknown(), v.toNumber())),
      inValibot(v.pipe(v.unknown(), toNumber, v.number())),
      inArk(type.unknown.pipe(Number)),
    ],
  ],
  [
    'every other transformation fits',
    '2027',
    null,
    [
      inZod(z.coerce.date().max(new Date(0))),
      inZod(z.coerce.bigint()),
      inZod(z.string().transform(Number).pipe(z.int())),
      inZod(z.preprocess(value => [value], z.array(z.string()))),
      inZod3(z3.coerce.date()),
      inValibot(v.pipe(v.string(), toNumber, v.number())),
      inArk('string.numeric.parse'),
      inArk('string.date.parse'),
    ],
  ],
  [
    'a converted value that only breaks a limit fits',
    '2027',
    null,
    [
      inZod(z.preprocess(value => new Date(value), z.date().max(new Date(0)))),
      inZod(z.preprocess(value => [value], z.array(z.string().max(3)).min(2))),
      inZod(z.preprocess(value => [value / 2], z.array(z.int().multipleOf(5)))),
      inZod(
        z.preprocess(
          value => [value],
          z.array(z.string()).refine(() => false),
        ),
      ),
      inZod(z.preprocess(value => BigInt(value), z.bigint().max(5n))),
      inZod(z.preprocess(value => ({ value }), z.strictObject({}))),
      inZod3(z3.preprocess(value => [value / 2], z3.array(z3.number().int()))),
      inZod3(z3.preprocess(value => [value], z3.array(z3.string().email()))),
      inValibot(v.pipe(v.unknown(), v.toDate(), v.date(), v.maxValue(new Date(0)))),
    ],
  ],
  [
    'a list whose spellings are converted fits',
    ['A'],
    null,
    [inZod(z.preprocess(list => list.map(one => one.toLowerCase()), z.array(z.enum(['a', 'b']))))],
  ],
  [
    'a null that is converted to no value fits',
    null,
    null,
    [inZod(z.preprocess(value => value ?? undefined, z.number().optional()))],
  ],
  [
    'a converted value of another type is a misfit',
    '2027',
    hasOtherType,
    [inZod(z.preprocess(value => [value], z.array(z.int()).min(2)))],
  ],
  [
    'a value that cannot be converted is a misfit',
    'soon',
    hasOtherType,
    [inZod(z.coerce.date()), inZod(z.coerce.bigint()), inZod3(z3.coerce.date())],
  ],
  [
    'a removed value is named as that, also behind a catch',
    'c',
    'the field a has a value that its schema does not list',
    [
      inZod(z.enum(['a', 'b']).catch('a')),
      inZod(z.preprocess(text => text.trim(), z.enum(['a', 'b']).catch('a'))),
      inZod3(z3.preprocess(text => text.trim(), z3.enum(['a', 'b']).catch('a'))),
      inValibot(v.fallback(v.pipe(v.unknown(), v.toString(), v.picklist(['a', 'b'])), 'a')),
      inZod3(z3.nativeEnum({ c: 0, 0: 'c', d: 'd' })),
      inValibot(v.fallback(v.picklist(['a', 'b']), 'a')),
      inArk("'a' | 'b'"),
      z.discriminatedUnion('a', [z.object({ b: z.int(), a: z.literal('a') }), inZod(z.literal('b'))]),
    ],
  ],
  [
    'a short tuple is a misfit',
    [2, 3],
    'the field a.2 is missing',
    [
      inZod(z.tuple([z.int(), z.int(), z.int()])),
      inZod3(z3.tuple([z3.number(), z3.number(), z3.number()])),
      inValibot(v.tuple([v.number(), v.number(), v.number()])),
      inArk(['number', 'number', 'number']),
      inArk(['number', 'number', '...', 'string[]', 'number']),
    ],
  ],
  [
    'a spare field fits in a union of strict objects',
    { iban: 'x', bic: 'y' },
    null,
    [
      inValibot(v.union([v.strictObject({ iban: v.string() }), v.strictObject({ card: v.string() })])),
      inZod(z.xor([z.strictObject({ iban: z.string() }), z.strictObject({ bic: z.string() })])),
      inZod(z.looseRecord(z.string().startsWith('n'), z.int())),
      inArk({ '[/^n/]': 'number' }),
    ],
  ],
  [
    'a broken limit does not hide a field of another type',
    { b: 'x' },
    'the field a.b has another type',
    [
      inZod(z.record(z.string().min(3), z.int())),
      inZod(z.object({}).catchall(z.int())),
      inValibot(v.objectWithRest({}, v.number())),
      inArk({ '[string]': 'number' }),
    ],
  ],
  [
    'a record with listed keys needs all of them',
    { b: 1 },
    'the field a.c is missing',
    [inZod(z.record(z.enum(['b', 'c']), z.int())), inArk("Record<'b' | 'c', number>")],
  ],
  [
    'a union names no field if the option is unclear',
    {},
    'the field a fits no option of its union',
    [inZod(z.union([z.object({ b: z.int() }), z.object({ c: z.int() })]))],
  ],
  ['any JSON fits its recursive type', [{ b: [null, {}] }], null, [inZod(z.json()), inArk('object.json')]],
]
for (const [claim, a, verdict, schemas] of rows)
  t.test(claim, async t => {
    for (const [at, schema] of schemas.entries())
      t.equal(why(schema, { a }), verdict, `schema ${at + 1}, of ${schema['~standard'].vendor}`)
  })

t.test('a template literal has the texts and the types of its parts, but not their limits', async t => {
  const amount = z.templateLiteral([z.int().max(5), z.enum(['eur', 'usd']).optional()])
  const schema = inZod(z.templateLiteral([z.email(), '.', z.string().min(3), ':', amount]))
  for (const a of ['ann@example.org.abc:1eur', 'ann.a:1', '.\n:-7.5usd']) t.equal(why(schema, { a }), null, a)
  for (const a of ['ann-a:1eur', 'ann.a:eur', 'ann.a:1chf', 1])
    t.equal(why(schema, { a }), hasOtherType, `${a}`)
})

t.test('a recursive schema is followed as deep as the data', async t => {
  const inZod = () =>
    z.object({
      fee: z.int().default(0),
      get next() {
        return inZod().optional()
      },
    })
  const inValibot = v.object({ fee: v.optional(v.number(), 0), next: v.optional(v.lazy(() => inValibot)) })
  const inArk = scope({ link: { fee: 'number = 0', 'next?': 'link' } }).export().link
  for (const schema of [inZod(), inValibot, inArk]) {
    t.equal(why(schema, { fee: 1, next: { fee: 1, next: { fee: 1 } } }), null)
    t.match(why(schema, { fee: 1, next: { fee: 1, next: {} } }), /^the field next.next.fee is missing, and/)
  }
})

t.test('a wrapper that hides a schema is judged by its issues', async t => {
  for (const schema of [
    v.strictObject({ a: v.pipe(v.number(), v.integer()) }),
    z.strictObject({ a: z.int() }),
  ]) {
    const wrapper = { '~standard': schema['~standard'] }
    t.equal(why(wrapper, { a: 0.5, spare: 1 }), null)
    t.equal(why(wrapper, { a: '1' }), hasOtherType)
    t.equal(why(wrapper, {}), isMissing)
  }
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
