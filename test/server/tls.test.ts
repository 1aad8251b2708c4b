import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createNode } from '../../src/node/create-node.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { createFolder } from '../support/memory-io.ts'
import { certificates, read, serve } from './tls-server.ts'

t.test('without a token, a local caller needs a certificate', async t => {
  const { node, ask } = await serve(t, {})
  await node.tokens.create('billing', { may: ['status'] })
  t.match(await ask('/v1/cluster'), { status: 401 })
  t.match(await ask('/v1/cluster', { as: 'billing' }), { status: 200 })
})

t.test(
  'the name in a client certificate is the caller, with the rights of the token of that name',
  async t => {
    const { node, ask } = await serve(t)
    t.match(await ask('/v1/cluster'), { status: 401 })
    t.match(await ask('/v1/cluster', { token: 'master' }), { status: 200 }, 'a token is enough')
    t.match(await ask('/v1/cluster', { as: 'billing' }), {
      status: 401,
      text: /names \\"billing\\", but no access token has this name/,
    })
    await node.tokens.create('billing', { may: ['status'] })
    t.match(await ask('/v1/cluster', { as: 'billing' }), { status: 200 })
    t.match(await ask('/metrics', { as: 'billing' }), { status: 200 })
    t.match(await ask('/v1/tokens', { as: 'billing' }), { status: 403 })
    t.match(await ask('/v1/cluster', { as: 'stranger' }), {
      status: 401,
      text: /is not valid: DEPTH_ZERO_SELF_SIGNED_CERT/,
    })
    await node.tokens.revoke('billing')
    t.match(await ask('/v1/cluster', { as: 'billing' }), { status: 401 })
  },
)

t.test('the status of a node tells the end of its certificate beforehand', async t => {
  const of = (name: string) => ({
    cert: join(certificates, `${name}.crt`),
    key: join(certificates, `${name}.key`),
  })
  for (const [name, pattern] of [
    ['server', undefined],
    ['expired', /^the TLS certificate of the HTTP API expired .* ago: renew the certificate/],
  ] as const) {
    const node = await createNode({
      topic: 'test',
      dataDirectory: null,
      partitions: 1,
      http: { port: 0, token: 'master', tls: of(name) },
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
      message: `http-client-ca ${none} contains no certificate; allowed: the certificate of the CA that signs client certificates, in PEM format`,
    })
  for (const key of [empty, ofOtherKind])
    await t.rejects(start('server.crt', key), {
      message: `http-key ${key} are not a certificate and its private key`,
    })
  await t.rejects(start(empty, 'server.key'), { message: 'are not a certificate and its private key' })
  await t.rejects(start('server.crt', 'billing.key'), {
    code: 'INVALID_CONFIGURATION',
    message: /server\.crt and http-key .*billing\.key are no/,
  })
  await t.rejects(start('none.crt', 'server.key'), {
    code: 'INVALID_CONFIGURATION',
    message: /http-cert .*none\.crt cannot be read/,
  })
})
