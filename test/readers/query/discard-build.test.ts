// A build that has filled the disk is removed, and waits before it starts over.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import { discardBuild } from '../../../src/readers/query/host/discard-build.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createFolder } from '../../support/memory-io.ts'

async function discard(t) {
  const path = join(await createFolder(t), 'model.sqlite')
  fs.writeFileSync(path, 'half')
  const disk = { bsize: 1, blocks: 1000, bavail: 100 }
  const { statfsSync } = fs
  function useStatfs(statfs) {
    fs.statfsSync = statfs
    syncBuiltinESMExports()
  }
  useStatfs(() => disk)
  t.teardown(() => useStatfs(statfsSync))
  const clock = createManualClock()
  const stopping = new AbortController()
  let isWaiting = true
  void discardBuild(path, clock, stopping.signal).then(() => {
    isWaiting = false
  })
  return { path, disk, stopping, isWaitingAfter: ms => clock.advance(ms).then(() => isWaiting) }
}

t.test('the file is removed, and the wait ends when the free space has grown by a tenth', async t => {
  const { path, disk, isWaitingAfter } = await discard(t)
  t.notOk(fs.existsSync(path))
  disk.bavail = 109
  t.ok(await isWaitingAfter(5000))
  disk.bavail = 111
  t.notOk(await isWaitingAfter(2000))
})

t.test('without more space, the wait ends after an hour', async t => {
  const { isWaitingAfter } = await discard(t)
  t.ok(await isWaitingAfter(3_599_000))
  t.notOk(await isWaitingAfter(2000))
})

t.test('the wait ends when the signal aborts', async t => {
  const { stopping, isWaitingAfter } = await discard(t)
  stopping.abort()
  t.notOk(await isWaitingAfter(1))
})
