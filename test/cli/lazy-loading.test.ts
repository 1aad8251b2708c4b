// Commands that only call a running node start quickly, because they load none of the node's heavy dependencies.
import { execFileSync } from 'node:child_process'
import t from 'tap'
import { checkout } from '../support/test-files.ts'

const script = `
  import { registerHooks } from 'node:module'
  const imported = new Set()
  registerHooks({ resolve: (name, context, next) => (imported.add(name), next(name, context)) })
  for (const command of ['send-command', 'state', 'events', 'query', 'status'])
    await import('./src/cli/commands/' + command + '.ts')
  console.log(JSON.stringify([...imported]))`

t.test('client commands load neither SQLite, libp2p nor the HTTP server', async t => {
  const output = execFileSync(process.execPath, ['--input-type=module', '--eval', script], {
    cwd: checkout,
    encoding: 'utf8',
    timeout: 120_000,
  })
  const imported: string[] = JSON.parse(output)
  t.ok(imported.includes('commander'), 'the hook sees the imports')
  t.strictSame(
    imported.filter(name => /^(better-sqlite3|libp2p|@libp2p\/|fastify|pg$|@aws-sdk\/)/.test(name)),
    [],
  )
})
