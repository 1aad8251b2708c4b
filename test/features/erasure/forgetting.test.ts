// What `forget` says of members that do not answer, and of logs that nobody leads just now.
import t from 'tap'
import { createMemberCalls, type MemberCallsInit } from '../../../src/cluster/member-calls.ts'
import { encodeJson } from '../../../src/core/json/json.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createErasure, type ErasureInit } from '../../../src/features/erasure/erasure.ts'
import { formatKnownKeys } from '../../../src/features/erasure/known-keys-codec.ts'
import type { Rpc } from '../../../src/mesh/rpc.ts'
import { referenceOf } from '../../../src/store/event-cipher.ts'
import { createMemoryKeyStore } from '../../../src/store/memory/memory-key-store.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const subject = referenceOf('default', 'person')
const key = {
  id: 'k'.repeat(22),
  subject,
  aggregate: { type: 'customer', id: '1' },
  key: Buffer.alloc(32, 1),
}

/** The member `self` among others, which say what `answer` returns. All aggregates are in partition 1. */
function startMember(others: readonly string[], answer: (peerId: string, method: string) => object) {
  const clock = createManualClock()
  const store = createMemoryKeyStore()
  const served = new Map<string, Parameters<Rpc['serve']>[1]>()
  const facts = { leads: false, tombstones: 0 }
  const rpc: Pick<Rpc, 'serve' | 'request'> = {
    serve: (method, serve) => void served.set(method, serve),
    request: async (peerId, method) => encodeJson(answer(peerId, method)) as Uint8Array<ArrayBuffer>,
  }
  const erasure = createErasure({
    self: 'self',
    scope: 'default',
    store,
    members: createMemberCalls({ self: 'self', rpc } as MemberCallsInit),
    clock,
    log: silentLog,
    hasSubjects: true,
    listMembers: () => ['self', ...others].map(peerId => ({ peerId, name: peerId })),
    partitionOf: () => 1,
    whenLocated: () => undefined,
    leads: () => facts.leads,
    async execute() {
      facts.tombstones += 1
    },
    onForgotten() {},
  } as Partial<ErasureInit> as ErasureInit)
  async function forget() {
    const forgotten = erasure.forget('person', { timeoutMs: 600 })
    await clock.advance(600)
    return await forgotten
  }
  return { erasure, store, clock, served, facts, forget }
}

t.test('who has confirmed has forgotten, also when it does not answer later', async t => {
  const asked = new Map<string, number>()
  const { forget } = startMember(['slow', 'away'], (peerId, method) => {
    if (method === 'subject.status') return { state: 'remembers', keys: 1, untold: 0 }
    const times = (asked.get(peerId) ?? 0) + 1
    asked.set(peerId, times)
    if (peerId === 'away') throw new Error('nobody there')
    if (times > 1) throw new Error('too slow')
    return { state: 'forgotten', keys: 1, untold: 0 }
  })
  const report = await forget()
  t.ok((asked.get('slow') ?? 0) > 1, 'it was asked again, because another is missing')
  t.equal(report.complete, false)
  t.match(report.members, [
    { name: 'away', state: 'unknown', keys: null, untold: null, error: 'nobody there' },
    { name: 'self', state: 'forgotten', error: null },
    { name: 'slow', state: 'forgotten', keys: 1, untold: null, error: 'too slow' },
  ])
})

t.test('a subject that it has no key of: members that are silent are asked once more', async t => {
  const forgetAfter = (silences: number) => {
    let asked = 0
    const { erasure } = startMember(['other'], () => {
      asked += 1
      if (asked <= silences) throw new Error('too slow')
      return { state: 'remembers', keys: 0, untold: 0 }
    })
    return erasure.forget('person', { timeoutMs: 600 })
  }
  await t.rejects(forgetAfter(1), { code: 'ENTITY_NOT_FOUND', message: /on the 2 of 2 members/ })
  await t.rejects(forgetAfter(2), { code: 'UNAVAILABLE', message: /^only 1 of 2 members reported/ })
})

t.test('while nobody leads an aggregate, its log does not say so yet', async t => {
  const other = { state: 'forgotten', keys: 1, untold: 0, logs: [{ partition: 1, keys: 1, told: 0 }] }
  const { erasure, store, facts, forget } = startMember(['other'], () => other)
  await store.join({ keys: [key], forgotten: [] })
  const meanwhile = await forget()
  t.equal(meanwhile.complete, false)
  t.strictSame(
    meanwhile.members,
    ['other', 'self'].map(name => ({
      peerId: name,
      name,
      state: 'forgotten',
      keys: 1,
      untold: 1,
      error: null,
    })),
  )

  facts.leads = true
  erasure.roleChanged(1, { isLeader: true, canServe: true })
  t.match(await forget(), { complete: true, members: [{ untold: 0 }, { untold: 0 }] })
  t.equal(facts.tombstones, 1)
  facts.leads = false
  t.equal((await forget()).complete, true, 'what was written stays written')
})

t.test('a member of an older release is taken at its word', async t => {
  const { store, forget } = startMember(['old'], () => ({ state: 'forgotten', keys: 1, untold: 0 }))
  await store.join({ keys: [key], forgotten: [] })
  t.equal((await forget()).complete, true)
})

t.test('a leader that gets a key only when it is destroyed tells its aggregate, too', async t => {
  const { clock, served, facts } = startMember(['other'], () => ({}))
  facts.leads = true
  const known = formatKnownKeys({ keys: [{ ...key, key: null }], forgotten: [subject] })
  await served.get('keys.put')?.('other', encodeJson(known))
  await clock.advance(1)
  t.equal(facts.tombstones, 1)
})
