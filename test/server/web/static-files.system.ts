// The static folder of the public listener.
import { execFileSync } from 'node:child_process'
import { mkdir, rm, symlink, truncate, utimes, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { createVisitor, type Protocol, protocols, tls } from './visitor.ts'

t.setTimeout(300_000)

const node = await startMemoryNode(t)
const asPage = { accept: 'text/html,*/*;q=0.8' }

/** The paths of `files` are relative to the parent of the static folder `dist`. */
async function serve(t: Test, protocol: Protocol, files: Record<string, string> = {}, folder = 'dist') {
  const root = await createFolder(t)
  for (const [name, text] of Object.entries({ 'dist/index.html': 'the page', ...files })) {
    await mkdir(dirname(join(root, name)), { recursive: true })
    await writeFile(join(root, name), text)
  }
  await symlink('dist', join(root, 'current'))
  const web = { host: '127.0.0.1', port: 0, tls, static: join(root, folder) }
  const server = await createControlServer({ node, web, log: silentLog })
  t.teardown(() => server.close())
  const visitor = createVisitor(t, server.web, protocol)
  async function get(path: string, headers = {}, method = 'GET') {
    const response = await visitor.fetch(path, { method, headers })
    return { status: response.status, text: await response.text(), ...Object.fromEntries(response.headers) }
  }
  return { root, get, visitor, url: server.web }
}

for (const protocol of protocols) {
  t.test(`${protocol}: files have types, ETags and ranges`, async t => {
    const large = 'abc'.repeat(100_000)
    const { get } = await serve(t, protocol, {
      'dist/app.js': '0123456789',
      'dist/größe 100%.css': large,
      'dist/empty': '',
    })
    const script = await get('/app.js?v=1')
    t.match(script, {
      status: 200,
      text: '0123456789',
      'content-type': /javascript/,
      'x-content-type-options': 'nosniff',
    })
    t.match(await get('/app.js', { 'if-none-match': script.etag }), { status: 304, text: /^$/ })
    t.match(await get('/app.js', { range: 'bytes=2-4' }), {
      status: 206,
      text: /^234$/,
      'content-range': 'bytes 2-4/10',
    })
    t.match(await get('/app.js', { range: 'bytes=20-' }), { status: 416, 'content-range': 'bytes */10' })
    t.match(await get('/app.js', {}, 'HEAD'), { status: 200, text: /^$/, 'content-length': '10' })
    t.match(await get('/empty'), { status: 200, text: /^$/, 'content-type': 'application/octet-stream' })
    t.ok((await get(`/${encodeURIComponent('größe 100%.css')}`)).text === large)
    t.equal((await get('/app.js', {}, 'POST')).status, 404)
  })

  t.test(`${protocol}: a page's own paths get index.html, and a missing script does not`, async t => {
    const { get } = await serve(t, protocol, { 'dist/help/index.html': 'help', 'dist/v1/file': 'shadowed' })
    for (const path of ['/', '/orders/17', '/orders/', '/people/ann@example.org', '/metrics', '/v10'])
      t.match(await get(path, asPage), { status: 200, text: 'the page', 'cache-control': 'no-cache' }, path)
    t.match(await get('/orders/17', { accept: '*/*' }), { status: 200, text: 'the page' }, 'curl')
    t.equal((await get('/assets/old.js', { accept: '*/*' })).status, 404)
    t.equal((await get('/exprot', { accept: '*/*', 'sec-fetch-dest': 'empty' })).status, 404)
    t.equal((await get('/v1/file', asPage)).status, 404)
    t.match(await get('/help?a=1', asPage), { status: 302, location: '/help/?a=1' })
    t.equal((await get('/help/', asPage)).text, 'help')
  })

  t.test(`${protocol}: no encoded path or symbolic link reaches a dotfile, or leaves the folder`, async t => {
    const hidden = [
      'secret.txt',
      'dist-old/secret.txt',
      'private/index.html',
      'dist/.env',
      'dist/.git/config',
      'dist/a/.key',
    ]
    const { root, get } = await serve(t, protocol, {
      ...Object.fromEntries(hidden.map(name => [name, 'hunter2'])),
      'dist/a/b.txt': 'public',
    })
    const links = {
      file: '../secret.txt',
      absolute: join(root, 'secret.txt'),
      up: '..',
      sibling: '../dist-old',
      folder: '../private',
      env: '.env',
      git: '.git',
      chain: 'file',
      loop: 'loop',
      dangling: 'nothing',
      'a/index.html': '../../secret.txt',
      '.alias': 'a',
      inside: 'a/b.txt',
    }
    for (const [name, target] of Object.entries(links)) await symlink(target, join(root, 'dist', name))
    execFileSync('mkfifo', [join(root, 'dist/pipe')])
    const paths = `/../secret.txt /a/../../secret.txt /%2e%2e/secret.txt /.%2E/secret.txt /..%2fsecret.txt /a%2f..%2f..%2fsecret.txt
      /%252e%252e/secret.txt /..%5csecret.txt /a\\..\\..\\secret.txt /%c0%ae%c0%ae/secret.txt /%zz /a/b.txt%00 /a%2Fb.txt //help /${root}/secret.txt
      /../dist-old/secret.txt /.env /%2eenv /.git/config /a/.key /a/%2Ekey /${'x'.repeat(5000)}
      /file /absolute /up/secret.txt /sibling/secret.txt /folder /folder/ /env /git/config /chain /loop /dangling /a/ /.alias/b.txt /pipe`
    for (const path of paths.split(/\s+/)) {
      const { status, text } = await get(path, { accept: 'text/plain' })
      t.ok([400, 404].includes(status) && !text.includes('hunter2'), `${path.slice(0, 40)} gives ${status}`)
      t.notMatch((await get(path, asPage)).text, 'hunter2')
    }
    t.equal((await get('/inside')).text, 'public', 'a link within the folder works')
  })
}

t.test('only files with a hash in their name are cached for long', async t => {
  const hashed = ['assets/index-BxK3a9_f.js', 'assets/a-b-C-d1E_fG.css', 'static/js/main.3f2a1b9c.js']
  const plain = [
    'assets/Inter-SemiBold.woff2',
    'assets/user-settings.js',
    'report-20260101.pdf',
    'photo-IMG_1234.jpg',
  ]
  const { get } = await serve(
    t,
    'HTTP/2',
    Object.fromEntries([...hashed, ...plain].map(name => [`dist/${name}`, 'x'])),
  )
  for (const name of hashed)
    t.match((await get(`/${name}`))['cache-control'], 'max-age=31536000, immutable', name)
  for (const name of plain) t.equal((await get(`/${name}`))['cache-control'], 'no-cache', name)
  t.match(await get('/assets/old-BxK3a9_f.js', asPage), { 'cache-control': 'no-cache' })
})

t.test('a deployment may switch a link to a build with the same sizes and times', async t => {
  const { root, get } = await serve(t, 'HTTP/2', { 'next/index.html': 'new page' }, 'current')
  await utimes(join(root, 'dist/index.html'), 1, 1)
  const { etag } = await get('/')
  await rm(join(root, 'current'))
  await symlink('next', join(root, 'current'))
  // The clock of the file system may be coarse.
  await eventually(async () => {
    await utimes(join(root, 'next/index.html'), 1, 1)
    return (await get('/', { 'if-none-match': etag })).text === 'new page'
  }, 'the new page is served')
  t.pass()
})

t.test('512 files are sent at a time, and a stalled one gives way', async t => {
  const { root, get, url } = await serve(t, 'HTTP/2', { 'dist/film.mp4': '' })
  await truncate(join(root, 'dist/film.mp4'), 100 * 1024 ** 2)
  let nowMs = 0
  t.capture(performance, 'now', () => nowMs)
  const visitors = [1, 2].map(() => createVisitor(t, url, 'HTTP/2', { settings: { initialWindowSize: 0 } }))
  const downloads = await Promise.all(
    visitors.flatMap(({ fetch }) => Array.from({ length: 256 }, () => fetch('/film.mp4'))),
  )
  t.match(await get('/'), { status: 429, 'retry-after': '1' })
  t.equal((await get('/healthz')).status, 200)
  nowMs += 2000
  t.equal((await get('/')).text, 'the page')
  await t.rejects(Promise.race(downloads.map(download => download.text())), 'it does not look complete')
  for (const visitor of visitors) visitor.close()
  await eventually(
    async () => (await Promise.all([get('/'), get('/')])).every(({ status }) => status === 200),
    'places are free',
  )
})
