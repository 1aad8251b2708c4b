// `start` around a node: what it hands over, what it prints, how it ends.
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createStartCommand } from '../../../src/cli/commands/start.ts'
import { createControlClient } from '../../../src/client/control-client.ts'
import { GlynError } from '../../../src/core/errors.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { type MemoryNode, recordCalls, startMemoryNode } from '../../support/memory-node.ts'

interface Started {
  readonly options: NodeOptions
  readonly node: MemoryNode
  readonly isClosed: () => boolean
}

/** Runs `start` with a node in memory, which ignores the options; `create` may hold or fail it. */
async function start(
  t: Test,
  argv: readonly string[],
  create: (options: NodeOptions) => Promise<void> | void = () => {},
  env: Record<string, string> = {},
  { name = 'start', isTTY = false }: { readonly name?: 'start' | 'dev'; readonly isTTY?: boolean } = {},
) {
  const cwd = await createFolder(t)
  const io = createMemoryIo(cwd, { env, isTTY })
  let exitCode = 0
  let created: Started | null = null
  const command = createStartCommand(
    {
      io,
      setExitCode(code) {
        exitCode = code
      },
    },
    async options => {
      await create(options)
      const node = await startMemoryNode(t)
      const closed = recordCalls(node, 'close')
      created = { options, node, isClosed: () => closed.length > 0 }
      return node
    },
    name,
  )
  const ended = command
    .exitOverride()
    .parseAsync(argv, { from: 'user' })
    .then(() => exitCode)
  ended.catch(() => {})
  const ready = async (): Promise<Started> => {
    await eventually(
      () => io.out().includes('\n'),
      () => `the node is ready: ${io.err()}`,
    )
    return created as unknown as Started
  }
  return { cwd, io, ended, ready }
}

t.test('prints one line when it is ready, and on SIGTERM closes the node and exits 0', async t => {
  const { cwd, io, ended, ready } = await start(t, ['--topic', 'bank', '--json', '--http', '127.0.0.1:0'])
  const { node, options, isClosed } = await ready()
  t.match(JSON.parse(io.out()), {
    event: 'ready',
    peerId: node.peerId,
    clusterId: node.clusterId,
    addresses: node.addresses(),
    control: join(cwd, 'data', 'control.sock'),
    http: /^http:\/\/127\.0\.0\.1:\d+$/,
  })
  t.match(options, {
    topic: 'bank',
    scope: 'default',
    dataDirectory: join(cwd, 'data'),
    configDirectory: null,
  })
  t.match(options, {
    listen: ['/ip4/127.0.0.1/tcp/0'],
    bootstrap: [],
    partitions: 32,
    replicas: 3,
    role: 'full',
  })
  const client = createControlClient({ socketPath: join(cwd, 'data', 'control.sock') })
  t.match(await client.status(), { node: { state: 'ready' } })
  await client.close()
  io.signal('SIGTERM')
  io.signal('SIGTERM')
  t.equal(await ended, 0)
  t.ok(isClosed())
  t.equal(io.out().split('\n').length, 2)
})

t.test('how long old events stay is a flag or a variable, with a unit', async t => {
  const { io, ended, ready } = await start(t, ['--topic', 'bank', '--keep-local', '30d'], undefined, {
    GLYN_ARCHIVE_ALONE: 'true',
  })
  t.match((await ready()).options, { keepLocalMs: 30 * 86_400_000, archiveAlone: true })
  io.signal('SIGTERM')
  await ended
  for (const wrong of ['30', '0', '0d', '1.5d', 'a month']) {
    const refused = await start(t, ['--topic', 'bank', '--keep-local', wrong])
    await t.rejects(refused.ended, { message: /keep-local.*allowed: a time above 0 with its unit/s }, wrong)
  }
})

t.test('--shared-threads reaches the node, and must be a positive number', async t => {
  const { io, ended, ready } = await start(t, ['--topic', 'bank', '--shared-threads', '2'])
  t.match((await ready()).options, { sharedThreads: 2 })
  io.signal('SIGTERM')
  await ended
  const refused = await start(t, ['--topic', 'bank', '--shared-threads', '0'])
  await t.rejects(refused.ended, { message: /shared-threads.*allowed: a whole number from 1 to 64/s })
})

