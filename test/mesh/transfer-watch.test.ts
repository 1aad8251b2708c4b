// Transfers over a link of 1 Mbit/s: they time out when bytes stop arriving, or when the peer does not answer.
import t from 'tap'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import { limitLink } from '../support/limit-link.ts'
import { createManualClock } from './manual-clock.ts'

const oneMbit = 125_000
const nothing = new Uint8Array()
const transfer = { timeoutMs: 2000, isTransfer: true }

async function slowPair({ bytesPerSecond = oneMbit } = {}) {
  const clock = createManualClock()
  const network = createMemoryNetwork({ clock })
  const [a, b] = [network.createMesh({ peerId: 'a' }), network.createMesh({ peerId: 'b' })]
  await Promise.all([a.start(), b.start()])
  a.setMembers([{ peerId: 'b', addresses: b.addresses() }])
  await clock.advance(1)
  limitLink(network, 'b', 'a', bytesPerSecond)
  const client = createRpc({ mesh: a, clock })
  const server = createRpc({ mesh: b, clock })
  server.serve('large', () => new Uint8Array(1_000_000))
  server.serve('small', () => new Promise(resolve => clock.after(500, () => resolve(new Uint8Array(1)))))
  server.serve('never', () => new Promise(() => {}))
  /** Returns an object that gets the outcome, and the whole seconds that it took. */
  const ask = (method, options = transfer) => {
    const startedAt = clock.now()
    const result = {}
    const end = outcome =>
      Object.assign(result, { outcome, seconds: Math.round((clock.now() - startedAt) / 1000) })
    client.request('b', method, nothing, options).then(
      body => end(body.length),
      error => end(error.code),
    )
    return result
  }
  /** Sends 20 kB per second on another channel. */
  const chatter = () => {
    b.send('a', 'bulk', new Uint8Array(2000))
    clock.after(100, chatter)
  }
  return { clock, network, client, server, ask, chatter }
}

t.test(`a transfer from a peer takes as long as the link needs, and so do those behind it`, async t => {
  const { clock, ask } = await slowPair()
  const results = [ask('large'), ask('large'), ask('small')]
  await clock.advance(20_000)
  t.same(results, [
    { outcome: 1_000_000, seconds: 8 },
    { outcome: 1_000_000, seconds: 16 },
    { outcome: 1, seconds: 16 },
  ])
})

t.test(`other traffic does not keep a transfer alive that a peer never answers`, async t => {
  const { clock, client, ask, chatter } = await slowPair()
  chatter()
  const result = ask('never')
  await clock.advance(5000)
  t.equal(result.outcome, 'TIMEOUT')
  t.equal(client.slowLinks.of('b'), undefined, 'the link is not blamed')
})

t.test('a transfer times out when its bytes stop arriving', async t => {
  const { clock, network, ask } = await slowPair()
  const result = ask('large')
  await clock.advance(5000)
  network.mute('b', 'a')
  await clock.advance(5000)
  t.same(result, { outcome: 'TIMEOUT', seconds: 7 })
})

t.test("a caller's deadline stays a deadline", async t => {
  const { clock, ask } = await slowPair()
  const deadline = new AbortController()
  clock.after(3000, () => deadline.abort())
  const results = [ask('large', { timeoutMs: 2000 }), ask('large', { ...transfer, signal: deadline.signal })]
  await clock.advance(20_000)
  t.same(results, [
    { outcome: 'TIMEOUT', seconds: 2 },
    { outcome: 'TIMEOUT', seconds: 3 },
  ])
})

t.test('a transfer waits while its request is queued behind data for the peer', async t => {
  const { clock, network, client, server, ask } = await slowPair()
  limitLink(network, 'a', 'b', oneMbit)
  client.serve('large', () => new Uint8Array(1_000_000))
  const opposite = server.request('a', 'large', nothing, transfer)
  await clock.advance(500)
  const result = ask('small')
  await clock.advance(10_000)
  t.same(result, { outcome: 1, seconds: 8 })
  await opposite
})

t.test('both ends know the speed of a slow link, until it has been idle for a while', async t => {
  const { clock, client, server, ask } = await slowPair()
  const inMbit = ({ direction, bytesPerSecond }) => `${direction} ${(bytesPerSecond / oneMbit).toFixed(1)}`
  ask('large')
  await clock.advance(5000)
  t.equal(inMbit(client.slowLinks.of('b')), 'from 1.0')
  t.equal(inMbit(server.slowLinks.of('a')), 'to 1.0')
  await clock.advance(20_000)
  t.same([client.slowLinks.of('b'), server.slowLinks.of('a')], [undefined, undefined])
})

t.test('a link of 100 Mbit/s is not slow, however busy', async t => {
  const { clock, client, ask } = await slowPair({ bytesPerSecond: 100 * oneMbit })
  for (let round = 0; round < 20; round += 1) {
    for (let count = 0; count < 4; count += 1) ask('large')
    await clock.advance(320)
  }
  t.equal(client.slowLinks.of('b'), undefined)
})
