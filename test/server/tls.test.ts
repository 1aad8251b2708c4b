// TLS of the HTTP API: certificates that are renewed while the node runs, and clients that show one of their own.
import { execFile } from 'node:child_process'
import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { copyFile, readFile, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { Agent, request } from 'undici'
import { connect as connectTo } from '../../src/client/connect.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { type Log, silentLog } from '../../src/core/log.ts'
import { createNode } from '../../src/runtime/create-node.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { createCoreNode } from '../support/core-node.ts'
import { eventually } from '../support/eventually.ts'
import { createFolder } from '../support/memory-io.ts'

const executable = join(import.meta.dirname, '../../bin/glyn-node.js')
/** Made with openssl. `renewed` is for the same host as `server`; `stranger` says that it is billing, and has signed that itself. */
const certificates = join(import.meta.dirname, 'certificates')
const read = (name: string): Promise<string> => readFile(join(certificates, name), 'utf8')

async function serve(t: Test) {
  const folder = await createFolder(t)
  const files = { cert: join(folder, 'tls.crt'), key: join(folder, 'tls.key') }
  const use = async (name: string): Promise<void> => {
    await copyFile(join(certificates, `${name}.crt`), files.cert)
    await copyFile(join(certificates, `${name}.key`), files.key)
  }
  await use('server')
  const said: string[] = []
  const tell = (_: object, text: string): void => void said.push(text)
  const log: Log = { ...silentLog, info: tell, warn: tell }
  const node = createCoreNode()
  const tls = { ...files, clientCa: join(certificates, 'ca.crt') }
  const server = await createControlServer({
    node,
    tcp: { host: '127.0.0.1', port: 0, token: 'master', tls },
    log,
  })
  t.teardown(() => server.close())
  /** On a connection of its own. */
  const ask = async (path: string, options: { readonly as?: string; readonly token?: string } = {}) => {
    const { as, token } = options
    const own = as === undefined ? {} : { cert: await read(`${as}.crt`), key: await read(`${as}.key`) }
    const dispatcher = new Agent({ connect: { ca: await read('ca.crt'), ...own } })
    try {
      const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
      const { statusCode, body } = await request(`${server.url}${path}`, { dispatcher, headers })
      return { status: statusCode, text: await body.text() }
    } finally {
      await dispatcher.close()
    }
  }
  return { node, server, files, use, said, ask, url: server.url ?? '' }
}

t.test('without a token, the log says that certificates keep nobody out', async t => {
  const { files, said } = await serve(t)
  const start = async (token?: string) => {
    const tls = { ...files, clientCa: join(certificates, 'ca.crt') }
    const tcp = { host: '127.0.0.1', port: 0, tls, ...(token === undefined ? {} : { token }) }
    const log: Log = { ...silentLog, warn: (_, text) => void said.push(text) }
    const server = await createControlServer({ node: createCoreNode(), tcp, log })
    t.teardown(() => server.close())
  }
  await start('master')
  t.strictSame(said, [])
  await start()
  t.match(said, [/no token, so every program on this machine may do everything without a certificate/])
})

t.test(
  'the name in a client certificate is the caller, with the rights of the token of that name',
  async t => {
    const { node, ask } = await serve(t)
    t.match(await ask('/v1/cluster'), { status: 401 })
    t.match(await ask('/v1/cluster', { token: 'master' }), { status: 200 }, 'a token is enough')
    t.match(await ask('/v1/cluster', { as: 'billing' }), {
      status: 401,
      text: /that of \\"billing\\", and no token has this name/,
    })
    await node.tokens.create('billing', { may: ['status'] })
    t.match(await ask('/v1/cluster', { as: 'billing' }), { status: 200 })
    t.match(await ask('/metrics', { as: 'billing' }), { status: 200 })
    t.match(await ask('/v1/tokens', { as: 'billing' }), { status: 403 })
    t.match(await ask('/v1/cluster', { as: 'stranger' }), {
      status: 401,
      text: /is not valid here: DEPTH_ZERO_SELF_SIGNED_CERT/,
    })
    await node.tokens.revoke('billing')
    t.match(await ask('/v1/cluster', { as: 'billing' }), { status: 401 })
  },
)

t.test(
  'a renewed certificate is in use without a restart; files that are no pair change nothing',
  async t => {
    const { files, use, said, ask, url } = await serve(t)
    const { port } = new URL(url)
    const serialOf = async (): Promise<string> => {
      const ca = await read('ca.crt')
      return await new Promise((resolve, reject) => {
        const socket = connect({ host: '127.0.0.1', port: Number(port), ca }, () => {
          resolve(socket.getPeerCertificate().serialNumber)
          socket.destroy()
        })
        socket.on('error', reject)
      })
    }
    const first = await serialOf()
    await writeFile(files.key, await read('renewed.key'))
    await eventually(
      () =>
        said.some(text => /stays the one that was read before: .* no certificate with its key/.test(text)),
      'it says so',
    )
    t.equal(await serialOf(), first)
    t.match(await ask('/healthz'), { status: 200 })
    await use('renewed')
    await eventually(async () => (await serialOf()) !== first, 'the new one')
    t.match(said.at(-1), /new certificate is in use/)
    t.equal(said.length, 2, 'each once')
  },
)

t.test('a client is told what to do about a certificate, and the command line does it', async t => {
  const { url } = await serve(t)
  const from = async (url: string): Promise<unknown> => {
    const client = createControlClient({ url, token: 'master' })
    t.teardown(() => client.close())
    return await client.status()
  }
  await t.rejects(from(url), {
    code: 'INVALID_CONFIGURATION',
    message: /does not know .*; start the program with NODE_EXTRA_CA_CERTS=/,
  })
  await t.rejects(from(url.replace('https:', 'http:')), {
    message: /if it speaks TLS, its address begins with https:/,
  })
  const plain = await createControlServer({
    node: createCoreNode(),
    tcp: { host: '127.0.0.1', port: 0 },
    log: silentLog,
  })
  t.teardown(() => plain.close())
  await t.rejects(from(String(plain.url).replace('http:', 'https:')), {
    code: 'INVALID_CONFIGURATION',
    message: /does not speak TLS/,
  })

  const env = { ...process.env, GLYN_HTTP_TOKEN: 'master', NODE_EXTRA_CA_CERTS: join(certificates, 'ca.crt') }
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [executable, 'status', '--json', '--url', url],
    { env },
  )
  t.match(JSON.parse(stdout), { node: { peerId: '12D3KooWTest' } })
})

