// `npm run dev` starts `glyn-node dev` and Vite. Its arguments go to the node. Ctrl-C or SIGTERM stops both.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { createServer, type ProxyOptions, type ViteDevServer } from 'vite'

const executable = fileURLToPath(new URL('bin/glyn-node.js', import.meta.resolve('glyn-node/package.json')))
const flags = ['--json', '--web', '127.0.0.1:0', ...process.argv.slice(2)]
const node = spawn(process.execPath, [executable, 'dev', ...flags], {
  // The node formats its own log on a terminal, and otherwise writes JSON.
  stdio: ['ignore', 'pipe', process.stderr.isTTY ? 'inherit' : 'pipe'],
})
const exited = once(node, 'close')
if (node.stderr) createInterface(node.stderr).on('line', line => console.error(readable(line)))

let isStopping = false
/** A second signal would make the node exit at once. */
function stop(): void {
  if (!isStopping) node.kill()
  isStopping = true
}
for (const event of ['SIGTERM', 'exit']) process.on(event, stop)
// On Windows, Ctrl-C also reaches the node, and `kill` would cut its orderly stop short.
process.on('SIGINT', () => {
  if (process.platform === 'win32') isStopping = true
  else stop()
})
// npm passes a signal only to its shell, which exits without passing it on.
const parent = process.ppid
setInterval(() => hasParentExited() && stop(), 500).unref()

let vite: ViteDevServer | undefined
// The node prints one line when it is ready. Other lines come from your own code.
for await (const line of createInterface(node.stdout as NodeJS.ReadableStream)) {
  if (vite === undefined && line.startsWith('{"event":"ready"')) vite = await startPage(JSON.parse(line))
  else console.log(line)
}
const [code] = await exited
await vite?.close()
process.exitCode = code ?? 1

async function startPage({ http, web, token }: { http: string; web: string; token?: string }) {
  // The page has one origin, as in production. Only the node's private listener has the development sign-in.
  const to = (target: string): ProxyOptions => ({
    target,
    changeOrigin: false,
    // If the node cuts a response, Vite would leave the page waiting for the rest.
    configure: proxy =>
      proxy.on('proxyRes', (fromNode, _request, toPage) =>
        fromNode.on('close', () => fromNode.complete || toPage.destroy()),
      ),
  })
  const proxy = { '/v1/dev/': to(http), '^/(v1|api|webhooks)/': to(web) }
  const server = await createServer({ clearScreen: false, server: { proxy } })
  // Vite's own listener would exit before the node has stopped.
  process.removeAllListeners('SIGTERM').on('SIGTERM', stop)
  await server.listen()
  console.log(`page       ${server.resolvedUrls?.local[0]}`)
  console.log(`dashboard  ${http} with the access token ${token ?? 'that you have configured'}`)
  return server
}

function hasParentExited(): boolean {
  try {
    // On Windows, `ppid` never changes. Signal 0 only checks that the process exists.
    process.kill(parent, 0)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return true
  }
  return process.ppid !== parent
}

/** Turns a JSON line of the node's log into text. */
function readable(line: string): string {
  if (!/^\{"level":\d0,"time":\d+,.*\}$/.test(line)) return line
  const { level, time, msg, err, stack = err?.stack, ...fields } = JSON.parse(line)
  const name = ['TRACE', 'DEBUG', 'INFO', 'WARN', 'ERROR', 'FATAL'][level / 10 - 1]
  const details = Object.entries(fields).map(([field, value]) => ` ${field}=${JSON.stringify(value)}`)
  const text = `[${new Date(time).toTimeString().slice(0, 8)}] ${name}: ${msg}${details.join('')}`
  return stack ? `${text}\n${stack}` : text
}
