// The bundle of tap replaces `async-hook-domain`. Uncaught errors must still fail the test that is running.
import { spawnSync } from 'node:child_process'
import t from 'tap'
import { checkout } from '../support/test-files.ts'

const replacement = new URL('../support/light-domain.ts', import.meta.url).href
const script = `
  import { registerHooks } from 'node:module'
  import { setImmediate as nextTurn } from 'node:timers/promises'
  registerHooks({
    resolve: (name, context, next) => next(name === 'async-hook-domain' ? ${JSON.stringify(replacement)} : name, context),
  })
  const { default: t } = await import('tap')
  t.test('throws', async () => {
    setImmediate(() => { throw new Error('uncaught') })
    await nextTurn()
  })
  t.test('rejects', async () => {
    Promise.reject(new Error('unhandled'))
    await nextTurn()
  })
  t.test('passes', async t => t.pass('nothing is wrong'))`

t.test('an uncaught exception or an unhandled rejection fails only the running test', async t => {
  const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '--eval', script], {
    cwd: checkout,
    env: { SystemRoot: process.env['SystemRoot'] },
    encoding: 'utf8',
    timeout: 60_000,
  })
  t.equal(status, 1)
  // tap reports a top-level test twice after an uncaught error, also with the original package.
  const results = new Set(stdout.match(/^(not )?ok \d+ - \w+/gm)?.map(line => line.replace(/\d+ - /, '')))
  t.strictSame([...results].sort(), ['not ok rejects', 'not ok throws', 'ok passes'])
})
