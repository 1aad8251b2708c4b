// The key copy (`--keys-to`) of running nodes: it keeps up, survives faults, and loses the keys of forgotten subjects.

import t from 'tap'
import {
  encodeKeyObject,
  keyObjectName,
  recentGroup,
} from '../../../src/features/archive/keys/key-objects.ts'
import { deleteKeyCopy } from '../../../src/features/archive/keys/read-key-copy.ts'
import { createSubjectKey, referenceOf } from '../../../src/store/event-cipher.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import {
  archiveOf,
  copiedKeys,
  customer,
  isInKeyCopy,
  keyTextOf,
  locations,
  note,
  startCluster,
  withKeyCopy,
  writerOf,
} from './customers.ts'

const problemsOf = async (world: World): Promise<string> =>
  (await (await writerOf(world)).status()).problems.join('\n')

t.test('keys are copied while commands keep coming', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', withKeyCopy)
    const acknowledgedAt: number[] = []
    for (let number = 0; number < 60; number += 1) {
      await note(a, `c-${number}`)
      acknowledgedAt.push(world.clock.wallTime())
      await world.advance(1000)
    }
    const archive = await archiveOf(a)
    const untilMs = Date.parse(archive?.completeUntil ?? '')
    t.ok(world.clock.wallTime() - untilMs < 15_000, 'completeUntil keeps up')
    t.ok(
      world.clock.wallTime() - Date.parse(archive?.keys?.copiedAt ?? '') < 15_000,
      'status has the age of the copy',
    )
    world.kill('a')
    await world.restore('new', locations)
    const restored = await world.start('new', { aggregates: [customer] })
    const last = acknowledgedAt.findLastIndex(timeMs => timeMs <= untilMs)
    for (const id of ['c-0', `c-${last}`])
      t.match(await restored.loadEvents('customer', id), [{ data: { text: `secret of ${id}` } }])
  }),
)

t.test('a key location that does not answer stops completeUntil, but not the archive', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', withKeyCopy)
    await note(a, 'ann')
    await world.advance(15_000)
    world.bucket(locations.keys).fault = () => 'hang'
    const hungAtMs = world.clock.wallTime()
    await note(a, 'bob')
    await world.advance(100_000)
    await note(a, 'eve')
    const lastMs = world.clock.wallTime()
    await world.advance(30_000)
    const archive = await archiveOf(a)
    t.ok(Date.parse(archive?.restorePoint ?? '') > lastMs, 'events are still archived')
    t.ok(Date.parse(archive?.completeUntil ?? '') <= hungAtMs)
    t.match(await problemsOf(world), /newest keys are not copied to s3:\/\/keys \(the copy is 2 min.* old\)/)
    t.equal((await a.status()).problems.length, 1, 'the archive itself has no problem')
    await t.rejects(a.archive.sync({ timeoutMs: 5000 }), { message: /s3:\/\/keys/ })

    world.bucket(locations.keys).fault = undefined
    await world.advance(90_000)
    t.ok(Date.parse((await archiveOf(a))?.completeUntil ?? '') > lastMs, 'copying resumes without a restart')
    t.ok((await copiedKeys(world, a.clusterId)).has('eve'))
    t.equal(await problemsOf(world), '')
  }),
)

t.test('forget is complete only when the key has left the copy, whichever member is asked', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, ['a', 'b', 'c'])
    const writer = await writerOf(world)
    const other = nodes.find(node => node !== writer) ?? writer
    const reader = await world.start('reader', { aggregates: [customer], role: 'query' })
    for (const id of ['ann', 'bob']) await note(other, id)
    await other.archive.sync()
    const [ann, bob] = [keyTextOf(world, 'a', 'ann'), keyTextOf(world, 'a', 'bob')]
    t.ok(isInKeyCopy(world, ann))
    t.match(await other.forget('ann'), {
      complete: true,
      keyCopy: { location: locations.keys, isRemoved: true },
    })
    t.notOk(isInKeyCopy(world, ann))

    world.bucket(locations.keys).fault = () => {
      throw new Error('no route to host')
    }
    const pending = { complete: false, keyCopy: { isRemoved: false, problem: /no route to host/ } }
    t.match(await other.forget('bob'), pending)
    t.match(await reader.forgetStatus('bob'), pending, 'also through a member without --keys-to')
    t.ok(isInKeyCopy(world, bob))
    world.bucket(locations.keys).fault = undefined
    await world.advance(20_000)
    t.notOk(isInKeyCopy(world, bob), 'the removal is retried automatically')
    t.match(await reader.forgetStatus('bob'), { complete: true })
  }),
)

t.test('completeUntil waits for keys that only other members have', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, ['a', 'b', 'c'])
    const writer = await writerOf(world)
    // This is the state after the writer has missed the message with a new key.
    const key = createSubjectKey(referenceOf('default', 'ann'), { type: 'customer', id: 'ann' })
    for (const node of nodes)
      if (node !== writer) await world.diskOf(node.peerId).keys.join({ keys: [key], forgotten: [] })
    await writer.archive.sync()
    t.ok((await copiedKeys(world, writer.clusterId)).has('ann'))
  }),
)

