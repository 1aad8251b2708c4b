// Precompressed static files, and the file `_headers`.
import { mkdir, rm, symlink, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, gzipSync } from 'node:zlib'
import t from 'tap'
import { startMemoryNode } from '../../support/memory-node.ts'
import { asPage, sitesOf } from './static-site.ts'
import { protocols } from './visitor.ts'

t.setTimeout(300_000)

const serve = sitesOf(await startMemoryNode(t))
const script = 'console.log("hello")\n'.repeat(100)
const both = { 'accept-encoding': 'gzip, deflate, br, zstd' }

for (const protocol of protocols) {
  t.test(`${protocol}: a client gets the compressed copy that it accepts`, async t => {
    const { get, visitor, warnings } = await serve(t, protocol, {
      'dist/app.js': script,
      'dist/app.js.br': brotliCompressSync(script),
      'dist/app.js.gz': gzipSync(script),
      'dist/index.html.gz': gzipSync('the page'),
    })
    const body = await (await visitor.fetch('/app.js', { headers: both })).arrayBuffer()
    t.equal(brotliDecompressSync(body).toString(), script)
    const [plain, compressed] = [await get('/app.js'), await get('/app.js', both, 'HEAD')]
    t.has(plain, { text: script, vary: 'accept-encoding' })
    t.has(compressed, { 'content-type': plain['content-type'], 'content-length': String(body.byteLength) })
    for (const [accepted, encoding] of [
      ['gzip, br', 'br'],
      ['GZIP', 'gzip'],
      ['br;q=0.5, gzip', 'gzip'],
      ['br; q=0, *', 'gzip'],
      ['gzip;q=0', undefined],
      ['identity', undefined],
      ['', undefined],
    ])
      t.equal((await get('/app.js', { 'accept-encoding': accepted }))['content-encoding'], encoding, accepted)
    const revalidation = { 'if-none-match': compressed.etag }
    t.has(await get('/app.js', { ...both, ...revalidation }), { status: 304, vary: 'accept-encoding' })
    t.equal((await get('/app.js', revalidation)).status, 200, 'the original has another ETag')
    t.has(await get('/app.js', { ...both, range: 'bytes=0-6' }), { status: 206, text: 'console' })
    t.match(await get('/orders/7', { ...asPage, ...both }), {
      'content-encoding': 'gzip',
      'content-type': /html/,
    })
    t.same(warnings, [])
  })

  t.test(`${protocol}: _headers adds headers to files and to the page, and is not served`, async t => {
    const { root, get, warnings } = await serve(t, protocol, {
      'dist/assets/a.js': 'x',
      'dist/größe/a.txt': 'x',
      'dist/help/index.html': 'help',
      'dist/links': '{}',
      'dist/_headers': `\ufeff# For everything\r
/*\r
  Content-Security-Policy: default-src 'self'; img-src https://a.example\r
  X-Robots-Tag: noindex
/assets/*
  Cache-Control: max-age=60
  X-Robots-Tag: nofollow
  Vary: cookie
/gr%C3%B6%C3%9Fe/:name
  ! X-Robots-Tag
/help/
  Set-Cookie: a=1
  Set-Cookie: b=2
  X-Frame-Options: DENY
/links
  Content-Type: application/json
`,
    })
    const policy = { 'content-security-policy': "default-src 'self'; img-src https://a.example" }
    const page = await get('/')
    t.has(page, { ...policy, 'cache-control': 'no-cache', 'x-robots-tag': 'noindex' })
    t.has(await get('/', { 'if-none-match': page.etag }), { status: 304, ...policy })
    t.has(await get('/assets/a.js'), {
      'cache-control': 'max-age=60',
      'x-robots-tag': 'noindex, nofollow',
      vary: 'accept-encoding, cookie',
    })
    t.has(await get('/assets/gone.js', asPage), {
      text: 'the page',
      'cache-control': 'no-cache',
      'x-robots-tag': 'noindex, nofollow',
    })
    t.equal((await get(encodeURI('/größe/a.txt')))['x-robots-tag'], undefined)
    t.equal(
      (await get(encodeURI('/größe/a/b'), asPage))['x-robots-tag'],
      'noindex',
      'a placeholder is one segment',
    )
    for (const path of ['/help/', '/%68elp/', '/help/index.html'])
      t.has(await get(path), { 'x-frame-options': 'DENY', 'set-cookie': 'b=2' }, path)
    t.has(await get('/links'), { 'content-type': 'application/json' })
    await symlink('_headers', join(root, 'dist/alias'))
    for (const path of ['/_headers', '/%5Fheaders', '/alias'])
      t.equal((await get(path, { accept: 'text/plain' })).status, 404, path)
    t.same(warnings, [])
  })
}

