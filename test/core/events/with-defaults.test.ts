// A default applies when an event is written. test/properties/misfits.slow.ts covers the nesting of defaults.
import { type } from 'arktype'
import t from 'tap'
import { request } from 'undici'
import { z } from 'zod'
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

t.test('a default that zod takes as the output of a transformation names the edit', async t => {
  t.throws(() => written(z.object({ isPaid: z.stringbool().default(false) }), {}), {
    code: 'AGGREGATE_FAILED',
    message: /^account: the defaults of Deposited cannot be stored: .*write \.prefault\(/,
  })
  t.strictSame(written(z.object({ isPaid: z.stringbool().prefault('no') }), {}), { isPaid: 'no' })
})

t.test('a default that JSON cannot hold is named', async t => {
  t.throws(() => written(z.object({ total: z.coerce.bigint().default(0n) }), {}), {
    code: 'AGGREGATE_FAILED',
    message: /^account: the defaults of Deposited cannot be stored: .*bigint/,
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
