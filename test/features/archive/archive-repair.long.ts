// An archive is read back, and what is damaged or missing is written again, also under events that rest there only.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { readLayout } from '../../../src/features/archive/format/archive-layout.ts'
import { ignoreDamage, readArchive } from '../../../src/features/archive/format/archive-series.ts'
import { openObjectStore } from '../../../src/features/archive/locations/open-object-store.ts'
import type { OffloadLimit } from '../../../src/features/archive/offload/offload-blocks.ts'
import { archiveAsBackup } from '../../../src/features/archive/restore/read-archive.ts'
import { repairObject } from '../../../src/features/archive/verification/repair-object.ts'
import { removalWarnings } from '../../../src/features/backup/backup-contents.ts'
import { restoreBackup } from '../../../src/features/backup/restore-backup.ts'
import { openStoppedSource } from '../../../src/features/export/stopped-source.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import type { Entry } from '../../../src/raft/entry.ts'
import { readWithFetch } from '../../../src/store/read-with-fetch.ts'
import { decodeRecord } from '../../../src/store/record-codec.ts'
import { removedEntry } from '../../../src/store/removed-entry.ts'
import { createChain } from '../../store/entries.ts'
import { gather } from '../../support/gather.ts'
import { archivedIn, isRepaired, nodeWithArchive, until } from './node-with-archive.ts'
import { clusterId, memoryPlace, restored, startArchiver } from './some-archive.ts'

t.test('the whole archive is read back, and a damaged object is written again under a new name', async t => {
  const { place, entries, check } = await nodeWithArchive(t, { events: 240 })
  const folder = join(place, clusterId, '0001')
  const objects = readdirSync(folder).sort()
  t.ok(objects.length > 2, objects.join(' '))
  const [first = '', second = ''] = objects
  for (const object of [first, second]) {
    const path = join(folder, object)
    const bytes = readFileSync(path)
    bytes.fill(0, bytes.length >> 2, bytes.length >> 1)
    writeFileSync(path, bytes)
  }
  const checking = check()
  await until(() => isRepaired(folder, first) && checking.damage() === null)
  const archive = await openObjectStore(pathToFileURL(place).href)
  t.match(await restored(archive), { token: `1:${entries.get(1)?.length},2:${entries.get(2)?.length}` })
  t.equal(
    readdirSync(folder).length,
    objects.length + 1,
    'neighbours are written together, and nothing is deleted',
  )
})

t.test('what nobody has any more is named, and the rest of the archive is still read', async t => {
  const { place, entries, check } = await nodeWithArchive(t, { events: 240 })
  const folder = join(place, clusterId, '0001')
  const [first = ''] = readdirSync(folder).sort()
  const whole = readFileSync(join(folder, first))
  writeFileSync(join(folder, first), '')
  entries.clear()
  const checking = check()
  await until(() => checking.damage() !== null)
  t.match(checking.damage(), new RegExp(first))
  await until(() => (checking.progress()?.rounds ?? 0) > 0)
  t.ok(readdirSync(folder).includes(first))
  writeFileSync(join(folder, first), whole)
  await until(() => checking.damage() === null)
  t.pass('until it is put back')
})

t.test('what has left comes back from an object that was written again, with other increments', async t => {
  const { store, place, entries, leaving, check } = await nodeWithArchive(t, { events: 400 })
  await leaving.work()
  const folder = join(place, clusterId, '0001')
  const [, second = ''] = readdirSync(folder).sort()
  writeFileSync(join(folder, second), '')
  check()
  await until(() => isRepaired(folder, second))
  const middle = await readWithFetch(store, () => store.log(1).entries(250, 260, 1e9))
  t.strictSame(middle, entries.get(1)?.slice(249, 260))
  t.strictSame(await readWithFetch(store, () => store.log(1).entries(1, 1e6, 1e9)), entries.get(1))
})

t.test('a disk of the archive that fails while damage is looked at ends no node, and is logged', async t => {
  const { place, reading, check } = await nodeWithArchive(t, { events: 60 })
  const folder = join(place, clusterId, '0001')
  const [, second = ''] = readdirSync(folder).sort()
  writeFileSync(join(folder, second), '')
  const warnings: string[] = []
  let reads = 0
  check({
    log: { ...silentLog, warn: (_, text) => void warnings.push(text) },
    reading: {
      ...reading,
      // The walk reads it twice before it gives up.
      list: async (...asked) =>
        reads < 2 ? await reading.list(...asked) : await Promise.reject(new Error('EIO: i/o error')),
      async read(name, ...rest) {
        if (name.endsWith(second)) reads += 1
        return await reading.read(name, ...rest)
      },
    },
  })
  await until(() => warnings.length > 1)
  t.match(warnings, [/could not be verified: EIO/, /could not be repaired: EIO/])
})

