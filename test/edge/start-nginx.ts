// A real nginx in front of a node, from the binary of the machine: as it comes, or with deploy/nginx.conf.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { freePort } from '../support/postgres-server.ts'
import { root } from '../support/snippets.ts'

/** nginx needs no longer to listen; a machine that is busy may. */
const startMsMax = 30_000

/** With its defaults: only the address to pass to. It removes the prefix /glyn in the usual way. Returns its own address. */
export async function startNginx(t: Test, upstream: number): Promise<string> {
  const port = await freePort()
  await run(
    t,
    port,
    `server { listen 127.0.0.1:${port}; location / { proxy_pass http://127.0.0.1:${upstream}; }
      location /glyn/ { proxy_pass http://127.0.0.1:${upstream}/; } }`,
  )
  return `http://127.0.0.1:${port}`
}

/** With the configuration of deploy/nginx.conf, letter by letter but for the addresses and the certificate. */
export async function startDocumentedNginx(
  t: Test,
  upstream: number,
): Promise<{ readonly url: string; readonly certificate: string }> {
  const text = readFileSync(join(root, 'deploy', 'nginx.conf'), 'utf8')
  const port = await freePort()
  const folder = createFolder(t)
  const [certificate, key] = [join(folder, 'glyn.crt'), join(folder, 'glyn.key')]
  const openssl = spawnSync(
    'openssl',
    `req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout ${key} -out ${certificate}`.split(
      ' ',
    ),
    { encoding: 'utf8' },
  )
  if (openssl.status !== 0) throw new Error(`openssl made no certificate: ${openssl.error ?? openssl.stderr}`)
  const replaced = {
    'listen 443 ': `listen 127.0.0.1:${port} `,
    'http://127.0.0.1:8080': `http://127.0.0.1:${upstream}`,
    '/etc/ssl/glyn.crt': certificate,
    '/etc/ssl/glyn.key': key,
  }
  const server = Object.entries(replaced).reduce((before, [there, here]) => {
    if (!before.includes(there)) throw new Error(`deploy/nginx.conf has no ${there}`)
    return before.replaceAll(there, here)
  }, text)
  await run(t, port, server)
  return { url: `https://localhost:${port}`, certificate: readFileSync(certificate, 'utf8') }
}

function createFolder(t: Test): string {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-nginx-'))
  // Its workers are another user's.
  chmodSync(folder, 0o755)
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function run(t: Test, port: number, server: string): Promise<void> {
  const folder = createFolder(t)
  const places = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    name => `${name}_temp_path ${join(folder, name)};`,
  )
  const configuration = join(folder, 'nginx.conf')
  writeFileSync(
    configuration,
    `daemon off; pid ${join(folder, 'pid')}; error_log stderr error; worker_processes 1;
events { worker_connections 256; }
http { access_log off; ${places.join(' ')}
${server}
}`,
  )
  const child = spawn('nginx', ['-p', folder, '-e', 'stderr', '-c', configuration], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  let said = ''
  child.stderr.on('data', chunk => (said += String(chunk)))
  const ended = new Promise<string>(resolve => {
    child.once('error', error =>
      resolve(`nginx cannot be run (Debian: apt-get install nginx): ${error.message}`),
    )
    child.once('exit', code => resolve(`nginx ended with ${code}: ${said}`))
  })
  // A test that takes too long is ended without its teardown.
  const killAtExit = (): void => void child.kill()
  process.once('exit', killAtExit)
  t.teardown(async () => {
    process.off('exit', killAtExit)
    if (child.pid === undefined || child.exitCode !== null) return
    child.kill('SIGTERM')
    await ended
  })
  const deadline = performance.now() + startMsMax
  while (!(await answers(port))) {
    const end = await Promise.race([ended, new Promise<null>(resolve => setTimeout(resolve, 20, null))])
    if (end !== null) throw new Error(end)
    if (performance.now() > deadline) throw new Error(`nginx does not listen after ${startMsMax} ms: ${said}`)
  }
}

function answers(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = connect(port, '127.0.0.1')
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false))
    socket.once('connect', () => socket.destroy())
  })
}

/** Stands between nginx and a node, and hangs up as a node does that dies. */
export interface Cutter {
  readonly port: number
  /** Hangs up on the next connection that answers so many bytes, once. */
  cutAfter(bytes: number): void
  /** How often it has hung up. */
  cuts(): number
}

export async function startCutter(t: Test, upstream: number): Promise<Cutter> {
  let bytesMax = Number.POSITIVE_INFINITY
  let cuts = 0
  const sockets = new Set<Socket>()
  const server = createServer(client => {
    const node = connect(upstream, '127.0.0.1')
    for (const socket of [client, node]) {
      sockets.add(socket)
      socket.once('close', () => sockets.delete(socket))
      socket.on('error', () => {})
    }
    let bytes = 0
    client.pipe(node)
    node.on('data', (chunk: Buffer) => {
      const rest = bytesMax - bytes
      bytes += chunk.length
      if (chunk.length < rest) {
        client.write(chunk)
        return
      }
      bytesMax = Number.POSITIVE_INFINITY
      cuts += 1
      node.destroy()
      client.end(chunk.subarray(0, rest))
    })
    node.once('end', () => client.end())
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return {
    port: (server.address() as { readonly port: number }).port,
    cutAfter(bytes) {
      bytesMax = bytes
    },
    cuts: () => cuts,
  }
}
