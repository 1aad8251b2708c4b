// A restore that does not succeed must not leave a place where a node forms an empty cluster.
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import t from 'tap'
import { run } from '../../../src/cli/main.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createMemoryLogAdmin } from '../../../src/features/log-admin/index.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { openDataDirectory } from '../../../src/platform/data-directory.ts'
import { bytesOf } from '../../features/backup/some-backup.ts'
import { onDatabase, start } from '../../log-engine/database-world.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'

const bytes = await bytesOf()
const half = bytes.length >> 1
const argv = ['restore', '-', '--data-dir', 'data']
const open = async cwd => await (await openDataDirectory(join(cwd, 'data'), silentLog)).close()

for (const cause of ['SIGTERM', 'a broken pipe'])
  t.test(`after ${cause}, no node starts until the restore is repeated`, async t => {
    const cwd = await createFolder(t)
    async function* source() {
      yield bytes.subarray(0, half)
      if (cause !== 'SIGTERM') return
      io.signal(cause)
      yield bytes.subarray(half)
    }
    const io = createMemoryIo(cwd, { stdin: Readable.from(source()) })
    t.not(await run(argv, io), 0)
    t.match(io.err(), 'no node starts in data until a restore succeeds there, or you empty it')
    await t.rejects(
      createNode({ topic: 'test', dataDirectory: join(cwd, 'data') }).then(node => node.close()),
      { code: 'STORE_CORRUPT', message: /run `glyn-node restore` on it again/ },
    )
    t.match(await runCli(cwd, argv, { stdin: Readable.from([bytes]) }), { code: 0 })
    await t.resolves(open(cwd))
  })

t.test('the guard outlasts a second failure, `doctor` names it, and its advice removes it', async t => {
  const cwd = await createFolder(t)
  for (const stdin of ['no backup', 'still none']) await runCli(cwd, argv, { stdin })
  await t.rejects(open(cwd), { message: /delete everything in the directory/ })
  t.match((await runCli(cwd, ['doctor'])).out, /has\s+an\s+unfinished\s+restore/)
  for (const file of readdirSync(join(cwd, 'data'))) rmSync(join(cwd, 'data', file))
  await t.resolves(open(cwd))
})

t.test('a restore that is refused before it writes leaves no guard', async t => {
  const cwd = await createFolder(t)
  t.match(await runCli(cwd, ['restore', 'missing.backup', '--data-dir', 'data']), { err: /^error: / })
  t.strictSame(readdirSync(cwd), [])
})

t.test(
  'no node forms a cluster in a database that a restore has reserved',
  onDatabase(async (t, world) => {
    await createMemoryLogAdmin(world.database.tables).reserve()
    await t.rejects(start(world, 'a'), { code: 'STORE_FORMAT', message: /run restore --store again/ })
    world.kill('a')
  }),
)
