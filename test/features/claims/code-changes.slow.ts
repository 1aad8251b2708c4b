// A changed rule is noticed wherever the change is, although a sample finds nothing.
import { createHash, createHmac } from 'node:crypto'
import t from 'tap'
import { forkHistory } from '../../../src/core/history/history-identity.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { defineAggregate } from '../../../src/index.ts'
import { startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import {
  addOrdinary,
  deploy,
  duplicatesIn,
  ignoringCase,
  setEmail,
  withClaims,
  withoutClaims,
} from './accounts.ts'

const countOf = (world: World, text: string): number => world.logs.filter(line => line.includes(text)).length
const passesIn = (world: World): number => countOf(world, 'reserved the unique values of')
const waitsIn = (world: World): number => countOf(world, 'commands that claim a value wait')

/** Adds the account between others, where no sample looks. */
async function addHidden(
  node: Parameters<typeof setEmail>[0],
  emails: readonly string[],
  from = 0,
): Promise<void> {
  await addOrdinary(node, from, from + 70)
  for (const email of emails) await setEmail(node, `z-${email}`, email)
  await addOrdinary(node, from + 70, from + 80)
}

t.test('an edit of apply starts one background pass after the rollout, and no restart starts another', t =>
  onVirtualTime(t, async world => {
    const names = ['a', 'b', 'c']
    for (const name of names) await deploy(world, name, withClaims)
    const [first] = world.nodes()
    await world.untilVoters(first, 3)
    await addHidden(first, ['Ann', 'BOB', 'Bob'])
    await world.advance(20_000)
    const before = passesIn(world)
    for (const name of ['a', 'b']) await deploy(world, name, ignoringCase)
    await world.advance(30_000)
    t.equal(passesIn(world), before, 'the pass waits for the last node')
    const node = await deploy(world, 'c', ignoringCase)
    await world.until(() => passesIn(world) > before, 'the pass has ended')
    t.equal(await setEmail(node, 'newcomer', 'ann'), 'claimed')
    await world.until(
      async () => /z-B.* and .*z-B/.test(await duplicatesIn(node)),
      'status names the duplicate',
    )
    for (const name of names) await setEmail(await deploy(world, name, ignoringCase), `new-${name}`, name)
    await world.advance(30_000)
    t.same({ passes: passesIn(world) - before, waits: waitsIn(world) }, { passes: 1, waits: 0 })
  }),
)

t.test('the background pass is throttled, and commands do not wait for it', t =>
  onVirtualTime(t, async world => {
    await addOrdinary(await deploy(world, 'a', withClaims), 0, 320)
    const node = await deploy(world, 'a', ignoringCase)
    await world.until(() => countOf(world, 'in the background') === 1, 'the pass starts', { everyMs: 10 })
    t.equal(await setEmail(node, 'newcomer', 'free'), 'accepted')
    await world.advance(300)
    t.equal(passesIn(world), 0)
    await world.until(() => passesIn(world) === 1, 'the pass has ended')
  }),
)

t.test('a background pass is repeated if its node dies', t =>
  onVirtualTime(t, async world => {
    await addHidden(await deploy(world, 'a', withClaims), ['Ann'])
    await deploy(world, 'a', ignoringCase)
    await world.until(() => countOf(world, 'in the background') === 1, 'the pass starts', { everyMs: 10 })
    world.kill('a')
    const node = await deploy(world, 'a', ignoringCase)
    await world.until(() => passesIn(world) === 1, 'the pass has ended')
    t.equal(await setEmail(node, 'newcomer', 'ann'), 'claimed')
  }),
)

t.test('a node that ran other code, and died before it could note that, makes up for it', t =>
  onVirtualTime(
    t,
    async world => {
      for (const name of ['a', 'b', 'c']) await deploy(world, name, withClaims)
      const [first] = world.nodes()
      await world.untilVoters(first, 3)
      await addOrdinary(first, 0, 5)
      await world.advance(20_000)
      const before = passesIn(world)
      for (const name of ['a', 'b']) await world.stop(name)
      await deploy(world, 'c', ignoringCase)
      await world.advance(1000)
      world.kill('c')
      await Promise.all(['a', 'b', 'c'].map(name => deploy(world, name, withClaims)))
      await world.advance(30_000)
      t.equal(passesIn(world) - before, 1)
    },
    { engine: 'raft' },
  ),
)

t.test('a value that was taken under a release without claims is reserved before the next claim', t =>
  onVirtualTime(t, async world => {
    await addOrdinary(await deploy(world, 'a', withClaims), 0, 70)
    const rolledBack = await deploy(world, 'a', withoutClaims)
    await setEmail(rolledBack, 'z-ann', 'ann')
    await addOrdinary(rolledBack, 0, 10)
    await world.advance(100)
    t.equal(await setEmail(await deploy(world, 'a', withClaims), 'newcomer', 'ann'), 'claimed')
  }),
)

t.test('new claims are reserved before the first claim, although few aggregates hold a value', t =>
  onVirtualTime(t, async world => {
    const before = await deploy(world, 'a', withoutClaims)
    const addEmpty = (from: number, length: number) =>
      Promise.all(Array.from({ length }, (_, at) => setEmail(before, `a-${from + at}`, '')))
    await addEmpty(0, 70)
    await setEmail(before, 'z-ann', 'ann')
    await addEmpty(70, 10)
    t.equal(await setEmail(await deploy(world, 'a', withClaims), 'newcomer', 'ann'), 'claimed')
  }),
)

t.test('a pass that commands wait for is repeated if it began during a rollout', t =>
  onVirtualTime(t, async world => {
    const lowerCase = defineAggregate({
      ...withClaims,
      claims: ({ email }) => [`email:${email.toLowerCase()}`],
    })
    for (const name of ['a', 'b', 'c']) await deploy(world, name, withClaims)
    await world.untilVoters(world.nodes()[0], 3)
    await addHidden(world.nodes()[0], ['Ann'])
    await world.advance(20_000)
    const before = passesIn(world)
    const node = await deploy(world, 'a', lowerCase)
    await deploy(world, 'b', lowerCase)
    await world.advance(20_000)
    const outcomes = Promise.all(['x', 'y', 'z', 'v', 'w'].map(id => setEmail(node, id, id)))
    await world.until(() => waitsIn(world) > 0, 'the pass has begun', { everyMs: 1 })
    world.kill('c')
    await outcomes
    await world.advance(60_000)
    t.equal(passesIn(world) - before, waitsIn(world) + 1)
    t.equal(await setEmail(node, 'newcomer', 'ann'), 'claimed')
  }),
)

t.test('a cluster that has never had claims stores nothing about them', t =>
  onVirtualTime(t, async world => {
    await setEmail(await deploy(world, 'a', withoutClaims), 'ann', 'ann')
    await world.advance(20_000)
    const { store } = world.diskOf('a')
    t.same(
      store.eventKinds().filter(({ aggregateType }) => aggregateType.includes('claim')),
      [],
    )
  }),
)

for (const [what, count, isForked, passes] of [
  ['has recorded no duplicates', 0, false, 0],
  ['has recorded a duplicate', 1, false, 1],
  ['has written the marker before a recovery or a restore', 0, true, 1],
])
  t.test(`an upgrade starts ${passes} passes if 0.11.0 ${what}`, t =>
    onVirtualTime(t, async world => {
      const start = () =>
        startMember(world, 'a', { partitions: 2, aggregates: [withClaims] }, {}, () => ({
          claimSecret: 'known',
        }))
      const node = await start()
      await addOrdinary(node, 0, 5)
      const marker = {
        type: 'glyn.claim',
        id: createHmac('sha256', 'known').update('\0account').digest('base64url'),
      }
      const code = createHash('sha256').update(String(withClaims.claims)).digest('base64url').slice(0, 22)
      const partition = partitionOf(marker, 2)
      for (const result of [{}, { code, count, pairs: [] }]) {
        const after = await node.parts.host.sequenceOf(partition, marker)
        const command = { type: 'Reserve', data: { by: { ...marker, ...result }, after } }
        await node.parts.host.execute(partition, {
          aggregate: marker,
          command,
          commandId: `old-${after}`,
          metadata: {},
        })
      }
      const history = forkHistory(node.parts.controller.state().settings.clusterId, 'restored', new Map())
      if (isForked) await node.parts.controller.submit({ type: 'fork-history', history }, { timeoutMs: 1000 })
      world.kill('a')
      const before = passesIn(world)
      await setEmail(await start(), 'newcomer', 'free')
      await world.advance(30_000)
      t.same({ passes: passesIn(world) - before, waits: waitsIn(world) }, { passes, waits: 0 })
    }),
  )
