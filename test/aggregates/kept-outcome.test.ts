// Commands that programs send by themselves keep their outcome, whatever it was: a retry is never a second command. So do
// retries of everybody, after an attempt that may still arrive.
import t, { type Test } from 'tap'
import { retriesKey } from '../../src/aggregates/outcomes.ts'
import type { CommandEnvelope } from '../../src/core/aggregate/command.ts'
import { limits } from '../../src/core/limits.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { counterAggregate, holdable, partition, type SingleHost, startSingleHost } from './single-host.ts'

async function withHost(t: Test, store = holdable(createMemoryStore())): Promise<SingleHost> {
  const solo = await startSingleHost({ store })
  t.teardown(() => {
    solo.store.release()
    return solo.stop()
  })
  return solo
}

const kept = (commandId: string, type: string, data: object = {}): CommandEnvelope => ({
  aggregate: { type: 'counter', id: 'a' },
  command: { type, data },
  commandId,
  metadata: {},
  keepsOutcome: true,
})

t.test('a rejection stays one, after the state has changed and after a restart', async t => {
  const store = holdable(createMemoryStore())
  const solo = await startSingleHost({ store })
  const taking = kept('take-1', 'Add', { by: -1 })
  const first = await solo.host.execute(partition, taking)
  t.match(first, { type: 'rejected', commandId: 'take-1', code: 'below_zero', details: { total: 0 } })
  await solo.add('a', 5)
  t.strictSame(await solo.host.execute(partition, taking), first)
  await solo.stop()
  const next = await withHost(t, store)
  t.strictSame(await next.host.execute(partition, taking), first)
  t.match(await next.load('a'), { state: { total: 5 }, sequence: 1 }, 'it is no event of the aggregate')
  t.match(await next.host.execute(partition, kept('take-2', 'Add', { by: -1 })), { type: 'accepted' })
})

t.test('without the wish a rejection is decided afresh, and stores nothing', async t => {
  const solo = await withHost(t)
  const { keepsOutcome: _, ...taking } = kept('take-1', 'Add', { by: -1 })
  t.match(await solo.host.execute(partition, taking), { type: 'rejected' })
  t.equal(solo.store.statistics().events, 0)
  await solo.add('a', 5)
  t.match(await solo.host.execute(partition, taking), { type: 'accepted' })
})

t.test('that there was nothing to do stays so, too', async t => {
  const solo = await withHost(t)
  await solo.add('a', 5)
  const look = kept('look-1', 'Look')
  t.match(await solo.host.execute(partition, look), {
    type: 'accepted',
    events: [],
    sequence: 1,
    replayed: false,
  })
  await solo.add('a', 5)
  t.match(await solo.host.execute(partition, look), {
    type: 'accepted',
    events: [],
    sequence: 1,
    replayed: true,
  })
})

t.test('accepted commands are as always, and two at the same time are one', async t => {
  const solo = await withHost(t)
  solo.store.hold()
  const adding = [1, 2].map(() => solo.host.execute(partition, kept('add-1', 'Add', { by: 1 })))
  const taking = [1, 2].map(() => solo.host.execute(partition, kept('take-1', 'Add', { by: -9 })))
  solo.store.release()
  t.match(await Promise.all(adding), [{ sequence: 1 }, { sequence: 1, replayed: true }])
  t.match(await Promise.all(taking), [{ code: 'below_zero' }, { code: 'below_zero' }])
  t.equal(solo.store.statistics().events, 2, 'the event, and what is kept of the rejection')
})

t.test('a rejection that is based on what is not committed waits for it', async t => {
  const solo = await withHost(t)
  solo.store.hold()
  const adding = solo.add('a', 1)
  const taking = solo.host.execute(partition, kept('take-1', 'Add', { by: -2 }))
  let isAnswered = false
  void taking.then(() => {
    isAnswered = true
  })
  await new Promise(resolve => setTimeout(resolve, 50))
  t.notOk(isAnswered)
  solo.store.release()
  await adding
  t.match(await taking, { type: 'rejected', message: 'total is 1' })
})