t.test('the command line and the library show a certificate instead of a token', async t => {
  const { node, url, files } = await serve(t)
  await node.tokens.create('billing', { may: ['status'] })
  const tls = { cert: await read('billing.crt'), key: await read('billing.key'), ca: await read('ca.crt') }
  const client = await connectTo(url, { tls })
  t.match(await client.status(), { node: { peerId: '12D3KooWTest' } })
  await client.close()
  await t.rejects(connectTo(url.replace('https:', 'http:'), { tls }), {
    message: 'tls is given; allowed: only with an address that begins with https',
  })
  const { GLYN_HTTP_TOKEN: _, ...others } = process.env
  const env = { ...others, NODE_EXTRA_CA_CERTS: join(certificates, 'ca.crt') }
  const run = (...flags: readonly string[]) =>
    promisify(execFile)(process.execPath, [executable, 'status', '--json', '--url', url, ...flags], { env })
  const cert = ['--client-cert', join(certificates, 'billing.crt')]
  const { stdout } = await run(...cert, '--client-key', join(certificates, 'billing.key'))
  t.match(JSON.parse(stdout), { node: { peerId: '12D3KooWTest' } })
  await t.rejects(run(...cert), /client-key is missing; allowed: both/)
  await t.rejects(
    run(...cert, '--client-key', files.key),
    /certificate of this client cannot be used: .*key values mismatch/,
  )
})

t.test('a certificate that nobody has renewed is named, once a day', async t => {
  const { use, said } = await serve(t)
  t.same(said, [])
  await use('expired')
  await eventually(() => said.length >= 2, 'it is in use')
  t.match(said, [/valid until 2021-01-01T00:00:00.000Z, and callers refuse it then: renew it$/, /in use/])
})

t.test('the status of a node tells the end of its certificate beforehand', async t => {
  const of = (name: string) => ({
    ...{ cert: join(certificates, `${name}.crt`), key: join(certificates, `${name}.key`) },
  })
  for (const [name, pattern] of [
    ['server', undefined],
    ['expired', /^the certificate of the HTTP API ended .* ago, and callers refuse it then: renew its files/],
  ] as const) {
    const node = await createNode({
      ...{ topic: 'test', dataDirectory: null, partitions: 1 },
      http: { port: 0, tls: of(name) },
    })
    t.teardown(() => node.close())
    const { problems, node: about } = await node.status()
    t.match(problems, pattern === undefined ? [] : [pattern])
    t.equal(problems.length, pattern === undefined ? 0 : 1)
    const { validToDate } = new X509Certificate(await read(`${name}.crt`))
    t.equal(about.certificateEnds, validToDate.toISOString())
  }
})

t.test('a node does not start with files that are no pair, and names them', async t => {
  const folder = await createFolder(t)
  const empty = join(folder, 'empty.pem')
  await writeFile(empty, '')
  const ofOtherKind = join(folder, 'rsa.key')
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  await writeFile(ofOtherKind, privateKey.export({ type: 'pkcs8', format: 'pem' }))
  const start = (cert: string, key: string, clientCa?: string) =>
    createControlServer({
      tcp: {
        host: '127.0.0.1',
        port: 0,
        tls: {
          cert: resolve(certificates, cert),
          key: resolve(certificates, key),
          ...(clientCa === undefined ? {} : { clientCa }),
        },
      },
      log: silentLog,
    })
  for (const none of [empty, join(certificates, 'server.key')])
    await t.rejects(start('server.crt', 'server.key', none), {
      code: 'INVALID_CONFIGURATION',
      message: `http-client-ca ${none} has no certificate; allowed: that of the authority of the clients, in PEM`,
    })
  for (const key of [empty, ofOtherKind])
    await t.rejects(start('server.crt', key), { message: `http-key ${key} are no certificate with its key` })
  await t.rejects(start(empty, 'server.key'), { message: 'are no certificate with its key' })
  await t.rejects(start('server.crt', 'billing.key'), {
    code: 'INVALID_CONFIGURATION',
    message: /server\.crt and http-key .*billing\.key are no/,
  })
  await t.rejects(start('none.crt', 'server.key'), {
    code: 'INVALID_CONFIGURATION',
    message: /http-cert .*none\.crt cannot be read/,
  })
})
