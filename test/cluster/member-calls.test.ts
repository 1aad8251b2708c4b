// Typed calls between members: encoding, the membership check, routing to a leader, and the kinds of failure.
import t from 'tap'
import { answersOf } from '../../src/cluster/member-calls.ts'
import { GlynError } from '../../src/core/errors.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const deadline = { timeoutMs: 2000 }

async function startThree(world: World) {
  const first = await world.start('a', { partitions: 1 })
  await world.start('b')
  await world.start('c')
  await world.untilVoters(first, 3)
  return <Input, Output>(name: string, handle: (input: Input, from: string) => Output | Promise<Output>) =>
    world.partsOf(name).members.method('test.call', 'closed-in-outage', handle)
}

t.test('a call reaches another member or this node, with its input and its caller', t =>
  onVirtualTime(t, async world => {
    const serve = await startThree(world)
    const call = serve('a', (input: unknown, from) => ({ at: 'a', input, from }))
    serve('b', (input: unknown, from) => ({ at: 'b', input, from }))
    serve('c', () => undefined)
    t.strictSame(await call.on('a', 1, deadline), { at: 'a', input: 1, from: 'a' })
    t.strictSame(await call.on('b', { n: 1 }, deadline), { at: 'b', input: { n: 1 }, from: 'a' })
    t.strictSame(await call.on('b', undefined, deadline), { at: 'b', from: 'a' })
    t.equal(await call.on('c', 1, deadline), null)
  }),
)

t.test('onAll says why each member gave no answer', t =>
  onVirtualTime(t, async world => {
    const serve = await startThree(world)
    const call = serve('a', (_: string) => 'here')
    serve('b', (input: string) => {
      if (input === 'hang') return new Promise<never>(() => {})
      throw new GlynError('OVERLOADED', 'not now')
    })
    const replies = await call.onAll('throw', deadline)
    t.match(replies, [
      { name: 'a', failure: null, answer: 'here' },
      { name: 'b', failure: 'failed', error: { code: 'OVERLOADED' } },
      { name: 'c', failure: 'unsupported' },
    ])
    t.strictSame(answersOf(replies), ['here'])
    t.match(await call.tryOn('b', 'hang', deadline), { failure: 'failed', error: { code: 'TIMEOUT' } })
    await t.rejects(
      call.tryOn('b', 'hang', { ...deadline, signal: AbortSignal.abort(new Error('cancelled')) }),
      /cancelled/,
    )
    world.kill('c')
    await world.advance(10_000)
    t.match(await call.onAll('', { ...deadline, peerIds: ['c'] }), [{ name: 'c', failure: 'unreachable' }])
  }),
)

t.test('onLeader follows the leadership', t =>
  onVirtualTime(t, async world => {
    await startThree(world)
    const calls = new Map(
      ['a', 'b', 'c'].map(name => {
        const { members, host } = world.partsOf(name)
        const whoLeads = (partition: number) => host.head(partition).then(() => name)
        return [
          name,
          members.method('test.leader', 'closed-in-outage', whoLeads, {
            partitionOf: partition => partition,
          }),
        ]
      }),
    )
    const ask = (name: string) => calls.get(name)?.onLeader(1, 1, { timeoutMs: 30_000 })
    const leader = (await ask('b')) ?? ''
    t.equal(leader, world.partsOf('b').table.leaderOf(1).leader)
    world.kill(leader)
    const survivor = leader === 'a' ? 'b' : 'a'
    const next = await ask(survivor)
    t.not(next, leader)
    t.equal(next, world.partsOf(survivor).table.leaderOf(1).leader)
  }),
)

t.test('a peer that is not a member is refused before the handler runs', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a')
    world.partsOf('a').members.method('test.call', 'closed-in-outage', () => t.fail('the handler ran'))
    const mesh = world.network.createMesh({ peerId: 'stranger', scope: 'default' })
    await mesh.start()
    const rpc = createRpc({ mesh, clock: world.clock })
    await mesh.connect(node.addresses()[0] ?? '', new AbortController())
    await t.rejects(rpc.request('a', 'test.call', new Uint8Array(), deadline), { code: 'UNAVAILABLE' })
  }),
)
