// A background pass finds holders however they came about, survives a change of its leader, and says why it has not ended.
import t from 'tap'
import { inList } from '../../../src/api/commands/append-list.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { recover } from '../../../src/features/recovery/recover.ts'
import { planRecovery } from '../../../src/features/recovery/recovery-plan.ts'
import { defineAggregate } from '../../../src/index.ts'
import { hangDeadlineMs } from '../../support/hang-deadline.ts'
import { healAll, leaderOf, type Member, settle, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { addOrdinary, duplicatesIn, ignoringCase, setEmail, withClaims } from './accounts.ts'

t.setTimeout(hangDeadlineMs)

const partitions = 6
const countOf = (world: World, text: string): number => world.logs.filter(line => line.includes(text)).length
const passesIn = (world: World): number => countOf(world, 'reserved the unique values of')
const notesIn = async (node: Member): Promise<string> =>
  ((await node.status()).notes ?? []).filter(note => note.includes('unique values')).join()

async function deploy(world: World, name: string, definition: typeof withClaims): Promise<Member> {
  await world.stop(name)
  return await startMember(world, name, { partitions, aggregates: [definition] })
}

async function startThree(world: World, accounts: number): Promise<readonly Member[]> {
  const nodes = []
  for (const name of ['a', 'b', 'c']) nodes.push(await deploy(world, name, withClaims))
  await settle(world)
  await addOrdinary(nodes[0], 0, accounts)
  await world.advance(20_000)
  return nodes
}

/** Appends accounts whose address is their id. */
const append = (node: Member, ids: readonly string[], options = {}) =>
  node.append(
    ids.map(id => ({
      aggregate: { type: 'account', id },
      expectedSequence: 0,
      commandId: id,
      timeMs: 0,
      metadata: '{}',
      events: [{ type: 'EmailSet', version: 1, data: JSON.stringify({ email: id }) }],
    })),
    options,
  )
const idsOf = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix}${at}`)

for (const [ending, outdatedMs] of [
  ['gets the new code at once', 0],
  ['is stopped for good', 20_000],
] as const)
  t.test(`a pass is repeated if a member that it could not reach returns with old code, and ${ending}`, t =>
    onVirtualTime(t, async world => {
      await startThree(world, 150)
      await deploy(world, 'a', ignoringCase)
      const b = await deploy(world, 'b', ignoringCase)
      await world.advance(10_000)
      const before = passesIn(world)
      for (const name of ['a', 'b']) world.network.cut(name, 'c')
      await world.until(() => passesIn(world) > before, 'the pass has ended without c')
      await world.advance(1000)
      healAll(world)
      await settle(world)
      const id = idsOf('z', 200).find(
        id => leaderOf(world, partitionOf({ type: 'account', id }, partitions))?.peerId === 'c',
      )
      t.equal(await setEmail(b, id, 'Ann'), 'accepted')
      await addOrdinary(b, 150, 190)
      await world.advance(outdatedMs)
      if (outdatedMs === 0) await deploy(world, 'c', ignoringCase)
      else await world.stop('c')
      await world.advance(60_000)
      t.equal(await setEmail(b, 'newcomer', 'ann'), 'claimed')
    }),
  )

for (const [how, options] of [
  ['an append', {}],
  ['an ordered import', { [inList]: {} }],
] as const)
  t.test(`a claim right after ${how} waits for the appended values`, t =>
    onVirtualTime(t, async world => {
      const node = await deploy(world, 'a', withClaims)
      await setEmail(node, 'first', 'first')
      await world.advance(10_000)
      await append(node, idsOf('i', 50), options)
      t.equal(await setEmail(node, 'newcomer', 'i7'), 'claimed')
    }),
  )

for (const crashes of [false, true])
  t.test(`many appends that a sample misses share one pass${crashes ? ', also after a crash' : ''}`, t =>
    onVirtualTime(t, async world => {
      let node = await deploy(world, 'a', withClaims)
      await addOrdinary(node, 0, 150)
      await world.advance(10_000)
      const before = passesIn(world)
      for (const id of [...idsOf('z', 30), '7@x']) {
        await append(node, [id])
        await world.advance(1000)
      }
      if (crashes) world.kill('a')
      if (crashes) node = await deploy(world, 'a', withClaims)
      await world.until(async () => (await duplicatesIn(node)).includes('7@x'), 'status names the duplicate')
      t.equal(await setEmail(node, 'newcomer', 'z7'), 'claimed')
      await world.advance(30_000)
      t.equal(passesIn(world) - before, 1)
    }),
  )

t.test('claims between the batches of an import do not wait for a pass each', t =>
  onVirtualTime(t, async world => {
    const node = await deploy(world, 'a', withClaims)
    await setEmail(node, 'first', 'first')
    for (const batch of [9, 8, 7, 6, 5]) {
      await append(node, idsOf(`a${batch}-`, 20))
      t.equal(await setEmail(node, `new-${batch}`, `new-${batch}`), 'accepted')
    }
    t.equal(countOf(world, 'commands that claim a value wait'), 1)
    await world.advance(20_000)
    t.equal(await setEmail(node, 'newcomer', 'a5-3'), 'claimed')
  }),
)

t.test('a recovery from a loss of quorum starts one pass', t =>
  onVirtualTime(t, async world => {
    const [{ store }] = await startThree(world, 10)
    for (const { peerId } of world.nodes()) world.kill(peerId)
    const survivors = [{ path: 'a', peerId: 'a', store }]
    await recover(planRecovery(survivors), survivors, { timeMs: 0, caller: 'ann' })
    const before = passesIn(world)
    for (const start of ['first', 'second']) {
      await deploy(world, 'a', withClaims)
      await world.advance(30_000)
      t.equal(passesIn(world) - before, 1, `after the ${start} start`)
    }
  }),
)

for (const broken of [1, 120])
  t.test(`${broken} aggregates that a pass cannot load are reported, and reserved once they load`, t =>
    onVirtualTime(t, async world => {
      let isBroken = true
      const fragile = defineAggregate({
        ...ignoringCase,
        apply(_state, { data }) {
          if (isBroken && data.email.startsWith('Ann')) throw new Error('broken')
          return { email: data.email.toLowerCase() }
        },
      })
      const old = await deploy(world, 'a', withClaims)
      await addOrdinary(old, 0, 150)
      await Promise.all(idsOf('Ann', broken).map(email => setEmail(old, `z-${email}`, email)))
      let node = await deploy(world, 'a', fragile)
      await world.advance(30_000)
      t.match(await notesIn(node), broken === 1 ? /cannot be loaded.*account\/z-Ann0/ : /and 117 more/)
      isBroken = false
      // The restart lifts the quarantine, and makes no pass due.
      node = await deploy(world, 'a', fragile)
      await world.advance(60_000)
      t.equal(await notesIn(node), '')
      const outcomes = await Promise.all(idsOf('ann', broken).map(email => setEmail(node, email, email)))
      t.same([...new Set(outcomes)], ['claimed'])
    }),
  )

t.test('a pass that a member blocks is logged, and reaches status after a quarter of an hour', t =>
  onVirtualTime(t, async world => {
    for (const name of ['a', 'b']) await startMember(world, name, { partitions: 1, aggregates: [withClaims] })
    await addOrdinary(world.nodes()[0], 0, 5)
    const upgrade = async (name: string) => {
      await world.stop(name)
      return await startMember(world, name, { partitions: 1, aggregates: [ignoringCase] })
    }
    const node = await upgrade('a')
    await world.advance(60_000)
    t.equal(await notesIn(node), '')
    t.equal(countOf(world, 'runs other code for account'), 1)
    await world.advance(15 * 60_000)
    t.match(await notesIn(node), /has not ended.*[ab] runs other code for account/)
    await upgrade('b')
    await world.advance(30_000)
    t.equal(await notesIn(node), '')
  }),
)

t.test('an interrupted pass continues at its cursor, and keeps what it has found', t =>
  onVirtualTime(t, async world => {
    const old = await deploy(world, 'a', withClaims)
    const early = idsOf('z', 100).filter(id => partitionOf({ type: 'account', id }, partitions) === 1)
    await setEmail(old, early[0], 'BOB')
    await setEmail(old, early[1], 'Bob')
    await append(old, idsOf('a', 1500))
    await deploy(world, 'a', ignoringCase)
    await world.until(() => countOf(world, 'in the background') === 1, 'the pass starts', { everyMs: 10 })
    await world.advance(1800)
    t.equal(passesIn(world), 0)
    world.kill('a')
    const node = await deploy(world, 'a', ignoringCase)
    await world.advance(10_000)
    t.equal(countOf(world, 'continuing after'), 1)
    t.equal(countOf(world, 'reserved the unique values of 1502 aggregates'), 1)
    await world.until(async () => (await duplicatesIn(node)).includes(early[1]), 'status names the duplicate')
  }),
)
