// Room that is kept for the moment when a disk is full, and a start that waits for more.
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { freeReserve, keepReserve, reserveName, waitForDiskSpace } from '../../src/platform/disk-reserve.ts'
import { diskOf } from '../../src/platform/disk-space.ts'
import { lockDirectory } from '../../src/store/directory-lock.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { eventually } from '../support/eventually.ts'
import { mountSmall, whyNoMount } from '../support/small-disk.ts'

const mib = 1024 * 1024
const noMount = whyNoMount()

/** Of 64 MiB: a reserve of 1, and a start needs 4. */
function smallDisk(t: Test) {
  const mounted = mountSmall('64m')
  if (mounted === undefined) throw new Error('mount worked a moment ago')
  t.teardown(mounted.unmount)
  const disk = mounted.directory
  const directory = join(disk, 'data')
  const ballast = join(disk, 'ballast')
  return {
    directory,
    /** Leaves so much. */
    fill(freeBytes: number): void {
      const free = diskOf(disk)?.freeBytes ?? 0
      writeFileSync(ballast, Buffer.alloc(free - freeBytes))
    },
    empty: () => rmSync(ballast),
  }
}

t.test('room is kept once, and given free', { skip: noMount }, async t => {
  const { directory, fill } = smallDisk(t)
  mkdirSync(directory)
  const clock = createManualClock()
  const file = join(directory, reserveName)
  const isKept = (): boolean => existsSync(file) && statSync(file).size === mib
  keepReserve(directory, { clock, log: silentLog })()
  await clock.advance(20_000)
  t.notOk(existsSync(file), 'a node that has ended keeps none')
  keepReserve(directory, { clock, log: silentLog })
  await clock.advance(20_000)
  await eventually(isKept, 'it is kept')
  fill(0)
  t.throws(() => writeFileSync(join(directory, 'more'), 'x'), { code: 'ENOSPC' })
  t.equal(freeReserve(directory), mib)
  await eventually(() => (diskOf(directory)?.freeBytes ?? 0) >= mib, 'there is room for last words')
  writeFileSync(join(directory, 'last-words'), Buffer.alloc(mib / 2))
  keepReserve(directory, { clock, log: silentLog })
  await clock.advance(20_000)
  t.notOk(existsSync(file), 'where there is hardly any room none is taken')
})

t.test('a start waits for room, says so, and takes none', { skip: noMount }, async t => {
  const { directory, fill, empty } = smallDisk(t)
  const clock = createManualClock()
  const told: string[] = []
  const start = (signal = new AbortController().signal) =>
    waitForDiskSpace(directory, { clock, log: silentLog, signal, onProgress: text => void told.push(text) })
  await start()
  t.same(told, [], 'there is room')
  fill(2 * mib)
  let isOver = false
  const waiting = start().then(() => {
    isOver = true
  })
  await clock.advance(10_000)
  t.notOk(isOver)
  t.equal(told.length, 1)
  t.match(
    told[0],
    /^waiting for disk space at .*: 2\.0 MiB are free, and a start needs 4\.0 MiB\. Free some space/,
  )
  t.same(readdirSync(directory), ['lock'], 'only that nobody else may have the folder')
  t.throws(() => lockDirectory(directory), { code: 'ALREADY_RUNNING' })
  await clock.advance(3600_000)
  t.ok(told.length > 3 && told.length < 10, `told ${told.length} times in an hour`)
  empty()
  await clock.advance(2000)
  await waiting
  lockDirectory(directory).release()

  fill(0)
  const given = new AbortController()
  const stopped = start(given.signal)
  given.abort(new Error('stop'))
  await t.rejects(stopped, { message: 'stop' })
})
