// A default applies when an event is written. test/properties/misfits.slow.ts covers the nesting of defaults.
import { type } from 'arktype'
import t from 'tap'
import { request } from 'undici'
import * as v from 'valibot'
import { z } from 'zod'
import * as mini from 'zod/mini'
import { z as z3 } from 'zod/v3'
import { decide } from '../../../src/core/aggregate/decide.ts'
import { withDefaults } from '../../../src/core/events/stored-type/with-defaults.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { given } from '../../../src/testing/given.ts'
import { eventsOf } from '../../../src/testing/given-events.ts'
import { account, deploy, deposit } from '../../features/release-gate/accounts.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const written = (Deposited, data) =>
  withDefaults(account({}, { events: { Deposited } }), { type: 'Deposited', version: 1, data })

t.test('nothing else of the output of a schema is used', async t => {
  const schema = z.object({ note: z.string().trim(), day: z.coerce.date().default(() => new Date(0)) })
  t.strictSame(written(schema, { note: ' a ', spare: 1 }), {
    note: ' a ',
    spare: 1,
    day: '1970-01-01T00:00:00.000Z',
  })
})

t.test('the fields of a partial schema stay missing, so that a patch overwrites nothing', async t => {
  const patch = z.object({ plan: z.string().default('free') }).partial()
  t.strictSame(written(z.object({ patch, fee: z.int().default(0) }), { patch: {} }), { patch: {}, fee: 0 })
})

t.test('the library chooses the option of a union', async t => {
  const option = (start, fee) => z.object({ iban: z.string().startsWith(start), fee: z.int().default(fee) })
  t.strictSame(written(z.union([option('DE', 1), option('CH', 2)]), { iban: 'CH1' }), { iban: 'CH1', fee: 2 })
})

t.test('a tuple gets its defaults, and no gap', async t => {
  t.strictSame(written(type(['string', 'number = 1', 'boolean?']), ['a']), ['a', 1])
})

const seconds = z.codec(z.int(), z.date(), {
  decode: count => new Date(count * 1000),
  encode: date => Math.floor(date.getTime() / 1000),
})
const cents = z.codec(z.number(), z.int(), { decode: euros => euros * 100, encode: count => count / 100 })
const toNumber = z.string().transform(Number)
const inZod = a => z.object({ a })

class Sealed {
  readonly #text: string
  constructor(text: string) {
    this.#text = text
  }
  get text() {
    return this.#text
  }
}

