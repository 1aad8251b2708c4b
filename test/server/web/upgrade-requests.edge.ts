// Node.js 22.21.0 throws an uncaught error when its HTTP/2 server gets a request of HTTP/1.1 with an `upgrade` header.
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { createFolder } from '../../support/memory-io.ts'
import { withoutTapHooks } from '../../support/without-tap-hooks.ts'

t.setTimeout(300_000)

const urlOf = (path: string): string => JSON.stringify(import.meta.resolve(path))
const program = `
import { silentLog } from ${urlOf('../../../src/core/log.ts')}
import { createControlServer } from ${urlOf('../../../src/server/control-server.ts')}
import { createVisitor, tls } from ${urlOf('./visitor.ts')}
const statuses = new Set()
for (const files of [tls, undefined]) {
  const address = { host: '127.0.0.1', port: 0, tls: files }
  const server = await createControlServer({ tcp: address, web: address, log: silentLog })
  for (const url of [server.url, server.web])
    for (const upgrade of ['websocket', 'h2c']) {
      const { fetch } = createVisitor({ teardown() {} }, url)
      statuses.add((await fetch('/healthz', { headers: { connection: 'upgrade', upgrade } })).status)
    }
  await server.close()
}
console.log(process.version, [...statuses].join())`

t.test('on Node.js 22.21.0, every listener answers a request for another protocol as usual', async t => {
  const cwd = await createFolder(t)
  const run = (file: string, ...args: string[]) =>
    promisify(execFile)(...withoutTapHooks(file, args), { cwd, timeout: 120_000 })
  writeFileSync(join(cwd, 'package.json'), '{ "allowScripts": { "node": true } }')
  writeFileSync(join(cwd, 'main.mjs'), program)
  await run('npm', 'install', 'node@22.21.0', '--prefer-offline', '--no-audit', '--no-fund')
  const { stdout } = await run(join(cwd, 'node_modules/node/bin/node'), 'main.mjs')
  t.equal(stdout, 'v22.21.0 200\n')
})