t.test('events that fit no entry together are a rejection too', async t => {
  const solo = await withHost(t)
  const adding = kept('much-1', 'AddTooMuch')
  const first = await solo.host.execute(partition, adding)
  t.match(first, { type: 'rejected', code: 'MESSAGE_TOO_LARGE' })
  t.strictSame(await solo.host.execute(partition, adding), first)
  t.match(await solo.load('a'), { sequence: 0 })
  t.match(await solo.host.execute(partition, kept('add-1', 'Add', { by: 1 })), {
    type: 'accepted',
    sequence: 1,
  })
})

t.test('code that throws has no outcome that could be kept', async t => {
  const solo = await withHost(t)
  await t.rejects(solo.host.execute(partition, kept('throw-1', 'Throw')), { code: 'AGGREGATE_FAILED' })
  t.equal(solo.store.statistics().events, 0)
})

/** As a caller sends it, and `retry` as it sends it again after no answer. */
const taking = (commandId: string, { id = 'a', ...more }: { id?: string; retry?: boolean } = {}) => ({
  aggregate: { type: 'counter', id },
  command: { type: 'Add', data: { by: -1 } },
  commandId,
  metadata: {},
  ...more,
})

t.test('after a retry was rejected no other attempt takes effect, not on the next leader either', async t => {
  const store = holdable(createMemoryStore())
  const solo = await startSingleHost({ store })
  const refused = { type: 'rejected', commandId: 'take-1', code: 'below_zero', details: { total: 0 } }
  t.match(await solo.host.execute(partition, taking('take-1', { retry: true })), refused)
  await solo.add('a', 5)
  t.match(
    await solo.host.execute(partition, taking('take-1')),
    refused,
    'the first attempt, which comes late',
  )
  t.match(await solo.host.execute(partition, taking('take-1', { retry: true })), refused)
  await solo.stop()
  const next = await withHost(t, store)
  t.match(await next.host.execute(partition, taking('take-1')), refused)
  t.match(await next.load('a'), { state: { total: 5 }, sequence: 1 }, 'it is no event of the aggregate')
  t.match(await next.host.execute(partition, taking('take-2')), { type: 'accepted' })
})

t.test(
  'what is kept is found when the aggregate was forgotten and is loaded again, from a snapshot too',
  async t => {
    const aggregate = counterAggregate({ snapshotEvery: 2 })
    const solo = await startSingleHost({ aggregate, cache: { actorsMax: 1 } })
    t.teardown(() => solo.stop())
    for (const round of [1, 2, 3, 4, 5]) {
      const id = `take-${round}`
      const refused = await solo.host.execute(partition, taking(id, { retry: true }))
      t.match(refused, { type: 'rejected' })
      await solo.add('a', 1)
      await solo.add('other', 1)
      t.same(await solo.host.execute(partition, taking(id)), refused)
      t.match(await solo.host.execute(partition, taking(`back-${round}`)), { type: 'accepted' })
    }
  },
)

t.test('what is kept is found, of however many aggregates', async t => {
  for (const count of [1, 500, 501]) {
    const store = holdable(createMemoryStore())
    const solo = await startSingleHost({ store })
    const ids = Array.from({ length: count }, (_, number) => `a-${number}`)
    for (const id of ids) await solo.host.execute(partition, taking('take', { id, retry: true }))
    for (const id of [...ids, 'other']) await solo.add(id, 5)
    await solo.stop()
    const next = await startSingleHost({ store })
    const late = await Promise.all(ids.map(id => next.host.execute(partition, taking('take', { id }))))
    t.same(new Set(late.map(({ type }) => type)), new Set(['rejected']), `${count}`)
    t.match(await next.host.execute(partition, taking('take', { id: 'other' })), { type: 'accepted' })
    await next.stop()
  }
})

