// Commands with few calls start quickly, because they load few packages. Before you extend a list, measure the effect with
// `npm run bench -- --only cli`.
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { createFolder } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { checkout } from '../support/test-files.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const always = ['commander', 'fastest-levenshtein', 'yaml']

const mayLoad = {
  'send-command counter a Add by:=1': always,
  'state counter a': always,
  'events counter a': always,
  'query sum all --after now': always,
  status: always,
  handlers: always,
  'explain counter a': always,
}

/** Runs the command through the socket, `--url` and GLYN_URL. The last line of the output lists what was loaded. */
const script = String.raw`
  import { registerHooks } from 'node:module'
  const packages = new Set()
  registerHooks({ load: (url, context, next) => (packages.add(/.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(url)?.[1]), next(url, context)) })
  const [source, url, ...args] = process.argv.slice(1)
  const { run } = await import(source + 'main.ts')
  const io = (await import(source + 'io.ts')).processIo()
  const codes = [await run(args, io), await run([...args, '--url', url], io), await run(args, { ...io, env: { GLYN_URL: url } })]
  const hasBuiltInUndici = process.moduleLoadList.some(name => name.includes('undici'))
  console.log(JSON.stringify({ codes, packages: [...packages].filter(Boolean).sort(), hasBuiltInUndici }))`

t.test('each command loads only the listed packages', async t => {
  const cwd = await createFolder(t)
  cpSync(join(checkout, 'config/glyn.yaml'), join(cwd, 'config/glyn.yaml'))
  mkdirSync(join(cwd, 'data'))
  const server = await createControlServer({
    node: await startMemoryNode(t),
    socketPath: join(cwd, 'data/control.sock'),
    tcp: { host: '127.0.0.1', port: 0 },
    log: silentLog,
  })
  t.teardown(() => server.close())
  const source = new URL('../../src/cli/', import.meta.url).href
  const env = { NODE_COMPILE_CACHE: join(cwd, 'cache'), ...process.env }
  for (const [line, packages] of Object.entries(mayLoad)) {
    const args = ['--input-type=module', '--eval', script, '--', source, server.url, ...line.split(' ')]
    const { stdout } = await promisify(execFile)(...withoutTapHooks(process.execPath, args), {
      cwd,
      env,
      timeout: 120_000,
    })
    t.strictSame(
      JSON.parse(stdout.trim().split('\n').at(-1)),
      { codes: [0, 0, 0], packages: packages.toSorted(), hasBuiltInUndici: false },
      line,
    )
  }
})