t.test('a node that stops hands over while calls wait, and answers them', async t => {
  const { cwd, io, ended, ready } = await start(t, ['--topic', 'bank'])
  const { node } = await ready()
  const client = createControlClient({ socketPath: join(cwd, 'data', 'control.sock') })
  t.teardown(() => client.close())
  const { promise: arrived, resolve: arrive } = Promise.withResolvers<void>()
  // It can only be answered once the node closes: whoever waited for the answer first would wait for ever.
  const closing = Promise.withResolvers<void>()
  node.before(() => {
    arrive()
    return closing.promise
  })
  const { close } = node
  node.close = async () => {
    closing.resolve()
    await waiting
    await close()
  }
  const waiting = client.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
  await arrived
  io.signal('SIGHUP')
  t.match(await waiting, { type: 'accepted' })
  t.equal(await ended, 0)
})

t.test('while it joins, callers learn how far it is; a signal then gives up and exits 0', async t => {
  const { cwd, io, ended } = await start(t, ['--topic', 'bank'], async options => {
    await mkdir(join(options.dataDirectory ?? ''), { recursive: true })
    options.onProgress?.('joining via /ip4/10.0.0.1')
    await new Promise((_, reject) =>
      options.signal?.addEventListener('abort', () => reject(options.signal?.reason)),
    )
  })
  const client = createControlClient({ socketPath: join(cwd, 'data', 'control.sock') })
  t.teardown(() => client.close())
  const deadline = performance.now() + 60_000
  let last: unknown
  while (performance.now() < deadline) {
    // The socket answers before the node has said anything.
    last = await client.status().catch((error: unknown) => error)
    if (String(last).includes('joining')) break
    await new Promise(done => setTimeout(done, 5))
  }
  t.match(last, { code: 'UNAVAILABLE', message: /joining via \/ip4\/10\.0\.0\.1/ })
  io.signal('SIGINT')
  t.equal(await ended, 0)
  t.equal(io.out(), '')
})

t.test('a node that cannot start, or fails later, ends the command with its error', async t => {
  const failing = await start(t, ['--topic', 'bank'], () => {
    throw new GlynError('ALREADY_RUNNING', 'in use')
  })
  await t.rejects(failing.ended, { code: 'ALREADY_RUNNING' })
  const { ready, ended } = await start(t, ['--topic', 'bank'])
  const { options, isClosed } = await ready()
  options.onFatal?.(new GlynError('STORE_FULL', 'the disk is full'))
  await t.rejects(ended, { code: 'STORE_FULL' })
  t.ok(isClosed())
})

t.test('systemd is told when the node is ready', async t => {
  const folder = await createFolder(t)
  const told = join(folder, 'told')
  const program = `#!/bin/sh\necho "$NOTIFY_SOCKET $*" > '${told}'\n`
  await writeFile(join(folder, 'systemd-notify'), program, { mode: 0o755 })
  const env = { NOTIFY_SOCKET: '/run/notify', PATH: `${folder}:${process.env['PATH']}` }
  const { io, ready, ended } = await start(t, ['--topic', 'bank'], () => {}, env)
  await ready()
  // The shell makes the file before it writes to it.
  await eventually(() => existsSync(told) && readFileSync(told, 'utf8').endsWith('\n'), 'the line is written')
  t.equal((await readFile(told, 'utf8')).trim(), '/run/notify --ready')
  io.signal('SIGTERM')
  t.equal(await ended, 0)
})