t.test('an id counts for each aggregate by itself', async t => {
  const solo = await withHost(t)
  t.match(await solo.host.execute(partition, taking('transfer', { retry: true })), { type: 'rejected' })
  await solo.add('b', 5)
  t.match(await solo.host.execute(partition, taking('transfer', { id: 'b' })), {
    type: 'accepted',
    sequence: 2,
  })
  t.match(await solo.host.execute(partition, taking('transfer', { id: 'c', retry: true })), {
    type: 'rejected',
  })
})

t.test('a retry is answered when its rejection is durable, and who comes meanwhile waits for it', async t => {
  const solo = await withHost(t)
  solo.store.hold()
  const answers: string[] = []
  const retried = solo.host.execute(partition, taking('take-1', { retry: true }))
  const late = solo.host.execute(partition, taking('take-1'))
  const adding = solo.add('a', 5)
  const later = solo.host.execute(partition, taking('take-1'))
  for (const [name, sent] of Object.entries({ retried, late, later }))
    void sent.then(({ type }) => answers.push(`${name} ${type}`))
  await new Promise(resolve => setTimeout(resolve, 50))
  t.same(answers, [])
  solo.store.release()
  await Promise.all([retried, late, adding, later])
  t.same(answers.toSorted(), ['late rejected', 'later rejected', 'retried rejected'])
  t.match(await solo.load('a'), { state: { total: 5 } })
})

t.test('a retry that meets the first attempt under way has its outcome', async t => {
  const solo = await withHost(t)
  await solo.add('a', 1)
  solo.store.hold()
  const first = solo.host.execute(partition, taking('take-1'))
  const retried = solo.host.execute(partition, taking('take-1', { retry: true }))
  solo.store.release()
  t.match(await first, { type: 'accepted', sequence: 2, replayed: false })
  t.match(await retried, { type: 'accepted', sequence: 2, replayed: true })
})

t.test('a retry that meets a rejection which is not logged logs its own', async t => {
  const solo = await withHost(t)
  const first = solo.host.execute(partition, taking('take-1'))
  const retried = solo.host.execute(partition, taking('take-1', { retry: true }))
  t.match(await Promise.all([first, retried]), [{ type: 'rejected' }, { type: 'rejected' }])
  await solo.add('a', 5)
  t.match(await solo.host.execute(partition, taking('take-1')), { type: 'rejected' })
})

t.test('a retry that had nothing to do keeps that', async t => {
  const solo = await withHost(t)
  const command = { type: 'Set', data: { to: 0 } }
  const setting = { ...taking('set-1'), command }
  t.match(await solo.host.execute(partition, { ...setting, retry: true }), { type: 'accepted', events: [] })
  await solo.add('a', 5)
  t.match(await solo.host.execute(partition, setting), { type: 'accepted', events: [], replayed: true })
  t.match(await solo.load('a'), { state: { total: 5 } })
})

t.test('of a rejection only what is small is kept, and the caller gets all of it', async t => {
  const solo = await withHost(t)
  const much = { ...taking('much-1'), command: { type: 'RefuseAtLength', data: {} } }
  const first = await solo.host.execute(partition, { ...much, retry: true })
  t.match(first, { type: 'rejected', code: 'too_long', details: { text: /^x+$/ } })
  const again = await solo.host.execute(partition, much)
  t.match(again, { type: 'rejected', code: 'too_long', message: 'it is long' })
  t.notOk('details' in again)
})

t.test('names of any length and form have a place of their own', async t => {
  const long = 'ü'.repeat(128)
  const keys = [
    { type: 'a/b', id: 'c' },
    { type: 'a', id: 'b/c' },
    { type: long, id: long },
    { type: long, id: long.replace(/.$/, 'xx') },
  ].map(retriesKey)
  t.equal(new Set(keys.map(({ id }) => id)).size, keys.length)
  for (const { id } of keys) t.ok(Buffer.byteLength(id) <= limits.nameBytesMax)
})
