// With a key database, an event usually reaches a follower before its key.
import t from 'tap'
import { TryAgain } from '../../../src/aggregates/journal.ts'
import { sealWithNamedKeys } from '../../../src/aggregates/named-keys.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { createSubjectKeys } from '../../../src/features/erasure/subject-keys.ts'
import { createRunnerReads } from '../../../src/readers/query/thread/runner-reads.ts'
import { createSubjectKey, referenceOf } from '../../../src/store/event-cipher.ts'
import { createMemoryKeyStore } from '../../../src/store/memory/memory-key-store.ts'

t.test('a query thread that lacks a key reads through the host, which fetches the key', async t => {
  const reads = createRunnerReads({
    post: () => reads.receive({ type: 'events', id: 1, events: [], throughIndex: 7 }),
    nextId: () => 1,
    routed: { take: () => undefined },
    eventsMax: 100,
  })
  let error = new GlynError('KEY_UNAVAILABLE', 'its key is not on this node')
  reads.use({
    readPartition() {
      throw error
    },
    close() {},
  })
  const range = { afterIndex: 0, readable: 7, limit: 100, last: undefined }
  t.match(await reads.read(1, range), { throughIndex: 7 })
  error = new GlynError('STORE_CORRUPT', 'the file is damaged')
  await t.rejects(reads.read(1, range), { code: 'STORE_CORRUPT' })
})

for (const [what, obstacle] of [
  ['lacks its key', { hasKey: false }],
  ['may have missed an erasure', { isReady: false }],
  ['withholds its key after a recovery', { isWithheld: true }],
])
  t.test(`a personal step of a run waits while the leader ${what}, and is then encrypted`, async t => {
    const leader = { hasKey: true, isReady: true, isWithheld: false, ...obstacle }
    const key = createSubjectKey(referenceOf('default', 'ann'), { type: 'customer', id: 'ann' })
    const store = createMemoryKeyStore()
    const receiveKey = () => store.join({ keys: [key], forgotten: [] })
    if (leader.hasKey) await receiveKey()
    const cipher = createSubjectKeys({
      scope: 'default',
      store,
      exchange: {
        isReady: () => leader.isReady,
        whenReady: async () => (leader.isReady = true),
        fetch: receiveKey,
      },
      recoveryGate: { withholds: () => leader.isWithheld, pass: async () => (leader.isWithheld = false) },
    })
    const run = {
      namedKeyOf: ({ data }) => (data === '{}' ? undefined : { key: key.id, rest: '{}', personal: ['name'] }),
    }
    const record = {
      aggregate: { type: 'glyn.process.fulfil', id: 'o1' },
      commandId: 'turn',
      firstSequence: 1,
      events: ['{"name":"Zebulon"}', '{}'].map(data => ({ type: 'Reacted', version: 1, data })),
    }
    const waiting = sealWithNamedKeys(cipher, run, record)
    t.ok(waiting instanceof TryAgain)
    await waiting.until()
    const sealed = sealWithNamedKeys(cipher, run, record)
    t.strictSame(sealed.keys, [key.id, undefined])
    t.notMatch(sealed.record.events[0].data, 'Zebulon')
  })
