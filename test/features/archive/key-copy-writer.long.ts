// Writers of the key copy whose nodes know different keys: no key is lost, and no forgotten key stays.
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { KeyCopyWriter } from '../../../src/features/archive/keys/key-copy-writer.ts'
import { recentKeysMax } from '../../../src/features/archive/keys/recent-keys.ts'
import { formatKnownKeys } from '../../../src/features/erasure/known-keys-codec.ts'
import { referenceOf } from '../../../src/store/event-cipher.ts'
import type { SubjectKey } from '../../../src/store/key-store.ts'
import { createMemoryKeyStore } from '../../../src/store/memory/memory-key-store.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { copiedKeys, isInKeyCopy, locations } from './customers.ts'

const cluster = '0199f0c1-7b7e-7c4c-9d5e-2b1f6a3c8d01'
const textOf = ({ key }: SubjectKey): string => Buffer.from(key ?? []).toString('base64url')

function keyOf(world: World, id: string): SubjectKey {
  const bytes = (length: number) => Uint8Array.from({ length }, () => Math.floor(256 * world.random()))
  const subject = referenceOf('default', id)
  return {
    id: Buffer.from(bytes(16)).toString('base64url'),
    subject,
    aggregate: { type: 'customer', id },
    key: bytes(32),
  }
}

function createWriter(world: World, keys = createMemoryKeyStore()) {
  const { clock, random } = world
  const store = world.bucket(locations.keys).open('writer', clock)
  const { signal } = new AbortController()
  const writer = new KeyCopyWriter({ store, keys, cluster, clock, random, log: silentLog, signal })
  return {
    keys,
    writer,
    async add(fresh: readonly SubjectKey[]) {
      await keys.join({ keys: fresh, forgotten: [] })
      writer.noteNewKeys(fresh)
    },
    forget: ({ subject }: SubjectKey) => keys.join({ keys: [], forgotten: [subject] }),
    update: () => writer.update({ mustList: true }),
  }
}

t.test('a new writer keeps the keys and the forgotten subjects that it does not know', t =>
  onVirtualTime(t, async world => {
    const [ann, bob, eve] = ['ann', 'bob', 'eve'].map(id => keyOf(world, id)) as [
      SubjectKey,
      SubjectKey,
      SubjectKey,
    ]
    const first = createWriter(world)
    await first.add([ann, bob])
    await first.forget(bob)
    await first.update()

    const second = createWriter(world)
    await second.add([bob, eve])
    await second.update()
    const copy = await copiedKeys(world, cluster)
    t.same(['ann', 'bob', 'eve'].map(copy.has), [true, false, true])
    t.notOk(isInKeyCopy(world, textOf(bob)))
    t.ok(second.keys.find(bob.id)?.key, 'the copy does not destroy a key of the running cluster')
    t.equal(second.writer.conflictCount, 1)

    await second.forget(ann)
    await second.update()
    t.notOk(isInKeyCopy(world, textOf(ann)), 'a key that only the copy had is forgotten, too')
  }),
)

t.test('nothing is deleted before its replacement has been read back', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(locations.keys)
    const node = createWriter(world)
    await node.add([keyOf(world, 'ann')])
    await node.update()
    const before = bucket.names()
    await node.add([keyOf(world, 'bob')])
    bucket.fault = ({ operation, name }) => {
      if (operation === 'read' && !before.includes(name)) bucket.objects.set(name, Buffer.from('lost'))
    }
    await t.rejects(node.update(), { code: 'FILE_DAMAGED' })
    t.ok((await copiedKeys(world, cluster)).has('ann'))
    bucket.fault = undefined
    await node.update()
    const copy = await copiedKeys(world, cluster)
    t.same([copy.has('ann'), copy.has('bob'), copy.damaged], [true, true, []])
  }),
)