t.test('people are told where to look', async t => {
  const certificates = join(import.meta.dirname, '../../server/certificates')
  const tls = {
    GLYN_HTTP_CERT: join(certificates, 'server.crt'),
    GLYN_HTTP_KEY: join(certificates, 'server.key'),
  }
  for (const [listen, place, more] of [
    ['127.0.0.1:0', /; dashboard and HTTP API at http:\/\/127\.0\.0\.1:\d+; Ctrl-C stops it\n$/],
    ['0.0.0.0:0', / at http:\/\/localhost:\d+; Ctrl-C stops it\n$/],
    ['127.0.0.1:0', / at https:\/\/127\.0\.0\.1:\d+; Ctrl-C stops it\n$/, tls],
  ] as const) {
    const environment = { GLYN_HTTP_TOKEN: 'secret', ...more }
    const { io, ready, ended } = await start(t, ['--topic', 'bank', '--http', listen], () => {}, environment)
    await ready()
    t.match(io.out(), place)
    io.signal('SIGTERM')
    await ended
  }
  const half = await start(t, ['--topic', 'bank', '--http', '127.0.0.1:0', '--http-cert', 'tls.crt'])
  await t.rejects(half.ended, { code: 'INVALID_CONFIGURATION', message: /http-key is missing; TLS needs/ })
})

t.test('dev is a start whose node takes changed code', async t => {
  const { io, ready, ended } = await start(t, ['--topic', 'bank'], () => {}, {}, { name: 'dev' })
  t.equal((await ready()).options.reload, true)
  io.signal('SIGTERM')
  t.equal(await ended, 0)
  const plain = await start(t, ['--topic', 'bank'])
  t.equal((await plain.ready()).options.reload, undefined)
  plain.io.signal('SIGTERM')
  await plain.ended
})

t.test(
  'what the cluster has kept since it was formed is not changed by a start, and that is said',
  async t => {
    const { io, ready, ended } = await start(t, ['--topic', 'bank', '--partitions', '7'])
    const { node } = await ready()
    const { partitions } = (await node.status()).cluster
    t.not(partitions, 7)
    io.signal('SIGTERM')
    await ended
    t.match(io.err(), `partitions is 7 here and ${partitions} in the cluster`)
    t.match(io.err(), `Set it to ${partitions}, or`)
    t.match(io.err(), /glyn-node stop-writes.*glyn-node restore --partitions 7/)
    t.notMatch(io.err(), 'replicas is', 'nobody has set it')
  },
)

t.test('dev refuses HTTP off loopback without a token', async t => {
  const { ended } = await start(t, ['--topic', 'bank', '--http', '0.0.0.0:0'], undefined, {}, { name: 'dev' })
  await t.rejects(ended, { code: 'INSECURE_LISTEN', message: /GLYN_HTTP_TOKEN/ })
})

t.test('settings reach the node; files are read', async t => {
  const cwd = await createFolder(t)
  await writeFile(join(cwd, 'swarm.key'), 'key')
  await mkdir(join(cwd, 'config'))
  const peer = '/ip4/10.0.0.1/tcp/4001/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X'
  const { io, ended, ready } = await start(
    t,
    [
      '--store',
      'memory',
      '--mdns',
      '--name',
      'one',
      '--bootstrap',
      peer,
      '--listen',
      '/ip4/127.0.0.1/tcp/1,/ip4/127.0.0.1/tcp/2',
    ],
    () => {},
    { GLYN_TOPIC: 'bank', GLYN_SECRET_FILE: join(cwd, 'swarm.key'), GLYN_CONFIG: join(cwd, 'config') },
  )
  const { options } = await ready()
  t.match(options, {
    topic: 'bank',
    dataDirectory: null,
    mdns: true,
    name: 'one',
    bootstrap: [peer],
    listen: ['/ip4/127.0.0.1/tcp/1', '/ip4/127.0.0.1/tcp/2'],
    configDirectory: join(cwd, 'config'),
  })
  t.equal(Buffer.from(options.secret ?? []).toString(), 'key')
  io.signal('SIGTERM')
  t.equal(await ended, 0)
  const missing = await start(t, ['--topic', 'bank', '--secret-file', 'none.key'])
  await t.rejects(missing.ended, {
    code: 'INVALID_CONFIGURATION',
    message: /secret-file none.key cannot be read/,
  })
})

t.test('why a node does not start is a line of its log, of the same form', async t => {
  const ended = await runCli(await createFolder(t), ['start', '--topic', 'bank', '--partitions', '0'])
  t.equal(ended.code, 2)
  const lines = ended.err.trim().split('\n')
  t.match(
    lines.map(line => JSON.parse(line) as object),
    [{ level: 60, code: 'INVALID_CONFIGURATION', msg: /partitions is "0"/ }],
  )
})
