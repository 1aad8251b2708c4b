// Runs in its own process: it looks at how the runner has started that process.
// What test/support uses of tap beyond its documented interface. Most changes would only slow the tests down or weaken
// them, and no other test would fail.
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join, relative } from 'node:path'
import t from 'tap'
import { forbidRealTimers } from '../support/real-timers.ts'
import { checkout } from '../support/test-files.ts'

const skip = process.env['SUITE_UNDER_TEST'] === undefined && 'it needs npm run test:system'

t.test(
  'test-process.ts recognises a test process, and omits the module that records it',
  { skip },
  async t => {
    t.match(import.meta.resolve('tap'), '/@tapjs/bundles/')
    const recorders = process.execArgv.filter(option => option.includes('processinfo'))
    t.strictSame(
      recorders.map(option => import.meta.resolve(option.replace('--import=', ''))),
      ['data:text/javascript,'],
    )
    t.notMatch(process.env['NODE_OPTIONS'] ?? '', /processinfo|test-process/, 'children run without both')
  },
)

t.test('stack traces omit the bundles of quick-source.ts', { skip }, async t => {
  const { z } = await import('zod')
  const { captureString } = await import('@tapjs/stack')
  const stacks = z
    .null()
    .transform(() => ({ whole: new Error().stack, shown: captureString() }))
    .parse(null)
  t.match(stacks.whole, '/bundles/')
  t.match(stacks.shown, 'tap-internals.system.ts')
  t.notMatch(stacks.shown, '/bundles/')
})

t.test('run-tests.ts can read the plugins of the generated Test class', async t => {
  const generated = join(checkout, 'node_modules/@tapjs/test/test-built/dist/esm/index.js')
  t.match(readFileSync(generated, 'utf8'), '@tapjs/asserts"')
})

t.test('a file in a shared process has the folder that it has alone, and its end is noticed', async t => {
  const sharedProcess = JSON.stringify(new URL('../support/shared-process.ts', import.meta.url).href)
  const file = relative(checkout, join(t.testdirName, 'leaks.test.ts'))
  const folder = t.testdir({
    'leaks.test.ts': `import t from 'tap'
      console.error(t.testdirName)
      t.test('leaks', async t => t.ok((process.env.LEAKED = 'yes')))`,
    'shared.mjs': `import { runInThisProcess } from ${sharedProcess}
      runInThisProcess([${JSON.stringify(file)}])`,
  })
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^_?TAP/.test(name)))
  const run = (name: string) =>
    spawnSync(process.execPath, [join(folder, name)], {
      cwd: checkout,
      env,
      encoding: 'utf8',
      timeout: 120_000,
    })
  const [alone, shared] = [run('leaks.test.ts'), run('shared.mjs')]
  t.match(alone.stderr, 'leaks.test.ts')
  t.equal(shared.stderr, alone.stderr)
  t.match(shared.stdout, /not ok \d+ - .*leaks.test.ts restores the state of the process/)
})

t.test("the timers of tap and of fetch do not count as real timers, but a test's own do", async t => {
  const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const failures: Error[] = []
  const timers = forbidRealTimers(error => failures.push(error))
  try {
    t.setTimeout(200_000)
    await (await fetch(`http://127.0.0.1:${server.address().port}`)).text()
    t.strictSame(failures, [])
    clearTimeout(setTimeout(() => {}, 1))
  } finally {
    timers.restore()
  }
  t.equal(failures.length, 1)
})
