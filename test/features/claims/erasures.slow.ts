// An erasure gives an aggregate a stand-in that no command has reserved. That blocks no sign-up, and starts no pass.
import t from 'tap'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { defineAggregate } from '../../../src/index.ts'
import { type Member, settle } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { addOrdinary, deploy, duplicatesIn, refactored, setEmail, withClaims } from './accounts.ts'

const passLinesIn = (world: World): string[] =>
  world.logs.filter(line => /is not reserved|reserved the unique values/.test(line))

/** Returns an id of each partition, so that each leader decides one command. */
const idsOf = (prefix: string): string[] =>
  [1, 2].map(partition =>
    Array.from({ length: 50 }, (_, at) => `${prefix}${at}`).find(
      id => partitionOf({ type: 'account', id }, 2) === partition,
    ),
  )

const signUp = (node: Member, prefix: string) =>
  Promise.all(idsOf(prefix).map(id => setEmail(node, id, `${id}@x`)))

async function forget(node: Member, prefix: string): Promise<void> {
  for (const id of idsOf(prefix)) await node.forget(`person-${id}`, { timeoutMs: 60_000 })
}

async function startTwo(world: World, definition = withClaims): Promise<Member> {
  const a = await deploy(world, 'a', definition)
  await deploy(world, 'b', definition)
  await settle(world)
  await signUp(a, 'ann')
  await world.advance(20_000)
  return a
}

for (const engine of ['raft', 'database'] as const)
  for (const when of ['before', 'during'])
    t.test(`sign-ups continue after an erasure ${when} a rollout, on ${engine}`, t =>
      onVirtualTime(
        t,
        async world => {
          const a = await startTwo(world)
          if (when === 'before') await forget(a, 'ann')
          await world.advance(20_000)
          await deploy(world, 'b', refactored)
          await world.advance(30_000)
          if (when === 'during') await forget(a, 'ann')
          t.same(await signUp(a, 'bob'), ['accepted', 'accepted'])
          await world.advance(20_000)
          t.same(await signUp(a, 'cy'), ['accepted', 'accepted'])
          const [ann, bob] = ['ann', 'bob'].map(prefix => `${idsOf(prefix)[0]}@x`)
          t.same([await setEmail(a, 'dan', ann), await setEmail(a, 'eve', bob)], ['accepted', 'claimed'])
          await deploy(world, 'a', refactored)
          await world.advance(20_000)
          t.same(passLinesIn(world), [])
        },
        { engine },
      ),
    )

t.test('a stand-in that a carry has copied needs no pass either', t =>
  onVirtualTime(t, async world => {
    const carrying = {
      handle: (state, { type, data }) =>
        type === 'Carry' ? { type: 'Carried', data: state } : { type: 'EmailSet', data },
      subject: ({ type }, id) => (type === 'Carried' ? undefined : `person-${id}`),
      carry: { events: ['Carried'], keepFor: '0s' },
    }
    const a = await startTwo(world, defineAggregate({ ...withClaims, ...carrying }))
    await forget(a, 'ann')
    for (const id of idsOf('ann')) await a.execute('account', id, { type: 'Carry', data: {} })
    await deploy(world, 'b', defineAggregate({ ...refactored, ...carrying }))
    await world.advance(30_000)
    t.same(await signUp(a, 'bob'), ['accepted', 'accepted'])
    t.same(passLinesIn(world), [])
  }),
)

t.test('an erased aggregate in the sample does not make a restart replay the others', t =>
  onVirtualTime(t, async world => {
    let replays = 0
    const counting = defineAggregate({
      ...withClaims,
      apply(_state, { data }) {
        if (data.email === 'last') replays += 1
        return { email: data.email }
      },
    })
    const node = await deploy(world, 'a', counting)
    await addOrdinary(node, 0, 70)
    await setEmail(node, 'z', 'last')
    await node.forget('person-a-0')
    await world.advance(20_000)
    replays = 0
    t.equal(await setEmail(await deploy(world, 'a', counting), 'newcomer', '0@x'), 'accepted')
    t.equal(replays, 0)
  }),
)

/** The seat survives the erasure of its guest. */
const seatSpelt = (spell: (seat: string) => string) =>
  defineAggregate({
    ...withClaims,
    personal: { EmailSet: { email: token => token, seat: 'keep' } },
    apply: (_state, { data }) => data,
    claims: ({ email, seat }) => [email, spell(seat)],
    // The hash of a definition in code covers only its own functions.
    handle: spell('A') === 'A' ? withClaims.handle : (_state, { data }) => [{ type: 'EmailSet', data }],
  })
const book = async (node: Member, id: string, seat: string) =>
  (await node.execute('account', id, { type: 'SetEmail', data: { email: `${id}@x`, seat } })).code ??
  'accepted'

for (const [before, definition] of [
  ['spells it differently', seatSpelt(seat => seat)],
  ['has no claims', defineAggregate({ ...seatSpelt(seat => seat), claims: undefined })],
] as const)
  t.test(`a kept value of an erased aggregate stays unique if the old code ${before}`, t =>
    onVirtualTime(t, async world => {
      const lowerCase = seatSpelt(seat => seat.toLowerCase())
      const a = await deploy(world, 'a', definition)
      await deploy(world, 'b', definition)
      await settle(world)
      const ids = idsOf('ann')
      for (const id of ids) await book(a, id, `Seat-${id}`)
      await forget(a, 'ann')
      await deploy(world, 'b', lowerCase)
      await world.advance(30_000)
      t.match(passLinesIn(world), [/is not reserved/])
      const node = await deploy(world, 'a', lowerCase)
      for (const id of ids) t.equal(await book(node, `new-${id}`, `seat-${id}`), 'claimed')
    }),
  )

t.test('status names erased aggregates that share a kept value', t =>
  onVirtualTime(t, async world => {
    const old = await deploy(
      world,
      'a',
      seatSpelt(seat => seat),
    )
    const [first, second] = idsOf('ann')
    await book(old, first, 'A1')
    await book(old, second, 'a1')
    await forget(old, 'ann')
    const node = await deploy(
      world,
      'a',
      seatSpelt(seat => seat.toLowerCase()),
    )
    await world.until(async () => (await duplicatesIn(node)) !== '', 'status names them')
    t.match(await duplicatesIn(node), /a unique value has two holders/)
  }),
)