/** Each row has a claim, and pairs of a schema and the value that is stored for its omitted field `a`. */
const rows = {
  'the default of a codec is stored encoded': [
    [inZod(z.stringbool().default(false)), 'false'],
    [
      inZod(
        z
          .stringbool({ truthy: ['ja'], falsy: ['nein'] })
          .nullable()
          .default(true),
      ),
      'ja',
    ],
    [inZod(z.stringbool().prefault('no')), 'no'],
    [mini.object({ a: mini._default(mini.stringbool(), true) }), 'true'],
    [inZod(seconds.default(new Date(2500))), 2],
    [inZod(seconds.or(z.literal('never')).default(new Date(2500))), 2],
    [inZod(cents.default(500)), 5],
    [inZod(z.object({ b: toNumber, c: z.array(cents) }).default({ b: 1, c: [200] })), { b: '1', c: [2] }],
  ],
  'the default of a transformation is stored as an input that yields it': [
    [inZod(toNumber.default(0)), '0'],
    [inZod(toNumber.pipe(z.int()).default(7)), '7'],
    [
      inZod(
        z
          .string()
          .transform(text => text.length)
          .default(0),
      ),
      '',
    ],
    [
      inZod(
        z
          .string()
          .transform(text => text || null)
          .default(null),
      ),
      '',
    ],
    [
      inZod(
        z
          .string()
          .transform(text => JSON.parse(text))
          .default({ b: [1] }),
      ),
      '{"b":[1]}',
    ],
    [
      inZod(
        z
          .string()
          .transform(text => text.split(','))
          .default(['b', 'c']),
      ),
      'b,c',
    ],
    [inZod(z.string().transform(Temporal.Duration.from).default(new Temporal.Duration(1))), 'P1Y'],
    [
      inZod(
        z
          .int()
          .transform(ms => new Date(ms))
          .default(new Date(5)),
      ),
      5,
    ],
    [
      inZod(
        z
          .array(z.int())
          .transform(list => new Set(list))
          .default(new Set([1])),
      ),
      [1],
    ],
    [
      inZod(
        z
          .enum(['on', 'off'])
          .transform(text => text === 'on')
          .default(false),
      ),
      'off',
    ],
  ],
  'a default that breaks a limit is stored as it is': [
    [
      inZod(
        z
          .string()
          .min(1)
          .transform(text => text.trim())
          .default(''),
      ),
      '',
    ],
    [inZod(z.string().pipe(z.email()).default('')), ''],
    [inZod(z.email().or(z.url()).default('')), ''],
    [inZod(z.string().toLowerCase().default('EUR')), 'EUR'],
  ],
  'a bigint is stored as a string': [
    [inZod(z.coerce.bigint().default(0n)), '0'],
    [inZod(z.array(z.coerce.bigint()).prefault([2n ** 64n])), ['18446744073709551616']],
    [z3.object({ a: z3.coerce.bigint().default(0n) }), '0'],
    [v.object({ a: v.optional(v.pipe(v.unknown(), v.toBigint()), 0n) }), '0'],
    [type({ a: type('string | bigint').pipe(BigInt).default(0n) }), '0'],
  ],
  'the default of a coerced number or boolean is stored as one': [
    [
      inZod(
        z.coerce
          .number()
          .transform(euros => euros * 100)
          .prefault('5'),
      ),
      5,
    ],
    [
      z3.object({ a: z3.preprocess(text => text === true || text === 'yes', z3.boolean()).default('no') }),
      false,
    ],
    [v.object({ a: v.nullish(v.pipe(v.unknown(), v.toNumber()), '5') }), 5],
    [type({ a: type.unknown.pipe(Number).default('5') }), 5],
  ],
  'a default that no stored input yields leaves the field missing': [
    [
      inZod(
        z
          .number()
          .transform(euros => euros * 100)
          .default(500),
      ),
      undefined,
    ],
    [
      inZod(
        z
          .number()
          .max(100)
          .transform(euros => euros * 100)
          .or(z.string())
          .default(500),
      ),
      undefined,
    ],
    [
      inZod(
        z
          .string()
          .transform(text => text.split(','))
          .default([]),
      ),
      undefined,
    ],
    [
      inZod(
        z
          .string()
          .transform(text => new Sealed(text))
          .default(new Sealed('a')),
      ),
      undefined,
    ],
    [inZod(z.number().default(Number.POSITIVE_INFINITY)), undefined],
    [inZod(z.any().default(new Map())), undefined],
    [inZod(z.date().default(() => new Date())), undefined],
    [v.object({ a: v.optional(v.bigint(), 0n) }), undefined],
    [type({ a: type('Date').default(() => new Date()) }), undefined],
  ],
  'a default of undefined leaves the field missing': [
    [inZod(z.string().optional().default(undefined)), undefined],
    [inZod(z.stringbool().default(() => undefined)), undefined],
    [z3.object({ a: z3.string().optional().default(undefined) }), undefined],
    [v.object({ a: v.optional(v.string(), () => undefined) }), undefined],
    [type({ a: type('string | undefined').default(undefined) }), undefined],
  ],
}
const deposited = (Deposited, data) =>
  decide(account({}, { events: { Deposited }, handle: () => ({ type: 'Deposited', data }) }), [], {
    type: 'Deposit',
    data: {},
  })

for (const [claim, pairs] of Object.entries(rows))
  t.test(claim, async t => {
    for (const [at, [schema, a]] of pairs.entries())
      t.equal(deposited(schema, {}).events[0].data, JSON.stringify({ a }), `schema ${at + 1}`)
  })

