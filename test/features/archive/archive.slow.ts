// An archive: every restore point that it names can be restored, whatever happens to the place, to its writers and to the history.
import { existsSync, mkdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { openObjectStore } from '../../../src/features/archive/locations/open-object-store.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { nextMillisecond } from '../backup/next-millisecond.ts'
import { growingLog, memoryPlace, recovered, restored, startArchiver, tokenOf } from './some-archive.ts'

t.test('each restore point can be restored, also after objects were joined', async t => {
  const place = memoryPlace()
  const log = growingLog()
  const archiver = startArchiver(place, log)
  const points: { readonly token: string; readonly atMs: number }[] = []
  for (let round = 0; round < 70; round += 1) {
    log.grow((round % 3) + 1, 1 + (round % 5) * 30)
    await archiver.work()
    t.equal(archiver.state().problem, null)
    points.push({ token: tokenOf(log), atMs: Date.parse(archiver.state().restorePoint ?? '') })
  }
  t.ok(place.objects.size < 16, `${place.objects.size} objects`)
  for (const { token, atMs } of points.filter((_, n) => n % 5 === 0 || n > 60))
    t.match(await restored(place, { atMs }), { token, restorePoint: { isMade: true } })
  t.match(await restored(place), { token: points.at(-1)?.token })
  const [first] = points
  await t.rejects(restored(place, { atMs: (first?.atMs ?? 0) - 1 }), {
    code: 'ENTITY_NOT_FOUND',
    message: /no restore point at or before/,
  })
})

t.test('nothing is written while nothing happens', async t => {
  const place = memoryPlace()
  const log = growingLog()
  const archiver = startArchiver(place, log)
  await archiver.work()
  const before = [...place.objects.keys()]
  const { completeUntil } = archiver.state()
  await nextMillisecond()
  for (let n = 0; n < 20; n += 1) await archiver.work()
  t.strictSame([...place.objects.keys()], before)
  t.ok((archiver.state().completeUntil ?? '') > (completeUntil ?? ''), 'and it is as good as new')
})

t.test('a large history comes in several objects, and counts once its point is there', async t => {
  const place = memoryPlace()
  const log = growingLog()
  for (const partition of [1, 2, 3]) log.grow(partition, 300)
  let left = 4
  place.fault.create = (_name, bytes) => {
    left -= 1
    if (left >= 0) return bytes
    throw new Error('it is away')
  }
  const options = { limits: { gatheredBytes: 30_000 } }
  const archiver = startArchiver(place, log, options)
  await archiver.work()
  t.match(archiver.state(), { problem: 'it is away', restorePoint: null, completeUntil: null })
  t.ok(place.objects.size > 1)
  await t.rejects(restored(place), { code: 'ENTITY_NOT_FOUND' })
  place.fault = {}
  const half = new Map(place.objects)
  await startArchiver(place, log, options).work()
  for (const [name, bytes] of half)
    t.ok(place.objects.get(name) === bytes, 'the next leader goes on from there')
  t.match(await restored(place), { token: tokenOf(log) })
})

t.test('two leaders at once: none overwrites the other', async t => {
  const place = memoryPlace()
  const log = growingLog()
  const both = [startArchiver(place, log), startArchiver(place, log)]
  const written = new Map<string, Buffer>()
  for (let round = 0; round < 30; round += 1) {
    log.grow((round % 3) + 1, 3)
    await Promise.all(both.map(archiver => archiver.work()))
    for (const [name, bytes] of place.objects) {
      t.equal(written.get(name) ?? bytes, bytes)
      written.set(name, bytes)
    }
  }
  await both[0]?.work()
  t.match(await restored(place), { token: tokenOf(log) })
})

t.test('a place that lets an object be created twice is refused', async t => {
  const place = memoryPlace()
  place.fault.create = (name, bytes) => {
    place.objects.set(name, bytes)
    return true
  }
  const archiver = startArchiver(place, growingLog())
  await archiver.work()
  t.match(archiver.state().problem, /lets an object be created twice/)
  t.equal(place.objects.size, 0)
})

t.test('an answer that says "written" proves nothing', async t => {
  const place = memoryPlace()
  const log = growingLog()
  const archiver = startArchiver(place, log)
  await archiver.work()
  const good = archiver.state().restorePoint
  log.grow(2, 50)
  place.fault.create = (_name, bytes) => bytes.subarray(0, bytes.length >> 1)
  await archiver.work()
  t.match(archiver.state(), { problem: /.* was reported as written/, restorePoint: good })
  t.equal(place.objects.size, 1, 'what is half goes')
  place.fault = {}
  await archiver.work()
  t.match(archiver.state(), { problem: null })
  t.match(await restored(place), { token: tokenOf(log) })
})

t.test('joining: a half one never replaces its parts', async t => {
  const place = memoryPlace()
  const log = growingLog()
  const archiver = startArchiver(place, log)
  place.fault.create = (name, bytes) => (name.endsWith('1-0000000008') ? bytes.subarray(0, -10) : bytes)
  for (let n = 0; n < 8; n += 1) {
    log.grow(1, 2)
    await archiver.work()
  }
  t.match(archiver.state().problem, /is truncated/)
  t.equal(place.objects.size, 8)
  t.match(await restored(place), { token: tokenOf(log) })
  place.fault = {}
  await archiver.work()
  t.equal(place.objects.size, 1)
  t.match(await restored(place), { token: tokenOf(log) })
})

t.test('killed while parts are removed: the next one removes the rest', async t => {
  const place = memoryPlace()
  const log = growingLog()
  let removals = 0
  place.fault.call = call => {
    // The first one is that of the check.
    if (call !== 'remove') return
    removals += 1
    if (removals > 4) throw new Error('killed')
  }
  const archiver = startArchiver(place, log)
  for (let n = 0; n < 8; n += 1) {
    log.grow(1, 2)
    await archiver.work()
  }
  t.equal(place.objects.size, 6)
  t.match(await restored(place), { token: tokenOf(log) })
  place.fault = {}
  await startArchiver(place, log).work()
  t.equal(place.objects.size, 1)
  t.match(await restored(place), { token: tokenOf(log) })
})

t.test('a history that lost its end goes on beside what it was, and both can be restored', async t => {
  const place = memoryPlace()
  const log = growingLog()
  const archiver = startArchiver(place, log)
  for (let n = 0; n < 5; n += 1) {
    log.grow(2, 10)
    await archiver.work()
    await nextMillisecond()
  }
  const [old, atMs] = [tokenOf(log), Date.now()]
  await nextMillisecond()
  log.lose(2, 25)
  log.grow(2, 100)
  const next = startArchiver(place, log, recovered)
  await next.work()
  t.equal(next.state().problem, null)
  t.match(await restored(place), { token: tokenOf(log) })
  t.match(await restored(place, { atMs }), { token: old })
  const second = [...place.objects].filter(([name]) => name.includes('/0002/'))
  t.equal(second.length, 1)
  t.ok((second[0]?.[1].length ?? 0) < 6000, 'what both have in common is there once')
})

t.test('a damaged newest object is reported, and its entries are copied into a new series', async t => {
  const place = memoryPlace()
  const log = growingLog()
  const archiver = startArchiver(place, log)
  const times: number[] = []
  for (let n = 0; n < 6; n += 1) {
    log.grow(1, 10)
    await archiver.work()
    times.push(Date.parse(archiver.state().restorePoint ?? ''))
  }
  const [name = '', bytes = Buffer.alloc(0)] = [...place.objects][5] ?? []
  place.objects.set(name, Buffer.concat([bytes.subarray(0, -20), Buffer.alloc(20)]))
  await t.rejects(restored(place), { code: 'FILE_DAMAGED', message: name })
  t.match(await restored(place, { atMs: times[2] ?? 0 }), { token: /^1:31,/ })
  await startArchiver(place, log).work()
  t.match(await restored(place), { token: tokenOf(log) })
})

t.test(
  'a gap in the middle is reported for repair, and later increments stay in the same series',
  async t => {
    const place = memoryPlace()
    const log = growingLog()
    const gaps: unknown[] = []
    let archiver = startArchiver(place, log)
    archiver.onDamage(gap => gaps.push(gap))
    let lost: [string, Buffer] = ['', Buffer.alloc(0)]
    for (let n = 0; n < 26; n += 1) {
      if (n === 20) archiver = startArchiver(place, log)
      log.grow(1, 10)
      await archiver.work()
      if (n !== 12) continue
      lost = [...place.objects][1] ?? lost
      place.objects.delete(lost[0])
    }
    t.match(gaps[0], { series: 1, number: 9 })
    t.match(archiver.state(), { problem: `${lost[0]} is missing`, completeUntil: null })
    t.match([...place.objects.keys()].join(), '0001/0000000017-0000000024', 'later groups are merged')
    place.objects.set(...lost)
    await archiver.sync(AbortSignal.timeout(60_000))
    t.equal(archiver.state().problem, null)
    t.match(await restored(place), { token: tokenOf(log) })
  },
)

t.test('a place that hangs gets one call, and is told as late', async t => {
  const place = memoryPlace()
  const log = growingLog()
  let calls = 0
  const { promise, resolve } = Promise.withResolvers<void>()
  place.fault.call = () => {
    calls += 1
    return promise
  }
  const archiver = startArchiver(place, log, { limits: { callMsMax: 20 } })
  await archiver.work()
  await archiver.work()
  t.match(archiver.state().problem, /has not answered a call for/)
  t.equal(calls, 1)
  resolve()
  await new Promise(setImmediate)
  await archiver.work()
  t.match(archiver.state(), { problem: null, restorePoint: String })
})

t.test('a listing may take longer than the deadline of a call while its pages keep arriving', t =>
  onVirtualTime(t, async ({ clock, advance }) => {
    const place = memoryPlace()
    const { list } = place
    place.list = async (prefix, signal, options) => {
      for (let page = 0; page < 5; page += 1) {
        await advance(60_000)
        options?.onProgress?.()
      }
      return await list(prefix, signal, options)
    }
    const archiver = startArchiver(place, growingLog(), { clock })
    await archiver.work()
    t.match(archiver.state(), { problem: null, restorePoint: String })
  }),
)

t.test('who does not lead writes nothing', async t => {
  const place = memoryPlace()
  await startArchiver(place, growingLog(), { isLeader: () => false }).work()
  t.equal(place.objects.size, 0)
})

t.test('who has stopped to lead tells no problem that it had as the writer, once that is over', async t => {
  const place = memoryPlace()
  const log = growingLog()
  let isLeader = true
  const archiver = startArchiver(place, log, { isLeader: () => isLeader })
  await archiver.work()
  log.grow(1, 1)
  place.fault.create = () => Promise.reject(new Error('no space left'))
  await archiver.work()
  t.match(archiver.state(), { problem: 'no space left' })
  isLeader = false
  await archiver.work()
  t.equal(archiver.state().problem, null)
})

t.test('a folder: it has to be there, and what was seen in it must not be gone', async t => {
  const folder = join(directoryOf(t), 'archive')
  const place = await openObjectStore(pathToFileURL(folder).href)
  const log = growingLog()
  const archiver = startArchiver(place, log)
  await archiver.work()
  t.match(archiver.state(), {
    problem: /there is no folder .*archive: mount it or create it/,
    restorePoint: null,
  })
  t.notOk(existsSync(folder))
  mkdirSync(folder)
  for (let n = 0; n < 9; n += 1) {
    log.grow(1, 1)
    await archiver.work()
    t.equal(archiver.state().problem, null)
  }
  t.match(await restored(place), { token: tokenOf(log) })
  t.equal((await place.list('', AbortSignal.timeout(5000))).length, 2)
  renameSync(folder, `${folder}.away`)
  mkdirSync(folder)
  log.grow(1, 1)
  await archiver.work()
  t.match(
    archiver.state().problem,
    /no objects of this cluster any more. Check that the right disk is mounted/,
  )
  await t.rejects(openObjectStore('file://host/archive'), { code: 'INVALID_ARGUMENT' })
})
