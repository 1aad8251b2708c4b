// A command that cannot write a file completely says so, and leaves nothing that looks complete.
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { executable } from '../support/executable.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'

/** Runs the CLI with a limit on the size of files, in blocks of 512 bytes. The limit cuts a write short, as a full disk does. */
const runLimited = (cwd: string, blocks: number | 'unlimited', words: string) =>
  new Promise(done => {
    const script = `ulimit -f ${blocks}; exec "$0" "$1" ${words}`
    const argv = ['-c', script, process.execPath, executable]
    execFile('sh', argv, { cwd }, (error, _, err) => done({ code: error?.code ?? 0, err }))
  })

t.test('an export or a backup to a redirected stdout fails if its last write is cut short', async t => {
  const cwd = await createFolder(t)
  mkdirSync(join(cwd, 'data'))
  const node = await startMemoryNode(t)
  const server = await createControlServer({
    node,
    socketPath: join(cwd, 'data/control.sock'),
    log: silentLog,
  })
  t.teardown(() => server.close())
  for (const id of ['a', 'b', 'c', 'd']) await node.execute('counter', id, { type: 'Add', data: { by: 1 } })
  for (const command of ['export', 'backup'])
    t.match(
      await runLimited(cwd, 1, `${command} - > cut`),
      { code: 2, err: /^error: stdout cannot be .* EFBIG/ },
      command,
    )
  t.match(await runLimited(cwd, 'unlimited', 'export - > whole'), { code: 0 })
  t.match(await runCli(cwd, ['import', '--check', 'whole']), { code: 0, out: /is intact: 4 events/ })
})

t.test('keygen leaves no truncated secret', async t => {
  const cwd = await createFolder(t)
  t.match(await runLimited(cwd, 0, 'keygen'), { code: 2, err: /swarm.key cannot be written/ })
  t.notOk(existsSync(join(cwd, 'swarm.key')))
})

t.test('init keeps a package.json in the config folder', async t => {
  const cwd = await createFolder(t)
  mkdirSync(join(cwd, 'config'))
  writeFileSync(join(cwd, 'config/package.json'), '{"name":"mine"}')
  t.match(await runCli(cwd, ['init']), { code: 0 })
  t.equal(readFileSync(join(cwd, 'config/package.json'), 'utf8'), '{"name":"mine"}')
})
