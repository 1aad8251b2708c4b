// `restore` and `backup verify` survive a failing archive, and report retries and progress on stderr.
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import { createReadProgress } from '../../../src/cli/history/read-progress.ts'
import type { BackupHeader } from '../../../src/features/backup/backup-contents.ts'
import { add, aggregates, archive, archived } from '../../features/archive/restore-scenes.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('a failed read is retried', async t => {
  const folder = await createFolder(t)
  let url = ''
  await onVirtualTime(t, async world => {
    await add(await world.start('a', { aggregates, archive }), 'one')
    await archived(world)
    url = world.bucket(archive).saveTo(join(folder, 'archive'))
  })
  // A network file system fails like this when its server restarts.
  let failsNext = false
  const { open } = fs
  fs.open = (path, ...rest) => {
    if (!failsNext || !String(path).startsWith(join(folder, 'archive'))) return open(path, ...rest)
    failsNext = false
    return Promise.reject(Object.assign(new Error('ESTALE: stale file handle'), { code: 'ESTALE' }))
  }
  syncBuiltinESMExports()
  t.teardown(() => {
    fs.open = open
    syncBuiltinESMExports()
  })
  const err = /^warning: .*stale file handle.*Retrying in .*\(attempt 2 of \d+\)/
  failsNext = true
  t.match(await runCli(folder, ['restore', url, '--data-dir', 'new']), {
    code: 0,
    out: /1 event of 1 command\b/,
    err,
  })
  failsNext = true
  t.match(await runCli(folder, ['backup', 'verify', url]), { code: 0, out: /is intact/, err })
})

t.test('progress is printed without a terminal, also before the first entry', async t => {
  await onVirtualTime(t, async world => {
    const io = createMemoryIo('/')
    const progress = createReadProgress(io, 'restore', { timers: world.clock })
    progress.onPhase('listing the archive')
    await world.advance(6000)
    progress.onPhase('restoring')
    progress.onDownload(2 * 1024 ** 2)
    progress.onProgress({ token: '1:60,2:40' } as BackupHeader, 25)
    await world.advance(5000)
    progress.stop()
    await world.advance(10_000)
    t.equal(io.err(), 'restore: listing the archive\nrestore: restoring, 25 of 100 entries, 2.0 MiB read\n')
  })
})