t.test('a new key costs one small write, however many keys exist', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(locations.keys)
    const node = createWriter(world)
    await node.add(Array.from({ length: recentKeysMax + 2000 }, (_, number) => keyOf(world, `c-${number}`)))
    await node.update()
    const createdBy = async (update: () => Promise<unknown>): Promise<number> => {
      bucket.calls.length = 0
      await update()
      return bucket.calls.filter(({ operation }) => operation === 'create').length
    }
    t.ok(bucket.objects.size > 1, 'what does not fit into the recent object is in bases')
    await node.add([keyOf(world, 'late')])
    t.equal(await createdBy(node.update), 1)
    t.equal(await createdBy(node.update), 0)
    t.equal(
      await createdBy(createWriter(world, node.keys).update),
      1,
      'the next writer relies on the bases that are there',
    )
    t.same((await copiedKeys(world, cluster)).keys.fingerprints(), node.keys.fingerprints())
  }),
)

t.test('objects of release 0.4.0 are merged, and replaced by objects with checksums', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(locations.keys)
    const name = `${cluster}/keys/07-123456`
    bucket.objects.set(
      name,
      Buffer.from(JSON.stringify(formatKnownKeys({ keys: [keyOf(world, 'ann')], forgotten: [] }))),
    )
    const node = createWriter(world)
    await node.add([keyOf(world, 'bob')])
    await node.update()
    t.notOk(bucket.objects.has(name))
    t.same(['ann', 'bob'].map((await copiedKeys(world, cluster)).has), [true, true])
  }),
)

t.test('two writers that overlap and fail at random never lose a key that was copied', async t => {
  for (let seed = 1; seed <= 20; seed += 1)
    await onVirtualTime(
      t,
      async world => {
        const bucket = world.bucket(locations.keys)
        const copied = new Set<SubjectKey>()
        const forgotten: SubjectKey[] = []
        const lost = new Set<string>()
        bucket.fault = async ({ node }) => {
          for (const key of copied) if (!isInKeyCopy(world, textOf(key))) lost.add(key.aggregate.id)
          await world.advance(50 * world.random())
          if (node === 'writer' && world.random() < 0.03) throw new Error('connection reset')
        }
        const stores = [createMemoryKeyStore(), createMemoryKeyStore()]
        await Promise.all(
          stores.map(async (keys, index) => {
            let node = createWriter(world, keys)
            for (let round = 0; round < 12; round += 1) {
              if (world.random() < 0.2) node = createWriter(world, keys)
              const key = keyOf(world, `c-${index}-${round}`)
              await node.add([key])
              const [victim] = copied
              if (victim !== undefined && world.random() < 0.2) {
                copied.delete(victim)
                forgotten.push(victim)
                await node.forget(victim)
              }
              await node.update().then(
                () => copied.add(key),
                () => undefined,
              )
            }
          }),
        )
        bucket.fault = undefined
        for (const keys of stores) await createWriter(world, keys).update()
        t.same([...lost], [], `seed ${seed}: no key was ever missing`)
        t.same(
          forgotten.filter(key => isInKeyCopy(world, textOf(key))),
          [],
          'no forgotten key stays',
        )
      },
      { seed },
    )
})

t.test('an object that is cold or undeletable stays, and does not block the others', t =>
  onVirtualTime(t, async world => {
    const bucket = world.bucket(locations.keys)
    const first = createWriter(world)
    await first.add([keyOf(world, 'ann')])
    await first.update()
    const [cold = ''] = bucket.names()
    bucket.cold.set(cold, 'GLACIER')
    const second = createWriter(world)
    await second.add([keyOf(world, 'bob')])
    t.match(await second.update(), 'cannot be read')
    t.ok(bucket.objects.has(cold), 'it is not deleted unread')

    bucket.cold.clear()
    bucket.fault = ({ operation, name }) => {
      if (operation === 'remove' && name === cold) throw new Error('legal hold')
    }
    await second.update()
    const count = bucket.objects.size
    await second.add([keyOf(world, 'eve')])
    t.match(await second.update(), 'legal hold')
    t.equal(bucket.objects.size, count)
  }),
)