t.test('deleted, damaged and cold objects are noticed and rewritten in an idle cluster', async t => {
  const faults = {
    deleted: (world: World, name: string) => world.bucket(locations.keys).objects.delete(name),
    'one bit changed': (world: World, name: string) => world.bucket(locations.keys).flipBit(name, 20),
    'moved to a cold class': (world: World, name: string) =>
      world.bucket(locations.keys).cold.set(name, 'GLACIER'),
  }
  for (const [what, damage] of Object.entries(faults))
    await onVirtualTime(t, async world => {
      const a = await world.start('a', withKeyCopy)
      await note(a, 'ann')
      await a.archive.sync()
      for (const name of world.bucket(locations.keys).names()) damage(world, name)
      await world.advance(75_000)
      const copy = await copiedKeys(world, a.clusterId)
      t.same([copy.has('ann'), copy.damaged], [true, []], what)
      t.match(world.logs.join('\n'), /warn key copy: .* is being rewritten/)
    })
})

t.test('a lost copy that cannot be rewritten is never called complete', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', withKeyCopy)
    await note(a, 'ann')
    await a.archive.sync()
    const bucket = world.bucket(locations.keys)
    bucket.objects.clear()
    bucket.fault = ({ operation }) => {
      if (operation === 'create') throw new Error('quota exceeded')
    }
    await world.advance(150_000)
    t.equal((await archiveOf(a))?.completeUntil, null)
    t.match(await problemsOf(world), /keys are not copied.*quota exceeded/)
  }),
)

t.test('a key location that forbids deletion is a problem, and still gets new keys', t =>
  onVirtualTime(t, async world => {
    world.bucket(locations.keys).forbidsDeletion = true
    const a = await world.start('a', withKeyCopy)
    await note(a, 'ann')
    await world.advance(90_000)
    t.match(await problemsOf(world), /old key copies stay in s3:\/\/keys.*forbids deletion.*DeleteObject/)
    const count = world.bucket(locations.keys).objects.size
    await world.advance(300_000)
    t.equal(world.bucket(locations.keys).objects.size, count, 'an idle cluster writes nothing more')
    await note(a, 'bob')
    await a.archive.sync()
    t.ok((await copiedKeys(world, a.clusterId)).has('bob'))
    t.match(await a.forget('ann'), { complete: false, keyCopy: { problem: /forbids deletion/ } })
  }),
)

t.test('with a versioned key location, forget stays unfinished, also after a restart', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(locations.keys)
    const { open } = bucket
    bucket.open = (...all) => {
      const store = open(...all)
      return { ...store, remove: (...of) => store.remove(...of).then(() => ({ isVersionKept: true })) }
    }
    const a = await world.start('a', withKeyCopy)
    await note(a, 'ann')
    await world.advance(90_000)
    t.match(await problemsOf(world), /old key copies stay in s3:\/\/keys.*versioning turned on/)
    const unfinished = { complete: false, keyCopy: { problem: /versioning turned on/ } }
    t.match(await a.forget('ann'), unfinished)
    await world.stop('a')
    t.match(await (await world.start('a', withKeyCopy)).forget('ann'), unfinished)
  }),
)

t.test('forget names the keys of the cluster that this one was restored from, and leaves them', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('old', withKeyCopy)
    await note(old, 'ann')
    await old.archive.sync()
    world.kill('old')
    await world.restore('new', locations)
    const restored = await world.start('new', withKeyCopy)
    const report = await restored.forget('ann')
    t.same(report.keyCopy?.otherClusters, [old.clusterId])
    t.match(report.notReached[0]?.text, `glyn-node archive delete-keys s3://keys --cluster ${old.clusterId}`)
    t.ok((await copiedKeys(world, old.clusterId)).has('ann'))
    t.notOk((await copiedKeys(world, restored.clusterId)).has('ann'))
  }),
)

t.test('status names the keys of the old cluster while they can decrypt a forgotten subject', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('old', withKeyCopy)
    for (const id of ['ann', 'gone']) await note(old, id)
    await old.forget('gone')
    await old.archive.sync()
    world.kill('old')
    await world.restore('new', locations)
    let restored = await world.start('new', withKeyCopy)
    async function oldKeysAfter(waitMs: number) {
      await world.advance(waitMs)
      return (await restored.status()).problems.filter(text => text.includes('keys'))
    }
    await note(restored, 'newcomer')
    await restored.forget('newcomer')
    t.same(await oldKeysAfter(70_000), [], 'the old copy has no key of either subject')

    await restored.forget('ann', { until: 'due' })
    const advice = [`archive delete-keys s3://keys --cluster ${old.clusterId}`]
    t.match(await oldKeysAfter(15_000), advice)
    await world.stop('new')
    restored = await world.start('new', withKeyCopy)
    t.match(await oldKeysAfter(15_000), advice, 'also after a restart')

    const store = world.bucket(locations.keys).open('operator', world.clock)
    await deleteKeyCopy(store, { cluster: old.clusterId, signal: new AbortController().signal })
    t.same(await oldKeysAfter(70_000), [])
  }),
)

