// TLS of the HTTP API: certificates that are renewed while the node runs, and the CLI as a real process.
import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import t from 'tap'
import { connect as connectTo } from '../../src/client/connect.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { eventually } from '../support/eventually.ts'
import { executable } from '../support/executable.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { certificates, read, serve } from './tls-server.ts'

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
        said.some(text =>
          /previous certificate stays in use: .* not a certificate and its private key/.test(text),
        ),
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
    message: /does not trust .*; start the program with NODE_EXTRA_CA_CERTS=/,
  })
  await t.rejects(from(url.replace('https:', 'http:')), {
    message: /if the node uses TLS, use an https:/,
  })
  const plain = await createControlServer({
    node: await startMemoryNode(t),
    tcp: { host: '127.0.0.1', port: 0 },
    log: silentLog,
  })
  t.teardown(() => plain.close())
  await t.rejects(from(String(plain.url).replace('http:', 'https:')), {
    code: 'INVALID_CONFIGURATION',
    message: /does not use TLS/,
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
    message: 'the option tls applies only to an address that begins with https',
  })
  const { GLYN_HTTP_TOKEN: _, ...others } = process.env
  const env = { ...others, NODE_EXTRA_CA_CERTS: join(certificates, 'ca.crt') }
  const run = (...flags: readonly string[]) =>
    promisify(execFile)(process.execPath, [executable, 'status', '--json', '--url', url, ...flags], { env })
  const cert = ['--client-cert', join(certificates, 'billing.crt')]
  const { stdout } = await run(...cert, '--client-key', join(certificates, 'billing.key'))
  t.match(JSON.parse(stdout), { node: { peerId: '12D3KooWTest' } })
  await t.rejects(run(...cert), /client-key is missing; pass --client-cert and --client-key together/)
  await t.rejects(
    run(...cert, '--client-key', files.key),
    /client certificate cannot be used: .*key values mismatch/,
  )
})

t.test('a certificate that nobody has renewed is named, once a day', async t => {
  const { use, said } = await serve(t)
  t.same(said, [])
  await use('expired')
  await eventually(() => said.length >= 2, 'it is in use')
  t.match(said, [
    /expires at 2021-01-01T00:00:00.000Z, and clients refuse it from then on. Renew it$/,
    /in use/,
  ])
})
