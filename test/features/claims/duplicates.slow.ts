// A value that several aggregates hold stays taken until the last of them has let go.
import t from 'tap'
import { claimCommand } from '../../../src/core/aggregate/claims.ts'
import { defineAggregate } from '../../../src/index.ts'
import { hangDeadlineMs } from '../../support/hang-deadline.ts'
import { startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import {
  addOrdinary,
  deploy,
  duplicatesIn,
  ignoringCase,
  refactored,
  setEmail,
  withClaims,
  withoutClaims,
} from './accounts.ts'

t.setTimeout(hangDeadlineMs)

async function withHolders(world: World, holders: readonly string[]) {
  const before = await deploy(world, 'a', withoutClaims)
  for (const id of holders) await setEmail(before, id, 'shared')
  const node = await deploy(world, 'a', withClaims)
  await setEmail(node, 'someone', 'someone')
  return node
}

type Node = Awaited<ReturnType<typeof withHolders>>
const waysToLeave = {
  'changes its value': (node: Node, id: string) => setEmail(node, id, `own-${id}`),
  'is forgotten': (node: Node, id: string) => node.forget(`person-${id}`),
  'is deleted': (node: Node, id: string) => node.deleteAggregate('account', id),
}

for (const [way, leave] of Object.entries(waysToLeave))
  for (const order of ['abc', 'cab', 'bca'])
    t.test(`of three holders, each ${way} in the order ${order}`, t =>
      onVirtualTime(t, async world => {
        const node = await withHolders(world, ['a', 'b', 'c'])
        const answers = []
        for (const id of order) {
          await leave(node, id)
          answers.push(await setEmail(node, 'newcomer', 'shared'))
        }
        t.same(answers, ['claimed', 'claimed', 'accepted'])
        t.equal(await setEmail(node, 'late', 'shared'), 'claimed')
      }),
    )

const closing = defineAggregate({
  ...withClaims,
  handle: (_state, { type, data }) => ({ type: type === 'Close' ? 'Closed' : 'EmailSet', data }),
  ends: { events: ['Closed'], keepFor: '0s' },
})

for (const order of ['abc', 'cab', 'bca'])
  t.test(`of three holders, each ends in the order ${order}`, t =>
    onVirtualTime(t, async world => {
      await withHolders(world, ['a', 'b', 'c'])
      const node = await deploy(world, 'a', closing)
      const answers = []
      for (const id of order) {
        // The last event keeps the value, so only the removal lets go of it.
        await node.execute('account', id, { type: 'Close', data: { email: 'shared' } })
        const isRemoved = async () => (await node.loadEvents('account', id))[0]?.type === 'glyn.Removed'
        await world.until(isRemoved, `${id} has ended`)
        answers.push(await setEmail(node, 'newcomer', 'shared'))
      }
      t.same(answers, ['claimed', 'claimed', 'accepted'])
      t.equal(await setEmail(node, 'late', 'shared'), 'claimed')
    }),
  )

t.test('a holder that has let go cannot return while another one remains', t =>
  onVirtualTime(t, async world => {
    const node = await withHolders(world, ['a', 'b'])
    await setEmail(node, 'a', 'own')
    t.equal(await setEmail(node, 'a', 'shared'), 'claimed')
  }),
)

for (const leaving of ['a', 'b', 'c'])
  t.test(`status names the two holders that remain when ${leaving} has let go`, t =>
    onVirtualTime(t, async world => {
      const node = await withHolders(world, ['a', 'b', 'c'])
      await world.until(async () => (await duplicatesIn(node)).startsWith('2 unique'), 'status names all')
      await setEmail(node, leaving, 'own')
      await world.until(async () => !(await duplicatesIn(node)).startsWith('2 unique'), 'status changes')
      const remaining = ['a', 'b', 'c'].filter(id => id !== leaving)
      t.same((await duplicatesIn(node)).match(/(?<=account\/)\w/g)?.sort(), remaining)
      await setEmail(node, remaining[0], 'other')
      await world.until(async () => (await duplicatesIn(node)) === '', 'status is clean')
    }),
  )

for (const last of [0, 20, 39])
  t.test(`more holders than one entry names keep a value, until number ${last} lets go`, t =>
    onVirtualTime(t, async world => {
      const holders = Array.from({ length: 40 }, (_, at) => `h-${at}`)
      const node = await withHolders(world, holders)
      await Promise.all(holders.map((id, at) => at !== last && setEmail(node, id, '')))
      t.equal(await setEmail(node, 'newcomer', 'shared'), 'claimed')
      await setEmail(node, `h-${last}`, '')
      t.equal(await setEmail(node, 'newcomer', 'shared'), 'accepted')
    }),
  )

t.test('duplicates that an import brings reach status, and stay taken', t =>
  onVirtualTime(t, async world => {
    const node = await deploy(world, 'a', withClaims)
    await setEmail(node, 'ann', 'shared')
    await world.advance(10_000)
    const events = [{ type: 'EmailSet', version: 1, data: '{"email":"shared"}' }]
    await node.append([
      {
        aggregate: { type: 'account', id: 'bob' },
        commandId: 'imported',
        timeMs: 1,
        metadata: '{}',
        expectedSequence: 0,
        events,
      },
    ])
    await world.until(async () => (await duplicatesIn(node)) !== '', 'status names them')
    // `glyn-node claims` sends this command to every aggregate, and may be repeated.
    for (const id of ['ann', 'bob', 'ann', 'bob'])
      await node.execute('account', id, { type: claimCommand, data: {} })
    await world.advance(10_000)
    t.equal(await duplicatesIn(node), 'a unique value has two holders: account/bob and account/ann')
    await setEmail(node, 'ann', 'own')
    t.equal(await setEmail(node, 'newcomer', 'shared'), 'claimed')
  }),
)

/** Each look at the status starts a check. */
async function duplicatesLater(world: World, node: Node): Promise<string> {
  for (let check = 0; check < 4; check += 1) {
    await duplicatesIn(node)
    await world.advance(10_000)
  }
  return await duplicatesIn(node)
}

t.test('code that finds a duplicate of its own does not clear those of other code', t =>
  onVirtualTime(t, async world => {
    const trimming = defineAggregate({
      ...withClaims,
      apply: (_, { data }) => ({ email: data.email.trim() }),
    })
    const first = await deploy(world, 'a', trimming)
    for (const email of ['Bob', 'BOB']) await setEmail(first, email, email)
    const second = await deploy(world, 'a', ignoringCase)
    await setEmail(second, 'eve', 'eve')
    await setEmail(second, 'other', 'eve ')
    const third = await deploy(world, 'a', trimming)
    t.match(await duplicatesLater(world, third), 'account/eve')
    await setEmail(third, 'other', 'own')
    t.equal(await duplicatesLater(world, third), '')
    t.match(await duplicatesLater(world, await deploy(world, 'a', ignoringCase)), 'account/Bob')
  }),
)

t.test('status names the duplicates again after a rollback to code in which they differ', t =>
  onVirtualTime(t, async world => {
    const before = await deploy(world, 'a', withClaims)
    for (const email of ['Bob', 'BOB']) await setEmail(before, email, email)
    for (const [definition, isReported] of [
      [ignoringCase, true],
      [withClaims, false],
      [ignoringCase, true],
    ] as const) {
      const node = await deploy(world, 'a', definition)
      t.equal((await duplicatesLater(world, node)) !== '', isReported)
    }
  }),
)

t.test('status names duplicates whose pass was interrupted before it could record them', t =>
  onVirtualTime(t, async world => {
    const before = await deploy(world, 'a', withoutClaims)
    for (const id of ['ann', 'bob']) await setEmail(before, id, 'shared')
    // This line is logged between the reservation and the record.
    const lines = t.capture(world.logs, 'push', line => {
      if (line.includes('have two holders')) throw new Error('interrupted')
    })
    const node = await deploy(world, 'a', withClaims)
    t.match(await duplicatesLater(world, node), /two holders: account\/(ann|bob) and account\/(ann|bob)/)
    t.equal(lines().filter(({ threw }) => threw).length, 1)
  }),
)

t.test('status names duplicates after a deployment during a stop of writes', t =>
  onVirtualTime(t, async world => {
    const node = await withHolders(world, ['ann', 'bob'])
    await duplicatesLater(world, node)
    await node.stopWrites()
    t.match(await duplicatesLater(world, await deploy(world, 'a', refactored)), 'two holders')
  }),
)

t.test('the count after a pass keeps the duplicates that are appended meanwhile', t =>
  onVirtualTime(t, async world => {
    await addOrdinary(await deploy(world, 'a', withoutClaims), 0, 600)
    const node = await deploy(world, 'a', withClaims)
    await setEmail(node, 'someone', 'someone')
    for (let at = 0; at < 14; at += 1) {
      await duplicatesIn(node)
      await world.advance(500)
      const events = [{ type: 'EmailSet', version: 1, data: `{"email":"${at}@x"}` }]
      const aggregate = { type: 'account', id: `copy-${at}` }
      await node.append([
        { aggregate, commandId: 'copy', timeMs: 1, metadata: '{}', expectedSequence: 0, events },
      ])
    }
    t.match(await duplicatesLater(world, node), /^14 unique/)
  }),
)

t.test('status names the duplicates again after a rollback node by node', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, { partitions: 6, aggregates: [withClaims] })
    for (const email of ['Bob', 'BOB']) await setEmail(nodes[0], email, email)
    const inAll = async () => (await Promise.all(world.nodes().map(duplicatesIn))).join('')
    for (const definition of [ignoringCase, withClaims, ignoringCase])
      for (const { peerId } of nodes) {
        await world.stop(peerId)
        await startMember(world, peerId, { partitions: 6, aggregates: [definition] })
        for (let check = 0; check < 3; check += 1) {
          await inAll()
          await world.advance(10_000)
        }
      }
    t.match(await inAll(), 'two holders')
  }),
)
