// V8's flags are no interface of Node.js, and any release can drop one.
import { spawnSync } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { checkout } from '../support/test-files.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const node = (...args: string[]) =>
  spawnSync(...withoutTapHooks(process.execPath, args), { encoding: 'utf8', timeout: 60_000 })
const run = (program: string) => node('--input-type=module', '--eval', program)
const module = JSON.stringify(new URL('../../src/plugin/release-memory.ts', import.meta.url).href)

t.test('V8 accepts every flag that we set, and complains about one that it does not know', async t => {
  const flags = globSync(['src/**/*.ts', 'test/support/*.ts'], { cwd: checkout }).flatMap(file =>
    [...readFileSync(join(checkout, file), 'utf8').matchAll(/setFlagsFromString\('(.*?)'\)/g)].map(
      ([, flag]) => flag,
    ),
  )
  t.ok(flags.includes('--heap-growing-percent=100'))
  const set = (list: unknown) =>
    run(`for (const flag of ${JSON.stringify(list)}) process.getBuiltinModule('v8').setFlagsFromString(flag)`)
  const { status, stdout, stderr } = set(flags)
  t.strictSame({ status, stdout, stderr }, { status: 0, stdout: '', stderr: '' })
  t.match(set(['--dropped-flag']).stderr, '--dropped-flag')
})

t.test('the growth factor that `check` restores is the default', async t => {
  t.match(node('--v8-options').stdout, /default: --semi-space-growth-factor=2$/m)
})

/** Prints whether each kind of collection has freed a dead buffer. */
const collecting = `
  const { collectOnRequest, releaseChunks } = await import(${module})
  const { port1, port2 } = new MessageChannel()
  const collections = {
    minor: async () => { releaseChunks(2 ** 21); releaseChunks(2 ** 21) },
    major: () => new Promise(resolve => { collectOnRequest(port2); port1.once('message', resolve).postMessage(null) }),
  }
  for (const [name, collect] of Object.entries(collections)) {
    void new ArrayBuffer(2 ** 23)
    const before = process.memoryUsage().arrayBuffers
    await collect()
    console.log(name, before - process.memoryUsage().arrayBuffers > 2 ** 22)
  }`

t.test('a forced collection frees garbage', async t => {
  const { stdout, stderr } = run(collecting)
  t.strictSame({ stdout, stderr }, { stdout: 'minor true\nmajor true\n', stderr: '' })
})

t.test('a V8 that does not expose its collector is reported once', async t => {
  const { status, stderr } = run(`
    process.getBuiltinModule('vm').runInNewContext = () => undefined
    process.getBuiltinModule('module').syncBuiltinESMExports()
    ${collecting}`)
  t.equal(status, 0)
  t.equal(stderr.match(/does not expose its garbage collector/g)?.length, 1, stderr)
})
