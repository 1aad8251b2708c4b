// The options of the public listener, through the command line and the library.

import { X509Certificate } from 'node:crypto'
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { createNode } from '../../../src/index.ts'
import { createWorkplace } from '../../e2e/real-node.ts'
import { recordLog } from '../../features/users/record-log.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { freePort } from '../../support/postgres-server.ts'
import { read } from '../tls-server.ts'
import { createVisitor, protocols, tls } from './visitor.ts'

t.setTimeout(300_000)

async function createProject(t: Test): Promise<string> {
  const folder = await createFolder(t)
  for (const name of ['dist', 'config']) await mkdir(join(folder, name))
  await writeFile(join(folder, 'dist/index.html'), 'the page')
  return folder
}

t.test('createNode serves the page over both protocols, and reports the certificate', async t => {
  const { log, logged } = recordLog()
  const web = {
    port: 0,
    static: join(await createProject(t), 'dist'),
    tls,
    accessLog: true,
    keepAliveMs: 5000,
  }
  const node = await createNode({ topic: 't', dataDirectory: null, partitions: 1, web, log })
  t.teardown(() => node.close())
  t.match([node.web, node.http], [/^https:\/\/127\.0\.0\.1:\d+$/, null])
  for (const protocol of protocols) {
    const response = await createVisitor(t, node.web, protocol).fetch('/invitation/s3cret')
    t.equal(await response.text(), 'the page')
    t.equal(response.headers.get('keep-alive'), protocol === 'HTTP/2' ? null : 'timeout=5')
  }
  const { validToDate } = new X509Certificate(await read('server.crt'))
  t.equal((await node.status()).node.certificateEnds, validToDate.toISOString())
  await node.close()
  t.equal(logged.filter(line => line.includes('http: GET static 200')).length, 2)
  t.notMatch(logged.join(), 's3cret')
})

t.test('start serves the page on the port that it was given', { timeout: 200_000 }, async t => {
  const workplace = createWorkplace()
  t.teardown(() => workplace.close())
  const [folder, address] = [await createProject(t), `127.0.0.1:${await freePort()}`]
  const web = [
    '--web',
    address,
    '--web-static',
    join(folder, 'dist'),
    '--web-cert',
    tls.cert,
    '--web-key',
    tls.key,
  ]
  const node = await workplace.start('node', [
    '--partitions',
    '1',
    '--config',
    join(folder, 'config'),
    '--http-keep-alive',
    '11m',
    ...web,
  ])
  t.equal(node.ready.web, `https://${address}`)
  t.equal(await (await createVisitor(t, node.ready.web, 'HTTP/2').fetch('/')).text(), 'the page')
  const { headers } = await createVisitor(t, node.ready.web, 'HTTP/1.1').fetch('/', { method: 'HEAD' })
  t.equal(headers.get('keep-alive'), 'timeout=660')
  t.equal(await node.kill('SIGTERM'), 0)
})

t.test('createNode refuses bad options', async t => {
  const create = (web: unknown) => createNode({ topic: 't', dataDirectory: null, partitions: 1, web })
  await t.rejects(create('0.0.0.0:3000'), /web has no port/)
  await t.rejects(create({ port: 0, statc: 'dist' }), /did you mean static/)
  await t.rejects(create({ port: 0, tls: { cert: tls.cert, key: tls.cert } }), /web-cert .* and web-key/)
})

t.test(
  'createNode refuses a static folder that holds the archive or the keys, as a URL or a path',
  async t => {
    const folder = await createProject(t)
    const [dist, inside, outside] = ['dist', 'dist/private', 'config'].map(name => join(folder, name))
    await mkdir(inside)
    for (const location of [pathToFileURL(inside).href, inside])
      for (const [options, message] of [
        [{ archive: location }, /holds the archive/],
        [{ archive: outside, keysTo: location }, /holds the backup of the keys/],
      ]) {
        const web = { port: 0, static: dist }
        const starting = createNode({ topic: 't', dataDirectory: null, partitions: 1, web, ...options })
        await t.rejects(
          starting.then(node => node.close()),
          message,
        )
      }
  },
)

t.test('start refuses incomplete settings, and a folder that holds anything private', async t => {
  const cwd = await createProject(t)
  await symlink('.', join(cwd, 'link'))
  await mkdir(join(cwd, 'data/inner'), { recursive: true })
  await writeFile(join(cwd, 'dist/token'), 'a-token-that-is-long-enough')
  await writeFile(join(cwd, 'dist/tls.key'), await read('server.key'))
  const web = '--web 127.0.0.1:0'
  for (const [flags, message] of Object.entries({
    '--web 3000': 'host:port, such as 0.0.0.0:3000',
    '--web-static dist': 'web is missing',
    [`${web} --web-cert ${tls.cert}`]: 'web-key is missing',
    [`${web} --web-static build`]: /build cannot be read.*Build the page first/,
    [`${web} --web-static dist/index.html`]: 'is not a folder',
    [`${web} --web-static .`]: 'holds the config directory',
    [`${web} --web-static link`]: 'holds the config directory',
    [`${web} --web-static dist --data-dir dist/data`]: 'holds the data directory',
    [`${web} --web-static data/inner`]: 'is inside the data directory',
    [`${web} --web-static dist --http-token-file dist/token`]: 'holds the file of --http-token-file',
    [`${web} --web-static dist --web-cert ${tls.cert} --web-key dist/tls.key`]: 'holds the key of --web-cert',
  })) {
    const { code, err } = await runCli(
      cwd,
      `start --topic t --partitions 1 --store memory ${flags}`.split(' '),
    )
    t.ok(code > 0, flags)
    t.match(err, message)
  }
})
