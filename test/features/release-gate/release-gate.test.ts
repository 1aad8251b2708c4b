// A node refuses a release that would misread the stored events, and no other release.
import t from 'tap'
import { z } from 'zod'
import { declarationOf } from '../../../src/features/release-gate/hash-declaration.ts'
import { checkNodeValues } from '../../../src/options/check-node-options.ts'
import { counter } from '../../support/counter.ts'

import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { account, deploy, deposit, inAmount, inCents, withoutUpcaster } from './accounts.ts'

const refused = { code: 'AGGREGATE_QUARANTINED', message: /^the file of account is refused/ }
const accepted = { type: 'accepted' }

async function startWith(world, definition, data) {
  const node = await world.start('a', { aggregates: [definition] })
  await deposit(node, 'ann', data)
  return node
}

async function startThree(world) {
  const a = await world.start('a', { aggregates: [inAmount] })
  const b = await world.start('b', { aggregates: [inAmount] })
  await world.start('c', { aggregates: [inAmount] })
  await world.untilVoters(a, 3)
  return b
}

/** Returns the definition, and the data that its schema of `Deposited` has validated. */
function watched(shape, more = {}) {
  const seen = []
  const Deposited = z.object(shape).and(z.custom(data => seen.push(data)))
  return { seen, definition: account({}, { events: { Deposited, Noted: z.object({}), ...more } }) }
}

