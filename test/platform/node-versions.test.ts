// The executable, the library and `doctor` agree on the versions of Node.js.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createNode } from '../../src/node/create-node.ts'
import { checkNodeVersion } from '../../src/offline/doctor/doctor-files.ts'
import { assertNodeVersion } from '../../src/platform/version.ts'

const folder = t.testdir({
  bin: {
    'glyn-node.cjs': readFileSync(join(import.meta.dirname, '../../bin/glyn-node.js')),
    'everyday-commands.json': '[]',
  },
  dist: { cli: { 'main.js': `export const main = () => console.log('started')` } },
})

function executeAs(version) {
  const script = `Object.defineProperty(process.versions, 'node', { value: '${version}' }); require('./bin/glyn-node.cjs')`
  return spawnSync(process.execPath, ['-e', script], { cwd: folder, encoding: 'utf8', timeout: 60_000 })
}

for (const version of ['22.18.0', '24.21.0', '25.9.0', '26.6.0'])
  t.test(`Node.js ${version} is refused`, async t => {
    const allowed = '26.7 or newer'
    t.match(executeAs(version), { status: 2, stderr: `${allowed}; this is ${version}` })
    t.throws(() => assertNodeVersion(version), { code: 'INVALID_CONFIGURATION', message: allowed })
    t.match(checkNodeVersion(version), { state: 'failed', text: `version ${version}; allowed: ${allowed}` })
  })

for (const version of ['26.7.0', '26.10.0', '27.0.0'])
  t.test(`Node.js ${version} is accepted`, async t => {
    t.match(executeAs(version), { status: 0, stdout: 'started' })
    t.doesNotThrow(() => assertNodeVersion(version))
    t.equal(checkNodeVersion(version).state, 'ok')
  })

t.test('the starters require the same Node.js as the package', async t => {
  const enginesOf = (folder: string) =>
    JSON.parse(readFileSync(join(import.meta.dirname, '../..', folder, 'package.json'), 'utf8')).engines
  for (const starter of ['examples/minimal', 'examples/subscriptions/project'])
    t.strictSame(enginesOf(starter), enginesOf('.'), starter)
})

t.test("a node under yarn's default linker names the setting that it needs", async t => {
  Object.defineProperty(process.versions, 'pnp', { value: '3', configurable: true })
  t.teardown(() => void Reflect.deleteProperty(process.versions, 'pnp'))
  await t.rejects(createNode({ topic: 'yarn', dataDirectory: join(folder, 'data'), log: silentLog }), {
    code: 'INVALID_CONFIGURATION',
    message: /Add `nodeLinker: node-modules` to .yarnrc.yml/,
  })
})

t.test('glyn-node/testing reaches its version check on a Node.js without registerHooks', async t => {
  const script = `
    const real = require('node:module')
    const names = Object.keys(real).filter(name => name !== 'registerHooks')
    const url = "data:text/javascript,const m = process.getBuiltinModule('module'); export default m; export const {" + names + '} = m'
    real.registerHooks({ resolve: (name, _, next) => (name === 'node:module' ? { url, shortCircuit: true } : next(name)) })
    Object.defineProperty(process.versions, 'node', { value: '20.19.0' })
    import(process.argv[1]).then(testing => testing.createTestCluster())`
  const args = ['-e', script, import.meta.resolve('../../src/testing/index.ts')]
  const { stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 60_000 })
  t.match(stderr, 'this is Node.js 20.19.0')
})
