// Requests that go through a third peer: as if they had come straight, and never twice.
import t, { type Test } from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { createDetours, type Detours } from '../../src/mesh/detours.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { createManualClock } from './manual-clock.ts'

const text = (body: Uint8Array): string => new TextDecoder().decode(body)
const bytes = (words: string): Uint8Array => new TextEncoder().encode(words)

/** Members a, b and c, and a client x; all are connected. */
async function start(t: Test, { ways = ['c'] }: { readonly ways?: readonly string[] } = {}) {
  const clock = createManualClock()
  const network = createMemoryNetwork({ clock })
  const peers = new Map<string, Detours>()
  /** What b was asked: by whom, and what. */
  const asked: string[] = []
  for (const peerId of 'abcx') {
    const mesh = network.createMesh({ peerId })
    await mesh.start()
    const rpc = createRpc({ mesh, clock })
    const detours = createDetours({
      rpc,
      mesh,
      clock,
      onChange() {},
      isMember: peer => peer !== 'x',
      ways: () => ways,
    })
    t.teardown(() => detours.close())
    detours.serve('echo', (from, body) => {
      asked.push(`${from}: ${text(body)}`)
      if (text(body) === 'no') throw new GlynError('ENTITY_NOT_FOUND', 'there is none')
      if (text(body) === 'never') return new Promise(() => {})
      return body
    })
    peers.set(peerId, detours)
    mesh.setMembers([...'abcx'].map(other => ({ peerId: other, addresses: [`/memory/${other}`] })))
  }
  await clock.advance(1000)
  async function ask(from: string, to: string, words: string, timeoutMs = 3000): Promise<string> {
    const answer = peers.get(from)?.request(to, 'echo', bytes(words), { timeoutMs })
    const outcome = answer?.then(text, (error: GlynError) => error.code) ?? Promise.resolve('')
    await clock.advance(timeoutMs + 10)
    return await outcome
  }
  return { clock, network, asked, ask, peer: (name: string) => peers.get(name) as Detours }
}

t.test('a request to a peer that is not reached comes to it as if there were no detour', async t => {
  const { network, asked, ask } = await start(t)
  network.cut('a', 'b')
  t.equal(await ask('a', 'b', 'hello'), 'hello')
  t.equal(await ask('a', 'b', 'no'), 'ENTITY_NOT_FOUND')
  network.cut('x', 'b')
  t.equal(await ask('x', 'b', 'from a client'), 'from a client')
  t.same(asked, ['a: hello', 'a: no', 'x: from a client'])
})

t.test('who is reached by nobody is not reached', async t => {
  const { network, asked, ask } = await start(t)
  network.cut('a', 'b')
  network.cut('c', 'b')
  t.equal(await ask('a', 'b', 'hello'), 'PEER_UNREACHABLE')
  t.same(asked, [])
})

t.test('a way that is silent is left after one request, and taken again when it works', async t => {
  const { clock, network, asked, ask, peer } = await start(t)
  network.mute('a', 'b')
  t.equal(await ask('a', 'b', 'first'), 'TIMEOUT')
  t.notOk(peer('a').isResponsive('b'))
  t.equal(await ask('a', 'b', 'second'), 'second')
  network.heal('a', 'b')
  await clock.advance(2000)
  t.ok(peer('a').isResponsive('b'))
  network.cut('a', 'c')
  t.equal(await ask('a', 'b', 'third'), 'third', 'straight')
  t.same(asked, ['a: second', 'a: third'])
})

t.test('a peer that answers late is heard', async t => {
  const { clock, network, ask, peer } = await start(t)
  network.setFate(() => 1000)
  t.equal(await ask('a', 'b', 'first', 1000), 'TIMEOUT')
  t.notOk(peer('a').isResponsive('b'))
  await clock.advance(2500)
  t.ok(peer('a').isResponsive('b'))
})

t.test('what takes long makes no way silent, and is not asked for twice', async t => {
  const { clock, network, asked, ask, peer } = await start(t, { ways: ['c', 'x'] })
  t.equal(await ask('a', 'b', 'never'), 'TIMEOUT')
  await clock.advance(100)
  t.ok(peer('a').isResponsive('b'), 'it answers other questions')
  network.cut('a', 'b')
  t.equal(await ask('a', 'b', 'never'), 'TIMEOUT')
  t.same(asked, ['a: never', 'a: never'])
  t.ok(peer('a').isResponsive('c'), 'who passed it on has said so')
})

t.test('only members say for whom they ask', async t => {
  const { clock, asked, peer } = await start(t)
  const head = bytes(JSON.stringify({ to: 'b', from: 'a', method: 'echo', timeoutMs: 1000 }))
  const forged = Buffer.concat([Buffer.from([0, 0, 0, head.length]), head, bytes('I am a')])
  const refused = t.rejects(peer('x').request('b', 'rpc.pass', forged, { timeoutMs: 1000 }), {
    code: 'UNAVAILABLE',
  })
  await clock.advance(1000)
  await refused
  t.same(asked, [])
})
