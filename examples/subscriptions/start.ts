// Starts `glyn-node dev --users` with an empty data directory, and serves the page. Ctrl-C stops both.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { servePage } from './serve-page.ts'

const executable = fileURLToPath(new URL('bin/glyn-node.js', import.meta.resolve('glyn-node/package.json')))
const dataDirectory = mkdtempSync(join(tmpdir(), 'subscriptions-'))
const node = spawn(
  process.execPath,
  [
    ...[executable, 'dev', '--users', '--topic', 'subscriptions', '--http', '127.0.0.1:0'],
    ...['--config', join(import.meta.dirname, 'config'), '--data-dir', dataDirectory],
    ...['--partitions', '4', '--log-level', 'warn', '--json'],
  ],
  { stdio: ['ignore', 'pipe', 'inherit'] },
)
const exited = once(node, 'exit')
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => node.kill())

try {
  // The node prints one line when it is ready.
  for await (const line of createInterface({ input: node.stdout })) {
    const { event, http, token } = JSON.parse(line) as { event: string; http: string; token?: string }
    if (event !== 'ready') throw new Error(`the node did not start: ${line}`)
    const page = await servePage(http, Number(process.env['PORT'] ?? 3000))
    console.log(`page       ${page.url}`)
    console.log(`dashboard  ${http} with the access token ${token ?? 'in GLYN_HTTP_TOKEN'}`)
    await exited
    await page.close()
  }
} finally {
  node.kill()
  const [code] = await exited
  process.exitCode = code ?? 1
  rmSync(dataDirectory, { recursive: true, force: true })
}
