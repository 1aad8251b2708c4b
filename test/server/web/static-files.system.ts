// The static folder of the public listener.
import { execFileSync } from 'node:child_process'
import fs, { rm, symlink, utimes } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../../support/eventually.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { asPage, sitesOf } from './static-site.ts'
import { protocols } from './visitor.ts'

t.setTimeout(300_000)

const serve = sitesOf(await startMemoryNode(t))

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

t.test('the top-level .well-known is served, without its dotfiles and without the page', async t => {
  const hidden = [
    '.well-known/.key',
    '.well-known/.git/config',
    'a/.well-known/b',
    '.well-known-old/a',
    '.env',
  ]
  const { root, get } = await serve(t, 'HTTP/1.1', {
    'dist/.well-known/acme-challenge/token': 'proof',
    'secret.txt': 'hunter2',
    ...Object.fromEntries(hidden.map(name => [`dist/${name}`, 'hunter2'])),
  })
  await symlink('../../secret.txt', join(root, 'dist/.well-known/outside'))
  await symlink('.key', join(root, 'dist/.well-known/key'))
  t.match(await get('/.well-known/acme-challenge/token'), { status: 200, text: 'proof' })
  const others = ['', '/', '/outside', '/key', '/../.env', '/%2ekey', '/missing'].map(
    end => `.well-known${end}`,
  )
  for (const name of [...hidden, ...others]) t.equal((await get(`/${name}`, asPage)).status, 404, name)
})

t.test('caches keep only hashed names for long, and no error', async t => {
  const hashed = 'assets/index-BxK3a9_f.js'
  const { root, get } = await serve(t, 'HTTP/2', {
    [`dist/${hashed}`]: 'x',
    'dist/prices-31dec2026.pdf': 'x',
  })
  await symlink(hashed, join(root, 'dist/latest.js'))
  t.has(await get(`/${hashed}`), {
    'cache-control': 'public, max-age=31536000, immutable',
    vary: 'accept-encoding',
  })
  for (const path of ['/prices-31dec2026.pdf', '/latest.js'])
    t.has(await get(path), { status: 200, 'cache-control': 'no-cache' }, path)
  t.has(await get('/assets/old-BxK3a9_f.js', asPage), {
    'cache-control': 'no-cache',
    vary: 'accept-encoding, accept, authorization, sec-fetch-dest',
  })
  t.has(await get('/assets/old-BxK3a9_f.js'), { status: 404, 'cache-control': 'no-store' })
  t.has(await get(`/${hashed}`, { range: 'bytes=5-' }), { status: 416, 'cache-control': 'no-store' })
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

t.test('after a rollback, the date of the newer file validates neither a copy nor a range', async t => {
  const { get } = await serve(t, 'HTTP/2')
  const current = (await get('/'))['last-modified']
  const newer = new Date(Date.parse(current) + 1000).toUTCString()
  const range = 'bytes=4-'
  t.has(await get('/', { 'if-modified-since': newer }), { status: 200, text: 'the page' })
  t.has(await get('/', { range, 'if-range': newer }), { status: 200, text: 'the page' })
  t.has(await get('/', { 'if-modified-since': current }), { status: 304 })
  for (const name of ['if-range', 'if-unmodified-since'])
    t.has(await get('/', { range, [name]: current }), { status: 206, text: 'page' }, name)
  t.has(await get('/', { range, 'if-range': (await get('/')).etag }), { status: 206 })
})

t.test('an I/O error is a fault of the server, and not a missing file', async t => {
  const { get } = await serve(t, 'HTTP/2', { 'dist/unreadable.txt': 'text' })
  const { stat } = fs
  t.teardown(() => {
    fs.stat = stat
    syncBuiltinESMExports()
  })
  const error = Object.assign(new Error('i/o error'), { code: 'EIO' })
  fs.stat = (path, options) =>
    String(path).endsWith('unreadable.txt') ? Promise.reject(error) : stat(path, options)
  syncBuiltinESMExports()
  t.has(await get('/unreadable.txt'), { status: 500 })
  t.has(await get('/missing.txt'), { status: 404 })
})
