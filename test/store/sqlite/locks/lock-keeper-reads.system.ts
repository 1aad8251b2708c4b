// The helper process finds a dropped lock without reading /proc/locks, which would block the locks of all programs.
import { spawn } from 'node:child_process'
import { on } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { lockDirectory } from '../../../../src/store/directory-lock.ts'
import { helperEnvironment } from '../../../../src/threads/inherited-options.ts'

t.setTimeout(120_000)

const script = join(import.meta.dirname, '../../../../src/store/sqlite/lock-keeper-process.ts')

/** Reports each read of /proc/locks. It can also hide the descriptors of the node, as Linux does after `setcap`. */
const preload = (isHidden: boolean): string => `
  import fs from 'node:fs'
  import { syncBuiltinESMExports } from 'node:module'
  const { readFileSync, readdirSync } = fs
  fs.readFileSync = (path, options) => {
    if (path === '/proc/locks') process.send({ type: 'read' })
    return readFileSync(path, options)
  }
  fs.readdirSync = path => {
    if (${isHidden}) throw Object.assign(new Error('permission denied'), { code: 'EACCES' })
    return readdirSync(path)
  }
  syncBuiltinESMExports()`

/** Returns the helper's messages while this process drops its lock and takes it again. */
async function dropAndRenew(t: Test, { isHidden }: { isHidden: boolean }): Promise<string[]> {
  const lock = lockDirectory(t.testdir())
  t.teardown(() => lock.release())
  const imported = `data:text/javascript,${encodeURIComponent(preload(isHidden))}`
  const keeper = spawn(process.execPath, ['--import', imported, script], {
    env: helperEnvironment(),
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  t.teardown(() => keeper.kill('SIGKILL'))
  keeper.send(lock.path)
  const types: string[] = []
  for await (const [{ type }] of on(keeper, 'message', { close: ['exit'] })) {
    types.push(type)
    if (type === 'dropped') lock.renew()
    if (type !== 'intact') continue
    if (types.includes('dropped')) break
    closeSync(openSync(lock.path, 'r'))
  }
  return types
}

const onLinux = { skip: process.platform !== 'linux' }
const findings = ['held', 'intact', 'dropped', 'intact']

t.test('a dropped lock and its return are reported without a read of /proc/locks', onLinux, async t => {
  t.strictSame(await dropAndRenew(t, { isHidden: false }), findings)
})

t.test('they are also reported if the descriptors of the node are hidden', onLinux, async t => {
  const types = await dropAndRenew(t, { isHidden: true })
  t.strictSame(
    types.filter(type => type !== 'read'),
    findings,
  )
})
