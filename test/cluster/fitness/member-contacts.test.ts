// Who hears whom: a member that this node does not reach may work, and only who has said something is believed.
import t from 'tap'
import { emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { createMemberContacts, type MemberContacts } from '../../../src/cluster/fitness/member-contacts.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { decodeJson, encodeJson } from '../../../src/core/json/json.ts'
import { silentLog } from '../../../src/core/log.ts'
import type { RpcHandler } from '../../../src/mesh/rpc.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** So many members, all in contact. `cut` ends that of two; a `silent` one is connected, and does not answer. */
function start(names: string, { notMet = '', older = '' } = {}) {
  const clock = createManualClock()
  const cuts = new Set([notMet])
  const silent = new Set<string>()
  const handlers = new Map<string, RpcHandler>()
  const listeners = new Map<string, (peerId: string, isConnected: boolean) => void>()
  let asked = 0
  const nodes = new Map(
    [...names].map(peerId => [
      peerId,
      { peerId, storageId: 's', name: peerId, role: 'full', state: 'active', addresses: [] } as const,
    ]),
  )
  const isCut = (a: string, b: string): boolean => cuts.has(a + b) || cuts.has(b + a)
  const saidBy = (peerId: string, report: Uint8Array): Uint8Array =>
    older.includes(peerId) ? encodeJson({ ...decodeJson<object>(report), lost: undefined }) : report
  const contactsOf = (self: string): MemberContacts => {
    const contacts = createMemberContacts({
      mesh: {
        peerId: self,
        relayOf: () => undefined,
        onPeerChange: listener => void listeners.set(self, listener),
      },
      rpc: {
        serve: (_, handler) => void handlers.set(self, handler),
        close() {},
        async request(peerId, _, body) {
          asked += 1
          if (silent.has(peerId) || silent.has(self)) throw new GlynError('TIMEOUT', `${peerId} is busy`)
          const answer = await handlers.get(peerId)?.(self, saidBy(self, body))
          return saidBy(peerId, answer ?? new Uint8Array())
        },
      },
      clock,
      log: silentLog,
      state: () => ({ ...emptyClusterState, nodes }),
      isHeard: peerId => !isCut(self, peerId),
    })
    contacts.start()
    return contacts
  }
  const all = Object.fromEntries([...names].map(name => [name, contactsOf(name)]))
  const change = (a: string, b: string, isConnected: boolean): void => {
    if (isConnected) cuts.delete(a + b)
    else cuts.add(a + b)
    listeners.get(a)?.(b, isConnected)
    listeners.get(b)?.(a, isConnected)
  }
  return {
    clock,
    silent,
    asked: () => asked,
    of(name: string): MemberContacts {
      const found = all[name]
      if (found === undefined) throw new Error(`there is no ${name}`)
      return found
    },
    cut: (a: string, b: string) => change(a, b, false),
    /** Of each member, as this one counts them. */
    lossesAt: (name: string) => [...names].map(other => all[name]?.lastingLossesOf(other)),
    heal: (a: string, b: string) => change(a, b, true),
  }
}

t.test('while all hear all, nobody says anything', async t => {
  const { clock, asked, of } = start('abc')
  await clock.advance(60_000)
  t.equal(asked(), 0)
  t.same(of('a').lostLinks(), [])
})

t.test('all learn at once that two have lost each other, and that it is over', async t => {
  const { clock, asked, of, cut, heal } = start('abcd')
  cut('a', 'b')
  await clock.advance(0)
  for (const name of 'abcd') t.same(of(name).lostLinks(), [['a', 'b']], name)
  t.same([...of('a').reachedBy('b')].sort(), ['c', 'd'])
  t.ok(of('a').isThere('b'))
  await clock.advance(60_000)
  for (const name of 'abcd') t.same(of(name).lostLinks(), [['a', 'b']], `${name}, a minute later`)
  heal('a', 'b')
  await clock.advance(2000)
  for (const name of 'abcd') t.same(of(name).lostLinks(), [], name)
  const before = asked()
  await clock.advance(60_000)
  t.equal(asked(), before)
})

t.test('that a link is back is heard also when nobody could say so in time', async t => {
  const { clock, silent, of, cut, heal } = start('abc')
  cut('a', 'b')
  await clock.advance(2000)
  for (const name of 'abc') silent.add(name)
  heal('a', 'b')
  await clock.advance(5000)
  t.same(of('c').lostLinks(), [['a', 'b']], 'nobody has taken it back')
  silent.clear()
  await clock.advance(2000)
  t.same(of('c').lostLinks(), [])
})

t.test(
  'a member that nobody reaches is no lost link, and neither is one of which nobody says anything',
  async t => {
    const { clock, of, cut } = start('abc')
    cut('a', 'b')
    cut('c', 'b')
    await clock.advance(2000)
    t.same(of('a').lostLinks(), [])
    t.notOk(of('a').isThere('b'))
    const other = start('abc')
    other.silent.add('c')
    other.cut('a', 'b')
    await other.clock.advance(2000)
    t.notOk(other.of('a').isThere('b'), 'c may reach it, or not')
    other.silent.delete('c')
    await other.clock.advance(2000)
    t.ok(other.of('a').isThere('b'))
    other.silent.add('c')
    await other.clock.advance(10_000)
    t.notOk(other.of('a').isThere('b'), 'that was long ago')
  },
)

t.test('a link counts as lost after a while, and as back after a longer one', async t => {
  const { clock, lossesAt, cut, heal } = start('abc')
  cut('a', 'b')
  await clock.advance(1500)
  t.same(lossesAt('c'), [0, 0, 0])
  await clock.advance(1500)
  for (const name of 'abc') t.same(lossesAt(name), [1, 1, 0], name)
  heal('a', 'b')
  await clock.advance(8000)
  t.same(lossesAt('c'), [1, 1, 0])
  t.same(lossesAt('a'), [0, 1, 0], 'what is over makes nobody give up a leadership')
  await clock.advance(5000)
  t.same(lossesAt('c'), [0, 0, 0])
})

t.test('short gaps do not add up to a lost link', async t => {
  const { clock, of, lossesAt, cut, heal } = start('abc')
  for (let gap = 0; gap < 5; gap += 1) {
    cut('a', 'b')
    await clock.advance(1500)
    heal('a', 'b')
    // A late answer.
    of('a').changed('b')
    of('b').changed('a')
    await clock.advance(100)
  }
  for (const name of 'abc') t.same(lossesAt(name), [0, 0, 0], name)
})

t.test('a link whose connections break as soon as they are made is lost', async t => {
  const { clock, lossesAt, cut, heal } = start('abc')
  for (let gap = 0; gap < 4; gap += 1) {
    heal('a', 'b')
    await clock.advance(50)
    cut('a', 'b')
    await clock.advance(950)
  }
  for (const name of 'abc') t.same(lossesAt(name), [1, 1, 0], name)
})

t.test('a short gap does not become a long one because its end is told late', async t => {
  const { clock, silent, of, lossesAt, cut, heal } = start('abc')
  cut('a', 'b')
  await clock.advance(500)
  silent.add('c')
  heal('a', 'b')
  await clock.advance(4000)
  t.same(of('c').lostLinks(), [['a', 'b']])
  t.same(lossesAt('c'), [0, 0, 0])
})

t.test('members that have never met have more time for it, and a way around meanwhile', async t => {
  const { clock, of, lossesAt } = start('abc', { notMet: 'ab' })
  await clock.advance(9000)
  t.same(of('a').reachedBy('b'), ['c'])
  t.same(lossesAt('c'), [0, 0, 0])
  await clock.advance(2000)
  t.same(lossesAt('c'), [1, 1, 0])
})

t.test('a member that was away meets the others one by one, and has lost none of them', async t => {
  const { clock, lossesAt, cut, heal } = start('abc')
  cut('a', 'b')
  cut('c', 'b')
  await clock.advance(20_000)
  heal('c', 'b')
  await clock.advance(5000)
  for (const name of 'abc') t.same(lossesAt(name), [0, 0, 0], name)
})
