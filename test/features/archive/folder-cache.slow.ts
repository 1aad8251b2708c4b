// Polls reuse the names of an unchanged folder. `node/periodic-jobs.long.ts` shows what that saves.
// Runs in its own process: it replaces the timestamps that file handles report.
import { linkSync, mkdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { openFolderStore } from '../../../src/features/archive/locations/folder-store.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { growingLog, restored, startArchiver, tokenOf } from './some-archive.ts'

const { signal } = new AbortController()

/** Imitates a file system whose timestamps do not show a change, unless the test changes the result. */
async function freezeTimestamps(t) {
  const handle = await open(import.meta.filename)
  await handle.close()
  const prototype = Object.getPrototypeOf(handle)
  const [{ stat }, frozen] = [prototype, { ctimeNs: 1n, mtimeNs: 1n }]
  t.capture(prototype, 'stat', async function (options) {
    return Object.assign(await stat.call(this, options), frozen)
  })
  return frozen
}

/** The folder `a/1` has the files 1 to 3. */
function openFolder(t) {
  const [root, time] = [directoryOf(t), { ms: 100_000 }]
  const clock = { ...systemClock, now: () => time.ms }
  const [store, folder] = [openFolderStore(pathToFileURL(root), clock), join(root, 'a/1')]
  const add = name => writeFileSync(join(folder, name), '')
  mkdirSync(folder, { recursive: true })
  for (const name of ['1', '2', '3']) add(name)
  // The next change gets another timestamp, although no real time passes.
  for (const path of [folder, join(root, 'a')]) utimesSync(path, 0, 0)
  const list = async options => (await store.list('a/', signal, options)).map(({ name }) => name)
  const poll = (after = 'a/1/2') => list({ after, mayBeStale: true })
  async function settle() {
    await poll()
    time.ms += 2001
    await poll()
  }
  return { root, folder, store, clock, time, add, list, poll, settle }
}

const changes = [
  ['a new file', ({ add }) => add('4'), ['a/1/3', 'a/1/4']],
  ['a deleted file', ({ folder }) => rmSync(join(folder, '3')), []],
  ['a new folder', ({ store }) => store.create('a/2/1', Buffer.of(), signal), ['a/1/3', 'a/2/1']],
  ['an empty mount point', ({ root }) => rmSync(join(root, 'a'), { recursive: true }), []],
]

for (const [name, change, expected] of changes)
  t.test(`the next poll sees ${name}`, async t => {
    const opened = openFolder(t)
    await opened.settle()
    await change(opened)
    t.same(await opened.poll(), expected)
  })

for (const field of ['dev', 'ino', 'ctimeNs', 'mtimeNs'])
  t.test(`a folder is read again if only its ${field} has changed`, async t => {
    const frozen = await freezeTimestamps(t)
    const { add, poll, settle } = openFolder(t)
    await settle()
    add('4')
    t.same(await poll(), ['a/1/3'])
    frozen[field] = -1n
    t.same(await poll(), ['a/1/3', 'a/1/4'])
  })

t.test('a change within the resolution of the timestamps is not missed', async t => {
  const frozen = await freezeTimestamps(t)
  const { time, add, poll, settle } = openFolder(t)
  await settle()
  frozen.ctimeNs += 1n
  await poll()
  time.ms += 1999
  await poll()
  add('4')
  time.ms += 60_000
  t.same(await poll(), ['a/1/3', 'a/1/4'])
})

t.test('polls from different names share the cache, and each gets its own names', async t => {
  await freezeTimestamps(t)
  const { add, poll, settle } = openFolder(t)
  await settle()
  t.same(await poll('a/1/1'), ['a/1/2', 'a/1/3'])
  add('4')
  t.same([await poll(), await poll('a/1/1')], [['a/1/3'], ['a/1/2', 'a/1/3']])
})

t.test('timestamps that never change delay only polls, and by at most a day', async t => {
  await freezeTimestamps(t)
  const { time, add, list, poll, settle } = openFolder(t)
  await settle()
  add('4')
  t.same(await list({ after: 'a/1/2' }), ['a/1/3', 'a/1/4'])
  time.ms += 86_399_999
  t.same(await poll(), ['a/1/3'])
  time.ms += 1
  t.same(await poll(), ['a/1/3', 'a/1/4'])
})

t.test('a long result is not cached', async t => {
  await freezeTimestamps(t)
  const { folder, add, poll, settle } = openFolder(t)
  for (let number = 0; number < 2000; number += 1) linkSync(join(folder, '3'), join(folder, `3-${number}`))
  await settle()
  add('4')
  t.equal((await poll()).at(-1), 'a/1/4')
})

t.test('appending, the check of the final copy and a restore do not rely on timestamps', async t => {
  await freezeTimestamps(t)
  const [{ store, clock, time }, log] = [openFolder(t), growingLog()]
  const ofWriter = { ...store }
  const listings = t.capture(ofWriter, 'list', store.list)
  const writer = startArchiver(ofWriter, log, { clock })
  const follower = startArchiver(store, log, { clock, isLeader: () => false })
  for (let count = 1; count <= 4; count += 1) {
    time.ms += 600_000
    log.grow(1, 1)
    await writer.flush(signal)
    await follower.work()
    t.equal((await follower.readEnds()).get(1).index, log.entries.get(1).length)
  }
  t.notOk(
    listings().some(({ args }) => args[2].mayBeStale),
    'a stale listing could hide another writer',
  )
  t.equal((await restored(store)).token, tokenOf(log))
})