t.test('events go on leaving after a new series has begun before the last that left', async t => {
  let throughIndex = 200
  const boundOf = async (): Promise<OffloadLimit> => ({ throughIndex, heldUpBy: null })
  const { store, place, entries, leaving, archiver } = await nodeWithArchive(t, { boundOf })
  await leaving.work()
  const folder = join(place, clusterId, '0001')
  for (const object of readdirSync(folder).sort().slice(1)) rmSync(join(folder, object))
  archiver.forkSeries({ series: 1, number: 8 }, 1)
  await archiver.work()
  throughIndex = 1e6
  await leaving.work()
  t.ok(archivedIn(store) > 560, `${archivedIn(store)} entries`)
  t.strictSame(await readWithFetch(store, () => store.log(1).entries(1, 1e6, 1e9)), entries.get(1))
})

t.test('damage is mended wherever it is, also where nothing follows it, or another series does', async t => {
  const harms: Readonly<Record<string, (objects: readonly string[]) => void>> = {
    'the last one': objects => writeFileSync(objects.at(-1) ?? '', ''),
    'the first one': objects => writeFileSync(objects[0] ?? '', ''),
    'one is missing': objects => rmSync(objects[1] ?? ''),
    'the last but one': objects => writeFileSync(objects.at(-2) ?? '', ''),
  }
  // Another series goes on from the end of an object, or from its middle.
  for (const fork of [null, 11, 6])
    for (const [name, harm] of Object.entries(harms)) {
      if (fork === 6 && name !== 'the first one') continue
      const hasFork = fork !== null
      const { place, archive, archiver, check } = await nodeWithArchive(t, { events: 240 })
      const { token } = await restored(archive)
      if (hasFork) archiver.forkSeries({ series: 1, number: fork }, 1)
      await archiver.work()
      const folder = join(place, clusterId, '0001')
      const objects = readdirSync(folder).sort()
      harm(objects.slice(0, hasFork ? -1 : undefined).map(object => join(folder, object)))
      const ending = new AbortController()
      const checking = check({ closed: ending.signal })
      await until(async () => {
        await archiver.work()
        const found = await restored(archive).catch(ignoreDamage)
        return found?.token === token && checking.damage() === null
      })
      ending.abort()
      t.pass(`${name}${hasFork ? `, in a series that ends at ${fork}` : ''}`)
    }
})

t.test(
  'what is written again lacks what was removed since: a restore to before that works, and says so',
  async t => {
    const place = memoryPlace()
    const ids = [...'abcdefghijkl'].filter(id => partitionOf({ type: 'bank_account', id }, 3) === 1)
    const [deleted = '', ended = ''] = ids
    const chain = createChain()
    const entries = new Map<number, readonly Entry[]>([[1, chain.entries]])
    const archiver = startArchiver(place, { entries, grow() {}, lose() {} })
    for (let increment = 1; increment <= 3; increment += 1) {
      for (const id of [deleted, deleted, deleted, ended]) chain.command(id)
      await archiver.work()
    }
    const atMs = Date.parse(archiver.state().restorePoint ?? '')
    chain.command(deleted, { type: 'glyn.Removed', data: '{"through":9}' })
    chain.command(ended, { type: 'glyn.Removed', data: '{"through":3,"reason":"ended"}' })
    await archiver.work()
    await until(() => Date.now() > atMs + 5)
    const signal = AbortSignal.timeout(60_000)
    const archive = await readArchive(place, clusterId, { clock: null, signal })
    const [, object] = archive.objects(1).all
    if (object === undefined) throw new Error('there is no second object')
    const left = chain.entries.slice(4, 8).map(entry => removedEntry(entry, decodeRecord(entry.payload)))
    const copy = {
      has: async () => true,
      async *entries() {
        yield left
      },
    }
    await place.remove(object.name, signal)
    const layout = await readLayout(await readArchive(place, clusterId, { clock: null, signal }))
    const extents = [{ ...object, series: 1 }] as const
    await repairObject({ store: place, layout, extents, copy, clock: systemClock, signal })

    const restore = (name: string) =>
      restoreBackup(archiveAsBackup(place, { atMs, signal }), 'it', join(t.testdirName, name), {
        log: silentLog,
        signal,
      })
    t.testdir()
    const restored = await restore('one')
    t.equal(restored.leftOut.length, 1)
    t.match(removalWarnings(restored), [/may lack events.*written again at/])
    const source = openStoppedSource(join(t.testdirName, 'one'))
    const events = await gather(source.events({ from: '', types: null, signal }))
    source.close()
    t.match(
      events.filter(({ aggregate }) => aggregate.id === deleted),
      { length: 1, 0: { type: 'glyn.Removed', sequence: 10 } },
    )
  },
)