t.test('on a single node, only the commands of the refused type fail, until an upcaster is deployed', t =>
  onVirtualTime(t, async world => {
    await startWith(world, inAmount, { amount: 100 })
    let node = await deploy(world, 'a', withoutUpcaster, { aggregates: [withoutUpcaster, counter] })
    await t.rejects(deposit(node, 'bob', { cents: 1 }), refused)
    t.match(await node.execute('counter', 'c', { type: 'Add', data: { by: 1 } }), accepted)
    t.match((await node.status()).problems, [
      /Event account\/ann\/1: Deposited v1 does not fit its schema: the field cents is missing\. .*upcast: { Deposited: .* --accept-misfits account\/Deposited\/v1\/cents/,
    ])
    node = await deploy(world, 'a', inCents, { aggregates: [inCents, counter] })
    t.match(await deposit(node, 'ann', { cents: 1 }), accepted)
    t.same((await node.loadAggregate('account', 'ann')).state, [{ cents: 100 }, { cents: 1 }])
    t.same((await node.status()).problems, [])
  }),
)

t.test('a rollout stops at its first node, and the other members take its commands', t =>
  onVirtualTime(t, async world => {
    const b = await startThree(world)
    await deposit(b, 'ann', { amount: 100 })
    const a = await deploy(world, 'a', withoutUpcaster)
    for (let id = 0; id < 8; id += 1) {
      t.match(await deposit(a, `new-${id}`, { amount: 1 }), accepted)
      await world.advance(2000)
      t.match(a.readiness(), { isReady: false, reason: /1 of its files has not loaded/ })
    }
    const back = await deploy(world, 'a', inAmount)
    await world.until(() => back.readiness().isReady, 'the rollback is ready')
  }),
)

t.test('a misfit that an old member writes during the rollout is found', t =>
  onVirtualTime(t, async world => {
    const b = await startThree(world)
    const a = await deploy(world, 'a', withoutUpcaster)
    await world.until(() => a.readiness().isReady, 'nothing stored refuses it')
    await world.advance(5000)
    // The partitions that the new member leads refuse the old shape.
    await Promise.allSettled([...'abcdefgh'].map(id => deposit(b, id, { amount: 1 })))
    await world.advance(3000)
    t.match((await a.status()).problems.join(), /the file of account is refused/)
    const second = await deploy(world, 'b', withoutUpcaster)
    await world.advance(3000)
    t.match((await second.status()).problems.join(), /the file of account is refused/)
  }),
)

t.test('a start reads only the event types whose declaration has changed', t =>
  onVirtualTime(t, async world => {
    const shape = { amount: z.int() }
    await startWith(world, watched(shape).definition, { amount: 100 })
    for (const [what, next, expected] of [
      ['the same schemas', watched(shape), []],
      ['another event type', watched(shape, { Closed: z.object({}) }), []],
      ['a new optional field', watched({ ...shape, note: z.string().optional() }), [{ amount: 100 }]],
    ]) {
      const node = await deploy(world, 'a', next.definition)
      await world.advance(3000)
      t.same([next.seen, (await node.status()).problems], [expected, []], what)
    }
  }),
)

t.test('a default that differs at each start is no change of a schema', t =>
  onVirtualTime(t, async world => {
    let calls = 0
    const shape = { default: z.int(), id: z.int().default(() => ++calls) }
    await startWith(world, watched(shape).definition, { default: 1, id: 0 })
    const { seen, definition } = watched(shape)
    await deploy(world, 'a', definition)
    await world.advance(3000)
    t.same(seen, [])
    const retyped = watched({ ...shape, default: z.string() }).definition
    await t.rejects(deposit(await deploy(world, 'a', retyped), 'bob', { default: '' }), refused)
  }),
)

t.test('a new field with a default is refused, until either edit that the refusal prints is made', t =>
  onVirtualTime(t, async world => {
    await startWith(world, inAmount, { amount: 100 })
    const withDefault = { amount: z.int(), fee: z.int().default(0) }
    let node = await deploy(world, 'a', account(withDefault))
    await t.rejects(deposit(node, 'ann', { amount: 1, fee: 0 }), {
      ...refused,
      message:
        /the field fee is missing, and its default .* upcast: { Deposited: .* write \.optional\(\) in place/,
    })
    node = await deploy(world, 'a', account({ amount: z.int(), fee: z.int().optional() }))
    t.strictSame((await node.loadAggregate('account', 'ann')).state, [{ amount: 100 }])
    node = await deploy(
      world,
      'a',
      account(withDefault, { upcast: { Deposited: [data => ({ fee: 2, ...data })] } }),
    )
    t.strictSame((await node.loadAggregate('account', 'ann')).state, [{ amount: 100, fee: 2 }])
    t.same((await node.status()).problems, [])
  }),
)

for (const [change, before, after] of [
  ['an optional field gets a default', z.int().optional(), z.int().default(0)],
  ['a custom type changes', z.custom(value => value === undefined), z.custom(Number.isInteger)],
])
  t.test(`the events are read again if ${change}, which JSON Schema does not show`, t =>
    onVirtualTime(t, async world => {
      const upcast = { Deposited: [data => data] }
      await startWith(world, inAmount, { amount: 100 })
      let node = await deploy(world, 'a', account({ amount: z.int(), fee: before }, { upcast }))
      t.match(await node.execute('account', 'bob', { type: 'Note', data: {} }), accepted)
      node = await deploy(world, 'a', account({ amount: z.int(), fee: after }, { upcast }))
      await t.rejects(deposit(node, 'bob', { amount: 1, fee: 1 }), refused)
    }),
  )

t.test('what 0.13.0 has recorded does not spare the scan, because its rules were weaker', async t => {
  const { events } = declarationOf({ definition: inAmount }, () => 'once')
  t.not(events.Deposited, '5d1a447e43fba843')
})

t.test('an upcaster must also convert the stand-ins of events that are not erased yet', t =>
  onVirtualTime(t, async world => {
    const subject = (_event, id) => id
    const named = account(
      { name: z.string() },
      { subject, personal: { Deposited: { name: () => 'erased' } } },
    )
    await startWith(world, named, { name: 'Ann Archer' })
    const splitting = split =>
      account(
        { first: z.string(), last: z.string() },
        {
          subject,
          personal: { Deposited: { first: () => '', last: () => '' } },
          upcast: { Deposited: [split] },
        },
      )
    const split = ({ name }) => ({ first: name.split(' ')[0], last: name.split(' ')[1] })
    let node = await deploy(world, 'a', splitting(split))
    await t.rejects(deposit(node, 'bob', { first: 'Bob', last: 'Baker' }), {
      ...refused,
      message:
        /account\/ann\/1: once its subject is erased, .* the field last is missing\. .* convert the stand-ins/,
    })
    node = await deploy(
      world,
      'a',
      splitting(data => ({ ...split(data), last: split(data).last ?? '' })),
    )
    await node.forget('ann')
    t.strictSame((await node.loadAggregate('account', 'ann')).state, [{ first: 'erased', last: '' }])
  }),
)

t.test('a lazy schema that throws refuses its file, and the node starts', t =>
  onVirtualTime(t, async world => {
    await startWith(world, inAmount, { amount: 100 })
    const amount = z.lazy(() => {
      throw new Error('no such schema')
    })
    const node = await deploy(world, 'a', account({ amount }))
    await t.rejects(deposit(node, 'bob', { amount: 1 }), {
      ...refused,
      message: /is refused.*no such schema/,
    })
  }),
)

t.test('only real events refuse a release, and a tightened limit or a dropped field does not', t =>
  onVirtualTime(t, async world => {
    await startWith(world, account({ amount: z.int(), note: z.string() }), { amount: 100, note: '' })
    const events = {
      Deposited: z.strictObject({ amount: z.int().max(10) }),
      Noted: z.object({ text: z.string() }),
    }
    const node = await deploy(world, 'a', account({}, { events }))
    t.match(await deposit(node, 'ann', { amount: 1 }), accepted)
  }),
)

t.test('a dropped event type and a throwing upcaster are refused, and a retired type is not', t =>
  onVirtualTime(t, async world => {
    await startWith(world, inAmount, { amount: 100 })
    const events = { Noted: z.object({}) }
    const note = node => node.execute('account', 'bob', { type: 'Note', data: {} })
    await t.rejects(note(await deploy(world, 'a', account({}, { events }))), {
      message: /refused.*knows only Noted/,
    })
    const throwing = account({}, { upcast: { Deposited: [({ currency }) => currency.length] } })
    await t.rejects(note(await deploy(world, 'a', throwing)), { message: /refused.*v1 to v2 threw/ })
    const retiring = account({}, { events, upcast: { Deposited: { into: [] } } })
    t.match(await note(await deploy(world, 'a', retiring)), accepted)
  }),
)

t.test('a renamed optional field needs an upcaster, or two deployments', t =>
  onVirtualTime(t, async world => {
    const lines = (...names) => ({
      lines: z.array(z.object(Object.fromEntries(names.map(name => [name, z.string().optional()])))),
    })
    await startWith(world, account(lines('note')), { lines: [{ note: 'rent' }] })
    const tryOut = async definition =>
      await deposit(await deploy(world, 'a', definition), 'bob', { lines: [] })
    await t.rejects(tryOut(account(lines('memo'))), {
      message: /has the field lines\.\*\.note, .* lacks lines\.\*\.memo, .*upcast.*two deployments/,
    })
    t.match(await tryOut(account(lines())), accepted)
    t.match(await tryOut(account(lines('memo'))), accepted)
    t.match(await tryOut(account(lines('note'))), accepted)
    const rename = data => ({ lines: data.lines.map(({ note }) => ({ text: note })) })
    t.match(await tryOut(account(lines('text'), { upcast: { Deposited: [rename] } })), accepted)
  }),
)

t.test('a rollback to an accepted release is not refused, and quarantines only the newer aggregates', t =>
  onVirtualTime(t, async world => {
    await startWith(world, inAmount, { amount: 100 })
    await deposit(await deploy(world, 'a', inCents), 'bob', { cents: 1 })
    const node = await deploy(world, 'a', inAmount)
    t.match(await deposit(node, 'ann', { amount: 1 }), accepted)
    await t.rejects(deposit(node, 'bob', { amount: 1 }), { message: /^account "bob" is quarantined/ })
  }),
)

t.test('accepted misfits never block again, but other ones do', t =>
  onVirtualTime(t, async world => {
    await startWith(world, inAmount, { amount: 100 })
    let node = await deploy(world, 'a', withoutUpcaster, { acceptMisfits: ['account/Deposited/v1/cents'] })
    t.match(await deposit(node, 'bob', { cents: 1 }), accepted)
    await t.rejects(deposit(node, 'ann', { cents: 1 }), { message: /^account "ann" is quarantined/ })
    node = await deploy(world, 'a', account({ cents: z.int().min(1) }))
    t.match(await deposit(node, 'bob', { cents: 1 }), accepted)
    node = await deploy(world, 'a', account({ cents: z.int(), currency: z.string() }))
    await t.rejects(deposit(node, 'eve', { cents: 1, currency: 'eur' }), refused)
  }),
)

t.test('an aggregate of a refused type can still be forgotten', t =>
  onVirtualTime(t, async world => {
    const subject = (_event, id) => id
    const personal = { Deposited: { amount: 'keep', cents: 'keep' } }
    await startWith(world, account({ amount: z.int() }, { subject, personal }), { amount: 100 })
    const renamed = account({ cents: z.int() }, { subject, personal })
    let node = await deploy(world, 'a', renamed)
    await t.rejects(deposit(node, 'bob', { cents: 1 }), refused)
    await node.forget('ann')
    t.match(await node.loadEvents('account', 'ann'), [{ isErased: true }])
    node = await deploy(world, 'a', renamed)
    await t.rejects(deposit(node, 'bob', { cents: 1 }), refused, 'its kept fields still do not fit')
    node = await deploy(world, 'a', account({ amount: z.int() }, { subject, personal }))
    await world.until(
      async () => (await node.loadEvents('account', 'ann')).length === 2,
      'ann has her notice',
    )
  }),
)

t.test('a whole type cannot be accepted', async t => {
  t.throws(() => checkNodeValues({ acceptMisfits: ['account'] }), {
    message: /such as account\/Deposited\/v1\/cents/,
  })
})

t.test('a command cannot reach a refused type through its group', t =>
  onVirtualTime(t, async world => {
    const teller = {
      type: 'teller',
      grouped: 'bank',
      emptyState: {},
      handle(_state, { data }, { group }) {
        if (data.id !== undefined) group.try('account', data.id, { type: 'Deposit', data: { cents: 1 } })
        return { type: 'Served', data: {} }
      },
      apply: state => state,
    }
    const [before, after] = [{ amount: z.int().optional() }, { cents: z.int().optional() }].map(shape =>
      account(shape, { grouped: 'bank' }),
    )
    await startWith(world, before, { amount: 100 })
    const node = await deploy(world, 'a', after, { aggregates: [after, teller] })
    const serve = (id?: string) => node.execute('teller', 't', { type: 'Serve', data: { id } })
    await t.rejects(serve('ann'), refused)
    t.match(await serve(), accepted)
  }),
)