t.test('a hung location of old keys is not searched again, because each call would block a thread', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('old', withKeyCopy)
    await note(old, 'ann')
    await old.archive.sync()
    world.kill('old')
    await world.restore('new', locations)
    const restored = await world.start('new', withKeyCopy)
    await restored.forget('ann', { until: 'due' })
    await world.advance(15_000)
    const bucket = world.bucket(locations.keys)
    // The cluster's own key copy lists only its own folder.
    const isSearch = ({ operation, name }) => operation === 'list' && name === ''
    bucket.calls = []
    bucket.fault = call => isSearch(call) && 'hang-forever'
    await world.advance(240_000)
    t.equal(bucket.calls.filter(isSearch).length, 1)
  }),
)

t.test('members with different key locations are a problem', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', withKeyCopy)
    await world.start('b', { aggregates: [], archive: locations.archive })
    await world.advance(30_000)
    t.match(
      (await a.status()).problems.join('\n'),
      /has no key location.*start all members with the same --keys-to/,
    )
  }),
)

t.test('a key location inside the archive is refused, whatever the URL parameters are', t =>
  onVirtualTime(t, async world => {
    const endpoint = '?endpoint=http://127.0.0.1:9'
    const options = { archive: `s3://bucket/bank${endpoint}`, keysTo: `s3://bucket/bank/keys${endpoint}` }
    await t.rejects(world.start('a', options), { code: 'INVALID_ARGUMENT', message: /overlaps the archive/ })
  }),
)

t.test('forget is not complete if the writer dies before it confirms the removal', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, ['a', 'b', 'c'])
    const writer = await writerOf(world)
    const reader = await world.start('reader', { aggregates: [customer], role: 'query' })
    await note(writer, 'ann')
    await writer.archive.sync()
    world.bucket(locations.keys).fault = () => 'hang'
    const forgetting = reader.forget('ann')
    await world.advance(2000)
    world.kill(writer.peerId)
    t.equal((await forgetting).complete, false)
  }),
)

t.test('sync fails if an object in the middle of the archive is gone and cannot be rewritten', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', withKeyCopy)
    for (const id of ['ann', 'bob', 'eve', 'joe']) {
      await note(a, id)
      await a.archive.sync()
    }
    const bucket = world.bucket(locations.archive)
    bucket.objects.delete(bucket.names().find(name => name.endsWith('0000000002-0000000002')) ?? '')
    bucket.fault = ({ operation, name }) => {
      if (operation === 'create' && name.includes('0000000002-')) throw new Error('quota exceeded')
    }
    await t.rejects(a.archive.sync({ timeoutMs: 5000 }), { message: /0000000002 is missing/ })
  }),
)

t.test('repair also replaces a missing newest object', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', withKeyCopy)
    for (const id of ['ann', 'bob']) {
      await note(a, id)
      await a.archive.sync()
    }
    const bucket = world.bucket(locations.archive)
    bucket.objects.delete(bucket.names().at(-1) ?? '')
    await a.archive.repair()
    world.kill('a')
    t.equal((await world.restore('new', locations)).events, 2)
  }),
)

for (const [flag, options] of [
  ['--keys-to', { aggregates: [], archive: locations.archive }],
  ['--archive and --keys-to', { aggregates: [customer] }],
] as const)
  t.test(`forget stays pending on a writer that was restarted without ${flag}`, t =>
    onVirtualTime(t, async world => {
      await note(await world.start('a', withKeyCopy), 'ann')
      await world.advance(15_000)
      const key = keyTextOf(world, 'a', 'ann')
      await world.stop('a')
      const a = await world.start('a', options)
      const pending = { complete: false, keyCopy: { location: locations.keys, problem: /without --keys-to/ } }
      t.match(await a.forget('ann'), pending)
      t.match(await a.forgetStatus('ann'), pending)
      t.ok(isInKeyCopy(world, key))
      await a.archive.confirmOff()
      t.match(await a.forgetStatus('ann'), { complete: true }, 'until an operator gives up the copy')
    }),
  )

t.test('a node that lacks an erasure of its key copy names the cause, and both repairs work', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', withKeyCopy)
    await note(a, 'ann')
    await a.archive.sync()
    // The copy is ahead of the node, as if its data directory had been set back.
    const erasure = encodeKeyObject([{ keys: [], forgotten: [referenceOf('default', 'ann')] }])
    const name = keyObjectName(a.clusterId, recentGroup, world.clock.wallTime(), 0)
    world.bucket(locations.keys).objects.set(name, erasure)
    const advice =
      /1 subject as forgotten .*was set back.*forget them again, or restore the archive with --keys/
    await t.rejects(a.archive.sync({ timeoutMs: 5000 }), { message: advice })
    t.match(await problemsOf(world), advice)
    await world.advance(90_000)
    t.match(await problemsOf(world), /Fix that cause/)
    t.notOk((await copiedKeys(world, a.clusterId)).has('ann'), 'a restore gets no key')

    await a.forget('ann')
    await a.archive.sync()
    t.equal(await problemsOf(world), '')
  }),
)