t.test('a default that was undefined at first is stored once it has a value', async t => {
  let region: string | undefined
  const schema = v.object({ region: v.optional(v.string(), () => region) })
  t.strictSame(written(schema, {}), {})
  region = 'eu'
  t.strictSame(written(schema, {}), { region: 'eu' })
})

t.test('a default of another type is named', async t => {
  t.throws(() => written(inZod(z.int().default('0')), {}), {
    code: 'AGGREGATE_FAILED',
    message:
      /^account: the defaults of Deposited cannot be stored: a default has another type than its field/,
  })
})

t.test('an error in the toJSON of a default is reported, and does not leave the field missing', async t => {
  const price = {
    toJSON() {
      throw new Error('no currency')
    },
  }
  t.throws(() => written(inZod(z.any().default(() => price)), {}), {
    code: 'AGGREGATE_FAILED',
    message: /^account: the defaults of Deposited cannot be stored: .*no currency/,
  })
})

const withFee = account({ amount: z.number(), fee: z.int().default(3) })

t.test('the default is stored with a new event, so that a later default does not change history', t =>
  onVirtualTime(t, async world => {
    await deposit(await world.start('a', { aggregates: [withFee] }), 'ann', { amount: 1 })
    // This default breaks the limit of its field, which zod allows.
    const node = await deploy(world, 'a', account({ amount: z.number(), fee: z.int().min(1).default(0) }))
    await deposit(node, 'ann', { amount: 2 })
    t.strictSame((await node.loadAggregate('account', 'ann')).state, [
      { amount: 1, fee: 3 },
      { amount: 2, fee: 0 },
    ])
  }),
)

t.test('a command and its event can share a schema', async t => {
  const shape = { note: z.string().trim(), fee: z.coerce.number().default(3), day: z.coerce.date() }
  const aggregate = account(shape, { commands: { Deposit: z.object(shape) } })
  t.match(decide(aggregate, [], { type: 'Deposit', data: { note: ' a ', day: 0 } }), {
    events: [{ data: '{"note":"a","fee":3,"day":"1970-01-01T00:00:00.000Z"}' }],
  })
})

t.test('a new event that only a coercion would make fit is not stored', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [account({ amount: z.coerce.number() })] })
    await t.rejects(deposit(node, 'ann', { amount: '5' }), { message: /the field amount has another type/ })
    t.same(await node.loadEvents('account', 'ann'), [])
  }),
)

t.test('the events of a test get their defaults', async t => {
  const [{ data }] = eventsOf(withFee, 'ann', [{ type: 'Deposited', data: { amount: 1 } }])
  t.strictSame(data, { amount: 1, fee: 3 })
  given(withFee, [{ type: 'Deposited', data: { amount: 1 } }])
    .when({ type: 'Deposit', data: { amount: 2 } })
    .then({ type: 'Deposited', data: { amount: 2 } })
    .thenState([
      { amount: 1, fee: 3 },
      { amount: 2, fee: 3 },
    ])
})

t.test(
  'an appended event gets its defaults and keeps its digits, but an imported history is not rewritten',
  async t => {
    const node = await startMemoryNode(t, { aggregates: [withFee] })
    const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log: silentLog })
    t.teardown(() => server.close())
    async function append(id: string, event: string) {
      const body = `{"type":"account","id":"${id}","expectedSequence":0,"commandId":"c","time":"2026-01-01","events":[{"type":"Deposited",${event}}]}\n`
      const headers = { 'content-type': 'application/x-ndjson' }
      return await (await request(`${server.url}/v1/append`, { method: 'POST', headers, body })).body.json()
    }
    await append('ann', '"data":{"amount":12345678901234567891}')
    const [{ data }] = await node.loadEvents('account', 'ann')
    t.equal(JSON.stringify(data), '{"amount":12345678901234567891,"fee":3}')
    t.match(await append('bob', '"dataText":"{\\"amount\\":1}"'), {
      error: { message: /the field fee is missing, and its default applies only when an event is written/ },
    })
  },
)