t.test('a stale or damaged copy is not served, whatever its time, and is logged once', async t => {
  const { root, get, warnings } = await serve(t, 'HTTP/2', {
    'dist/app.js': 'old',
    'dist/app.js.br': brotliCompressSync('old'),
    'dist/cut.js': script,
    'dist/cut.js.gz': gzipSync(script).subarray(0, 30),
    'dist/short.js': 'x',
    'dist/short.js.gz': gzipSync(script.repeat(1000)),
  })
  await utimes(join(root, 'dist/app.js.br'), 1, 1)
  t.has(await get('/app.js', both), { 'content-encoding': 'br' }, 'an old time does not matter')
  await writeFile(join(root, 'dist/app.js'), 'newer')
  await utimes(join(root, 'dist/app.js'), 0, 0)
  for (const [path, text] of Object.entries({ '/app.js': 'newer', '/cut.js': script, '/short.js': 'x' }))
    t.has(await Promise.all([get(path, both), get(path, both)]), [{ text }, { text }], path)
  t.match(warnings, [
    'web: app.js.br is not used: it is stale. Compress app.js again',
    'cut.js.gz is not used: unexpected end of file',
    'short.js.gz is not used: it is stale',
  ])
  await writeFile(join(root, 'dist/app.js.br'), brotliCompressSync('newer'))
  t.has(await get('/app.js', both), { 'content-encoding': 'br' })
})

t.test('a copy needs its original, and may not be a link to a private file', async t => {
  const copy = gzipSync('x')
  const { root, get } = await serve(t, 'HTTP/2', {
    ...{ 'dist/a.js': 'x', 'dist/b.js': 'x', 'dist/c.js': 'x' },
    ...{ 'outside.gz': copy, 'dist/.hidden.gz': copy, 'dist/alone.js.gz': copy },
  })
  for (const [name, target] of Object.entries({ a: '../outside.gz', b: '.hidden.gz', c: 'alone.js.gz' }))
    await symlink(target, join(root, `dist/${name}.js.gz`))
  for (const path of ['/a.js', '/b.js']) t.equal((await get(path, both)).text, 'x', path)
  t.has(await get('/c.js', both), { 'content-encoding': 'gzip' })
  t.equal((await get('/alone.js', both)).status, 404)
})

t.test('the mistakes of _headers are logged with their lines, and a change applies at once', async t => {
  const lines = [
    'X-Early: 1',
    '/*',
    '  Content-Length: 1',
    '  Connection: close',
    '  Basic-Auth: ann:hunter2',
    '  X-Text: größe',
    '  X-Good: 1',
    'https://example.org/*',
    '  X-Other-Site: 1',
    '/*/*',
    'assets/*',
    '  X-Assets: 1',
  ]
  const { root, get, warnings } = await serve(t, 'HTTP/2', { 'dist/_headers': lines.join('\n') })
  const numbers = () => warnings.map(text => Number(/_headers:(\d+) is ignored: /.exec(text)?.[1]))
  t.same(numbers(), [1, 3, 4, 5, 6, 8, 10, 11], 'at the start')
  const page = await get('/')
  t.has(page, { text: 'the page', 'x-good': '1' })
  t.same(
    Object.keys(page).filter(name => /^x-(?!request)|auth/.test(name)),
    ['x-content-type-options', 'x-good'],
  )
  t.equal(warnings.length, 8, 'once')
  t.notMatch(warnings.join(), 'hunter2')

  const file = join(root, 'dist/_headers')
  await writeFile(file, '/*\n  X-Good: 2')
  t.has(await get('/'), { 'x-good': '2' })
  await rm(file)
  t.equal((await get('/'))['x-good'], undefined)
  await mkdir(file)
  t.equal((await get('/')).text, 'the page')
  t.match(warnings.slice(8), ['_headers is ignored: allowed: a text file of up to 256 KiB'])
})

t.test('a header of the requested path wins over that of the file, whose other headers stay', async t => {
  const { root, get } = await serve(t, 'HTTP/2', {
    'dist/_headers': `
/*
  Cache-Control: max-age=60
  Cross-Origin-Opener-Policy: same-origin
/embed/*
  ! X-Frame-Options
  X-From: embed
/link.html
  X-From: link
/
  X-From: folder
/index.html
  X-From: file
  X-Frame-Options: DENY
  Cross-Origin-Opener-Policy: same-origin
  ! Cache-Control
  Cache-Control: no-store`,
  })
  await symlink('index.html', join(root, 'dist/link.html'))
  for (const [path, from, framing] of [
    ['/', 'folder', 'DENY'],
    ['/index.html', 'file', 'DENY'],
    ['/orders/7', 'file', 'DENY'],
    ['/link.html', 'link', 'DENY'],
    ['/embed/7', 'embed', undefined],
  ]) {
    const page = await get(path, asPage)
    t.strictSame([page['x-from'], page['x-frame-options']], [from, framing], path)
    t.has(page, { 'cache-control': 'no-store', 'cross-origin-opener-policy': 'same-origin' }, path)
  }
})

for (const protocol of protocols)
  t.test(`${protocol}: "! Name" removes a default, but not what keeps the encodings apart`, async t => {
    const defaults = ['cache-control', 'content-type', 'x-content-type-options']
    const { get } = await serve(t, protocol, {
      'dist/a.3f2a1b9c.js': script,
      'dist/a.3f2a1b9c.js.gz': gzipSync(script),
      'dist/_headers': ['/*.js', ...defaults, 'Vary', 'Content-Encoding'].join('\n  ! '),
    })
    const response = await get('/a.3f2a1b9c.js', both)
    for (const name of defaults) t.equal(response[name], undefined, name)
    t.has(response, { status: 200, vary: 'accept-encoding', 'content-encoding': 'gzip' })
  })

t.test('the lines of _headers may end with a carriage return alone', async t => {
  const { get } = await serve(t, 'HTTP/2', { 'dist/_headers': '# Comment\r/*\r  X-A: 1\r' })
  t.has(await get('/'), { 'x-a': '1' })
})
