// Edge cases of undeleting, of lost events and of temporary key files.

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { thisRelease } from '../../../src/core/level.ts'
import { openObjectStore } from '../../../src/features/archive/locations/open-object-store.ts'
import { archiveAsBackup } from '../../../src/features/archive/restore/read-archive.ts'
import { planLoss } from '../../../src/features/backup/plan-loss.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, aggregates, archive, archived } from './restore-scenes.ts'

t.test('an aggregate that was active until its deletion can be undeleted after earlier deletions', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, archive, partitions: 1 })
    await add(node, 'first')
    await archived(world)
    await add(node, 'second')
    await world.advance(1500)
    await add(node, 'other')
    await node.deleteAggregate('note', 'other')
    await archived(world)
    await add(node, 'n1')
    const { at } = await archived(world)
    await add(node, 'n1')
    await node.deleteAggregate('note', 'n1')
    await archived(world)
    world.kill('a')
    await world.restore('new', { archive, atMs: Date.parse(at), undelete: [{ type: 'note', id: 'n1' }] })
    const restored = await world.start('new', { aggregates })
    t.equal((await restored.loadEvents('note', 'n1')).length, 1)
  }),
)

t.test('an appended glyn.Lost event without data does not stop the node', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, partitions: 1 })
    const events = [{ type: 'glyn.Lost', version: 1, data: 'null' }]
    await node.append([
      {
        aggregate: { type: 'note', id: 'n1' },
        expectedSequence: 0,
        commandId: 'c',
        timeMs: 0,
        metadata: '{}',
        events,
      },
    ])
    await add(node, 'n2')
    t.equal((await node.loadEvents('note', 'n2')).length, 1)
  }),
)

t.test('keys in a temporary file are deleted with the next key object of their cluster', async t => {
  const folder = directoryOf(t)
  mkdirSync(join(folder, '.new'))
  for (const name of ['one.keys.left', 'other.keys.left']) writeFileSync(join(folder, '.new', name), 'a key')
  const store = await openObjectStore(pathToFileURL(folder).href)
  await store.remove('one/keys/64-1', new AbortController().signal)
  t.same(readdirSync(join(folder, '.new')), ['other.keys.left'])
})

t.test('a cluster that is restored with losses keeps out releases that ignore the quarantine', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('old', { aggregates, archive, partitions: 1 })
    for (let round = 0; round < 3; round += 1) {
      await add(node, 'n1')
      await archived(world)
    }
    world.kill('old')
    const bucket = world.bucket(archive)
    bucket.objects.delete(bucket.names()[1] ?? '')
    const { signal } = new AbortController()
    const read = () =>
      archiveAsBackup(bucket.open('a', world.clock), { atMs: null, signal, skipsDamage: true })
    await fillStore(read(), archive, {
      store: world.diskOf('a').store,
      peerId: 'a',
      clusterId: '01900000-0000-7000-8000-000000000000',
      timeMs: world.clock.wallTime(),
      signal,
      planLoss: () => planLoss(read(), archive, { signal }),
    })
    const restored = await world.start('a', { aggregates })
    t.equal((await restored.status()).cluster.level, thisRelease.needed)
  }),
)
