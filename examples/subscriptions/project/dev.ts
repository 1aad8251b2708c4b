// `npm run dev` starts `glyn-node dev` and Vite. Its arguments go to the node. Ctrl-C stops both.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { createServer } from 'vite'

const executable = fileURLToPath(new URL('bin/glyn-node.js', import.meta.resolve('glyn-node/package.json')))
const node = spawn(process.execPath, [executable, 'dev', '--json', ...process.argv.slice(2)], {
  stdio: ['ignore', 'pipe', 'inherit'],
})
const exited = once(node, 'exit')
for (const event of ['SIGINT', 'SIGTERM', 'exit']) process.on(event, () => node.kill())

// The node prints one line when it is ready. Other lines come from your own code.
for await (const line of createInterface({ input: node.stdout })) {
  if (!line.startsWith('{"event":"ready"')) {
    console.log(line)
    continue
  }
  const { http, token } = JSON.parse(line) as { http: string; token?: string }
  process.env['NODE_URL'] = http
  const vite = await createServer({ clearScreen: false })
  await vite.listen()
  console.log(`page       ${vite.resolvedUrls?.local[0]}`)
  console.log(`dashboard  ${http} with the access token ${token ?? 'that you have configured'}`)
  await exited
  await vite.close()
}
const [code] = await exited
process.exitCode = code ?? 1
