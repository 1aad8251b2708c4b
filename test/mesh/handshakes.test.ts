// Which connection gives way at the bound on handshakes. strangers.edge.ts has real sockets and nodes.
import { PassThrough } from 'node:stream'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createHandshakes, handshakeLimits } from '../../src/mesh/libp2p/handshakes.ts'
import type { InboundOptions } from '../../src/mesh/libp2p/patches/noise.ts'
import { createManualClock } from './manual-clock.ts'

const { connectionsMax, stalledMs, msMax, strangerBytesMax, bytesMax } = handshakeLimits

function listen() {
  const time = createManualClock()
  const warnings: unknown[] = []
  const handshakes = createHandshakes(time, { ...silentLog, warn: fields => void warnings.push(fields) })
  let remotePort = 0
  function accept(remoteAddress: string, forwardedFor?: string) {
    remotePort += 1
    const socket = Object.assign(new PassThrough(), { remoteAddress, remotePort })
    const handshake = handshakes.begin(socket)
    handshake?.meter(socket)
    if (forwardedFor !== undefined) handshake?.forwardedFor(forwardedFor)
    const { promise, resolve } = Promise.withResolvers()
    let options: InboundOptions
    const upgradeInbound = (_, given) => {
      options = given
      return promise
    }
    const upgrading = handshake?.upgrade({ upgradeInbound }, {}, {})
    const complete = () => {
      resolve()
      return upgrading
    }
    return Object.assign(socket, { showSecret: () => options.onSecretShown(), complete })
  }
  const flood = (count: number, from: (index: number) => [string, string?]) =>
    Array.from({ length: count }, (_, index) => accept(...from(index)))
  return { time, handshakes, warnings, accept, flood }
}

const floods = {
  'another address': { member: ['192.0.2.1'], stranger: () => ['192.0.2.2'] },
  'many addresses of one /64': {
    member: ['2001:db8:1::1'],
    stranger: n => [`2001:db8:2::${n.toString(16)}`],
  },
  'another client of the proxy': { member: ['::1', '192.0.2.1'], stranger: () => ['::1', '192.0.2.2'] },
  'forged clients': { member: ['192.0.2.1'], stranger: n => ['192.0.2.2', `10.0.${n >> 8}.${n % 256}`] },
}
for (const [name, { member, stranger }] of Object.entries(floods))
  t.test(`a flood from ${name} displaces only its own connections`, async t => {
    const { handshakes, warnings, accept, flood } = listen()
    const before = [accept(...member), accept(...member)]
    flood(2 * connectionsMax, stranger)
    t.same([...before, accept(...member)].filter(({ destroyed }) => destroyed).length, 0)
    const dropped = { connections: connectionsMax + 3, bytes: 0, time: 0 }
    t.same(handshakes.counts(), { pending: connectionsMax, dropped })
    t.equal(warnings.length, 1)
  })

t.test('stalled connections give way first, even to an address that holds more', async t => {
  const { time, accept, flood } = listen()
  const stalled = flood(connectionsMax - 10, n => [`10.0.0.${n}`])
  await time.advance(stalledMs)
  const office = flood(20, () => ['192.0.2.1'])
  t.equal(stalled.filter(({ destroyed }) => destroyed).length, 10)
  t.notOk([...office, accept('192.0.2.1')].some(({ destroyed }) => destroyed))
})

t.test('a slow peer that has shown the secret outlasts a flood from its own address', async t => {
  const { time, accept, flood } = listen()
  const member = accept('127.0.0.1')
  member.showSecret()
  await time.advance(stalledMs)
  const strangers = flood(2 * connectionsMax, () => ['127.0.0.1'])
  t.notOk(member.destroyed)
  for (const one of strangers) one.showSecret()
  t.ok(accept('192.0.2.1').destroyed, 'if all have shown it, the newest is refused')
})

t.test('the bounds on bytes and time end with the handshake', async t => {
  const { time, handshakes, flood } = listen()
  const [stranger, talkative, silent, member] = flood(4, () => ['192.0.2.1'])
  for (const one of [talkative, member]) one.showSecret()
  await member.complete()
  for (const one of [stranger, talkative, member]) one.push(Buffer.alloc(10 * bytesMax))
  t.same(
    [stranger, talkative, member].map(({ readableLength }) => readableLength),
    [strangerBytesMax, bytesMax, 10 * bytesMax],
  )
  await time.advance(msMax)
  t.same([silent.destroyed, member.destroyed], [true, false])
  t.same(handshakes.counts(), { pending: 0, dropped: { connections: 0, bytes: 2, time: 1 } })
})
