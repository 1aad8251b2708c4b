// The scripts that start a node pass Ctrl-C on, except on Windows: there the console does that, and `kill` is a hard kill.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { root } from '../../support/snippets.ts'

const moduleOf = (source: string) => ({ 'package.json': '{ "type": "module" }', 'index.js': source })
const cwd = t.testdir({
  'dev.mts': readFileSync(join(root, 'examples/subscriptions/project/dev.ts')),
  bin: { 'glyn-node.cjs': readFileSync(join(root, 'bin/glyn-node.js')) },
  node_modules: {
    'glyn-node': moduleOf(''),
    vite: moduleOf('export const createServer = () => {}'),
    node: { bin: { node: '', 'node.exe': '' } },
  },
})

/** Runs the script as on this platform and an old Node.js, and counts how often it kills its child during `steps`. */
function countKills(script: string, platform: string, steps: string): number {
  const driver = `
    const { PassThrough } = require('node:stream')
    let kills = 0
    let poll
    const child = Object.assign(new (require('node:events'))(), { stdout: new PassThrough() })
    child.kill = () => (child.killed = ++kills > 0)
    require('node:child_process').spawn = () => {
      setImmediate(() => {
        ${steps}
        process.stdout.write(String(kills), () => process.exit())
      })
      return child
    }
    globalThis.setInterval = callback => ((poll = callback), { unref() {} })
    const ctrlC = () => process.emit('SIGINT')
    const loseParent = () => (Object.defineProperty(process, 'ppid', { value: 1 - process.ppid }), poll())
    Object.defineProperty(process, 'platform', { value: '${platform}' })
    Object.defineProperty(process.versions, 'node', { value: '20.0.0' })
    import('./${script}')`
  const env = { ...process.env, GLYN_NODE_STARTED_AGAIN: '' }
  const options = { cwd, env, encoding: 'utf8', timeout: 60_000 } as const
  return Number.parseInt(execFileSync(process.execPath, ['--no-warnings', '-e', driver], options), 10)
}

t.test('the launcher for an old Node.js passes Ctrl-C on, but not on Windows', async t => {
  t.equal(countKills('bin/glyn-node.cjs', 'linux', 'ctrlC()'), 1)
  t.equal(countKills('bin/glyn-node.cjs', 'win32', 'ctrlC()'), 0)
})

t.test("the web starter's script passes Ctrl-C on, but not on Windows", async t => {
  t.equal(countKills('dev.mts', 'linux', 'ctrlC()'), 1)
  t.equal(countKills('dev.mts', 'win32', 'ctrlC(); loseParent()'), 0, 'npm kills its shell after Ctrl-C')
  t.equal(countKills('dev.mts', 'win32', 'loseParent()'), 1)
})
