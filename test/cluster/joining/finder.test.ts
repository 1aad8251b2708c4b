// Looking for others at addresses: names that stand for several hosts, hosts that say nothing, names that move.
import t from 'tap'
import { createFinder } from '../../../src/cluster/joining/finder.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { createManualClock, type ManualClock } from '../../mesh/manual-clock.ts'

/** A network in which hosts answer as `answers` says: with a peer id, an error, or nothing (undefined). */
function createHosts(clock: ManualClock) {
  const names: Record<string, readonly string[]> = {}
  const answers: Record<string, string | Error | undefined> = {}
  const connected = new Set<string>()
  const dials: string[] = []
  return {
    names,
    answers,
    connected,
    dials,
    mesh: {
      peerId: 'self',
      isConnected: (peerId: string) => connected.has(peerId),
      relayOf: () => undefined,
      async resolve(address: string) {
        const hosts = names[address]
        if (hosts === undefined) throw new GlynError('PEER_UNREACHABLE', `${address} has no address`)
        return hosts
      },
      connect(address: string, { signal }: { readonly signal: AbortSignal }) {
        dials.push(`${clock.now()} ${address}`)
        return new Promise<string>((resolve, reject) => {
          const answer = answers[address]
          if (typeof answer === 'string') {
            if (answer !== 'self') connected.add(answer)
            resolve(answer)
          } else if (answer instanceof Error) reject(answer)
          else signal.addEventListener('abort', () => reject(new Error(`${address}: nothing came`)))
        })
      },
    },
  }
}

t.test(
  'every host behind a name is dialled at once, and one that says nothing holds up no other',
  async t => {
    const clock = createManualClock()
    const hosts = createHosts(clock)
    hosts.names['nodes'] = ['a', 'b', 'c', 'own']
    Object.assign(hosts.answers, { a: undefined, b: 'peer-b', c: new Error('c: refused'), own: 'self' })
    const found: string[] = []
    const finder = createFinder({
      mesh: hosts.mesh,
      clock,
      addresses: ['nodes'],
      onFound: peerId => void found.push(peerId),
    })
    t.teardown(() => finder.stop())
    await clock.advance(10)
    t.same(hosts.dials, ['0 a', '0 b', '0 c', '0 own'])
    t.same([found, finder.peers()], [['peer-b'], ['peer-b']])
    t.equal(finder.hasTriedAll(), false, 'a may still answer')
    await clock.advance(1000)
    t.same(
      hosts.dials.slice(4),
      ['500 c'],
      'c is dialled again, a is still being dialled, b and this node are not',
    )
    await clock.advance(5000)
    t.equal(finder.hasTriedAll(), true)
    t.match(finder.obstacles(), ['a: nothing came', 'c: refused'])
    hosts.answers['a'] = 'peer-a'
    await clock.advance(10_000)
    t.same(finder.peers(), ['peer-a', 'peer-b'])
  },
)

t.test('a name is resolved again for as long as it is needed: it may stand for others then', async t => {
  const clock = createManualClock()
  const hosts = createHosts(clock)
  let isNeeded = true
  const finder = createFinder({
    mesh: hosts.mesh,
    clock,
    addresses: ['node-1'],
    isNeeded: () => isNeeded,
    onFound: () => {},
  })
  t.teardown(() => finder.stop())
  await clock.advance(0)
  t.match(finder.obstacles(), ['node-1 has no address'])
  hosts.names['node-1'] = ['old']
  hosts.answers['old'] = new Error('old: refused')
  await clock.advance(20_000)
  t.match(finder.obstacles(), ['old: refused'])
  hosts.names['node-1'] = ['new']
  hosts.answers['new'] = 'peer-1'
  await clock.advance(5000)
  t.same([finder.peers(), finder.obstacles()], [['peer-1'], []])
  isNeeded = false
  hosts.connected.clear()
  const before = hosts.dials.length
  await clock.advance(60_000)
  t.equal(hosts.dials.length, before)
})

t.test('one that is stopped while a name is being resolved looks no more', async t => {
  const clock = createManualClock()
  const { mesh } = createHosts(clock)
  const answer = Promise.withResolvers<readonly string[]>()
  let looks = 0
  const resolve = (): Promise<readonly string[]> => {
    looks += 1
    return answer.promise
  }
  const finder = createFinder({ mesh: { ...mesh, resolve }, clock, addresses: ['nodes'], onFound: () => {} })
  await clock.advance(10)
  finder.stop()
  answer.resolve([])
  await clock.advance(60_000)
  t.equal(looks, 1)
})
