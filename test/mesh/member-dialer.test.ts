// When members are dialled, on a clock that the test moves.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createMemberDialer } from '../../src/mesh/dialling/member-dialer.ts'
import { createManualClock } from './manual-clock.ts'

/** Addresses refuse, unless `hosts` says that they are `silent`, `busy` (they accept, and then say nothing) or `open`. */
function setting(ownId: string, hosts: Record<string, 'silent' | 'busy' | 'open'> = {}) {
  const clock = createManualClock()
  const up = new Set<string>()
  const relays = new Map<string, string>()
  const willing = new Set<string>()
  const dials: { readonly at: number; readonly address: string }[] = []
  const asked: string[] = []
  const connect = (peerId: string, relay?: string): void => {
    up.add(peerId)
    if (relay === undefined) relays.delete(peerId)
    else relays.set(peerId, relay)
    dialer.onLinkChange(peerId)
  }
  const dialer = createMemberDialer({
    peerId: ownId,
    clock,
    random: () => 0.5,
    log: silentLog,
    wiring: {
      isUp: peerId => up.has(peerId),
      isAllowed: () => true,
      hasConnection: peerId => up.has(peerId),
      relayOf: peerId => relays.get(peerId),
      async dial(peerId, address, { signal, onAnswer }) {
        dials.push({ at: clock.now(), address })
        if (hosts[address] === 'open') return connect(peerId)
        if (hosts[address] === 'busy') onAnswer()
        if (hosts[address] !== undefined)
          await new Promise(resolve => signal.addEventListener('abort', resolve))
        throw new Error('the connection was refused')
      },
      async dialThrough(relay, { to }) {
        asked.push(relay)
        if (!willing.has(relay)) throw new Error('it has no link either')
        connect(to, relay)
      },
      greet: async () => {},
      hangUp: () => {},
    },
  })
  t.teardown(() => dialer.stop())
  return { clock, up, relays, willing, dials, asked, dialer }
}

const address = '/ip4/127.0.0.1/tcp/1'

t.test('a node that starts does not wait until a member that lost it tries again', async t => {
  const { clock, dials, dialer } = setting('z')
  dialer.start()
  await clock.advance(500)
  const startedAt = clock.now()
  dialer.setMembers([{ peerId: 'a', addresses: [address] }])
  await clock.advance(150)
  t.equal(dials.length, 1, 'it is dialled, although the smaller peer id dials first')
  t.ok((dials[0]?.at ?? 0) - startedAt >= 50, 'and had the time to do so, should it start as well')
})

t.test('of two that lose each other, the larger peer id lets the smaller one dial first', async t => {
  for (const { ownId, waits } of [
    { ownId: 'z', waits: true },
    { ownId: 'A', waits: false },
  ]) {
    const { clock, up, dials, dialer } = setting(ownId)
    up.add('a')
    dialer.start()
    dialer.setMembers([{ peerId: 'a', addresses: [address] }])
    await clock.advance(10_000)
    up.delete('a')
    dialer.onLinkChange('a')
    await clock.advance(900)
    t.equal(dials.length === 0, waits, `${ownId} ${waits ? 'waits' : 'dials at once'}`)
    await clock.advance(1000)
    t.ok(dials.length > 0, `${ownId} has dialled`)
  }
})

t.test('a member that comes back elsewhere is dialled there while its old address is silent', async t => {
  const gone = '/ip4/10.0.0.1/tcp/1'
  const { clock, dials, dialer } = setting('A', { [gone]: 'silent' })
  dialer.start()
  dialer.setMembers([{ peerId: 'a', addresses: [gone] }])
  await clock.advance(1000)
  t.equal(dials.length, 1)
  dialer.setMembers([{ peerId: 'a', addresses: [address, gone] }])
  await clock.advance(100)
  t.strictSame(
    dials.slice(0, 3).map(one => one.address),
    [gone, gone, address],
  )
})

const [docker, lan, outside] = ['172.17.0.1', '10.0.0.2', '192.0.2.1'].map(host => `/ip4/${host}/tcp/1`)

t.test(
  'an interface that leads nowhere does not delay the connection, and loopback is tried last',
  async t => {
    const { clock, up, dials, dialer } = setting('A', { [docker]: 'silent', [lan]: 'open' })
    dialer.start()
    dialer.setMembers([{ peerId: 'a', addresses: [address, docker, lan] }])
    await clock.advance(100)
    t.ok(up.has('a'))
    await clock.advance(10_000)
    t.same(
      dials.map(one => one.address),
      [docker, lan],
    )
  },
)

t.test(
  'a member is redialled first at the address that worked, although it does not announce it',
  async t => {
    const { clock, up, dials, dialer } = setting('A', { [lan]: 'silent', [outside]: 'open' })
    dialer.start()
    dialer.remember('a', `${outside}/p2p/a`)
    dialer.setMembers([{ peerId: 'a', addresses: [lan] }])
    await clock.advance(1000)
    t.ok(up.has('a'))
    t.same(
      dials.map(one => one.address),
      [outside],
    )
  },
)

function withRelays(host: 'silent' | 'busy') {
  const hosts: Record<string, 'silent' | 'busy' | 'open'> = { [lan]: host }
  const scene = setting('A', hosts)
  scene.up.add('leaf').add('full').add('other')
  scene.dialer.start()
  scene.dialer.setMembers([
    { peerId: 'leaf', addresses: [], isLeaf: true },
    { peerId: 'other', addresses: [] },
    { peerId: 'full', addresses: [] },
    { peerId: 'a', addresses: [lan] },
  ])
  return { ...scene, hosts }
}

t.test('a leaf relays only until a full member can, and that one only until a dial works', async t => {
  const { clock, relays, willing, asked, hosts, up } = withRelays('silent')
  willing.add('leaf')
  await clock.advance(900)
  t.same(asked, [], 'the direct dial has a head start')
  await clock.advance(200)
  t.same(asked, ['other', 'full', 'leaf'])
  t.equal(relays.get('a'), 'leaf')
  willing.add('full')
  await clock.advance(20_000)
  t.equal(relays.get('a'), 'full')
  asked.length = 0
  await clock.advance(600_000)
  t.same(asked, [], 'no other relay is better')
  hosts[lan] = 'open'
  await clock.advance(20_000)
  t.same([up.has('a'), relays.get('a')], [true, undefined])
})

t.test('a busy member is not relayed, unless its handshakes keep failing', async t => {
  const { clock, relays, willing, asked } = withRelays('busy')
  willing.add('full')
  await clock.advance(30_000)
  t.same(asked, [])
  await clock.advance(10_000)
  t.equal(relays.get('a'), 'full')
})

t.test('a caller waits only briefly for a silent address, and learns why no relay helped', async t => {
  const { clock, up, relays, willing, dialer } = setting('A', { [lan]: 'silent' })
  up.add('member')
  dialer.start()
  const reach = () =>
    dialer.reach({ peerId: 'a', addresses: [lan] }, { via: ['member'], signal: new AbortController().signal })
  const failed = t.rejects(reach(), {
    code: 'PEER_UNREACHABLE',
    message: `cannot connect to a: ${lan} does not answer; member does not relay to it: it has no link either`,
  })
  await clock.advance(6000)
  await failed
  willing.add('member')
  const reached = reach()
  await clock.advance(60)
  t.equal(relays.get('a'), 'member')
  await reached
  t.same(dialer.members(), [], 'this node does not relay to a peer that it has only visited')
})
