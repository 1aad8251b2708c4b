// Who is connected, and still cannot be dialled.
import t from 'tap'
import { createReachCheck } from '../../src/mesh/dialling/reach-check.ts'
import { createManualClock } from './manual-clock.ts'

t.test('a member that came by itself is dialled, and counts as out of reach after two failures', async t => {
  const clock = createManualClock()
  const connected = new Set(['dialled', 'open', 'second', 'closed'])
  const answering = new Set(['open 1', 'second 2'])
  const tries: string[] = []
  const check = createReachCheck({
    clock,
    dialer: {
      members: () => [...connected].map(peerId => ({ peerId, addresses: ['1', '2'] })),
      remember() {},
      workedAt: () => undefined,
    },
    wiring: {
      isUp: () => true,
      relayOf: () => undefined,
      dialledAt: peerId => (peerId === 'dialled' ? ['2'] : []),
      async probe(peerId, address) {
        tries.push(`${peerId} ${address}`)
        if (!answering.has(`${peerId} ${address}`)) throw new Error('refused')
      },
    },
  })
  t.teardown(() => check.stop())
  const undialable = (): readonly string[] => [...connected].filter(peerId => !check.isDialable(peerId))
  check.start()
  await clock.advance(10_000)
  t.same(tries, ['open 1', 'second 1', 'second 2', 'closed 1', 'closed 2'], 'each address, until one answers')
  t.same(undialable(), [], 'once may be chance')
  await clock.advance(10_000)
  t.same(undialable(), ['closed'])
  t.same(['closed', 'second'].map(check.dialErrorOf), [{ message: 'refused', hasAdvice: false }, undefined])
  t.same(tries.slice(5), ['closed 1', 'closed 2'], 'who answered is left alone')
  await clock.advance(60_000)
  t.same(tries.slice(7), ['closed 1', 'closed 2'], 'and who does not is tried once in a minute')
  answering.add('closed 2')
  await clock.advance(60_000)
  t.same(undialable(), [], 'somebody mended it')
  answering.delete('closed 2')
  // It is back before anybody looks.
  check.onLinkChange('closed')
  await clock.advance(20_000)
  t.same(undialable(), ['closed'], 'after each connection anew')
})

t.test('an outbound connection to another address proves nothing about the announced ones', async t => {
  const clock = createManualClock()
  const check = createReachCheck({
    clock,
    dialer: {
      members: () => ['outbound', 'inbound', 'moved'].map(peerId => ({ peerId, addresses: ['private'] })),
      remember() {},
      workedAt: peerId => (peerId === 'moved' ? 'gone' : 'public'),
    },
    wiring: {
      isUp: () => true,
      relayOf: () => undefined,
      dialledAt: peerId => (peerId === 'outbound' ? ['public'] : []),
      async probe(_, address) {
        if (address !== 'public') throw new Error('refused')
      },
    },
  })
  t.teardown(() => check.stop())
  check.start()
  await clock.advance(25_000)
  const verdictOf = (peerId: string) => [check.isDialable(peerId), check.unannouncedAddressOf(peerId)]
  t.same(verdictOf('outbound'), [true, 'public'])
  t.same(verdictOf('inbound'), [true, 'public'])
  t.same(verdictOf('moved'), [false, undefined])
})

t.test('the address that answers is remembered, unless the dialer already knows one', async t => {
  const clock = createManualClock()
  const worked = new Map([['known', 'earlier']])
  const check = createReachCheck({
    clock,
    dialer: {
      members: () => ['new', 'known', 'closed'].map(peerId => ({ peerId, addresses: ['1', '2'] })),
      remember: (peerId, address) => worked.set(peerId, address),
      workedAt: peerId => worked.get(peerId),
    },
    wiring: {
      isUp: () => true,
      relayOf: () => undefined,
      dialledAt: () => [],
      async probe(peerId, address) {
        if (peerId === 'closed' || address === '1') throw new Error('refused')
      },
    },
  })
  t.teardown(() => check.stop())
  check.start()
  await clock.advance(10_000)
  t.strictSame(Object.fromEntries(worked), { known: 'earlier', new: '2' })
})

t.test('the reported error is not that of the loopback address, which leads to this node', async t => {
  const clock = createManualClock()
  const addresses = ['/ip4/127.0.0.1/tcp/4001', '/ip6/::1/tcp/4001', '/ip4/10.0.0.5/tcp/4001']
  const check = createReachCheck({
    clock,
    wiring: {
      isUp: () => true,
      relayOf: () => undefined,
      dialledAt: () => [],
      probe: (_peerId, address) => Promise.reject(new Error(`${address} failed`)),
    },
    dialer: { members: () => [{ peerId: 'hidden', addresses }], remember() {}, workedAt: () => undefined },
  })
  check.start()
  t.teardown(check.stop)
  await clock.advance(25_000)
  t.equal(check.dialErrorOf('hidden')?.message, '/ip4/10.0.0.5/tcp/4001 failed')
})
