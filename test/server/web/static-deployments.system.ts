// Static files on several nodes, and while a deployment replaces them.
import { readFileSync } from 'node:fs'
import { mkdir, readlink, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { writeVolume } from '../../support/config-map.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { asPage, sitesOf } from './static-site.ts'
import { protocols } from './visitor.ts'

t.setTimeout(300_000)

const serve = sitesOf(await startMemoryNode(t))
const gzip = { 'accept-encoding': 'gzip' }
const range = 'bytes=4-'
const large = Buffer.alloc(8 * 1024 ** 2, 'a')

for (const protocol of protocols)
  t.test(`${protocol}: a node accepts the ETag of another node with the same bytes`, async t => {
    const { etag } = await (await serve(t, protocol)).get('/')
    const { get } = await serve(t, protocol)
    t.match(etag, /^"\w+"$/, 'it is strong, as browsers need it to resume')
    for (const [headers, status, text] of [
      [{ 'if-none-match': etag, 'if-modified-since': new Date(0).toUTCString() }, 304, ''],
      [{ 'if-none-match': `"other", W/${etag}` }, 304, ''],
      [{ 'if-none-match': '*' }, 304, ''],
      [{ range, 'if-range': etag }, 206, 'page'],
      [{ range, 'if-range': `W/${etag}` }, 200, 'the page'],
      [{ range, 'if-match': etag, 'if-unmodified-since': new Date(0).toUTCString() }, 206, 'page'],
      [{ range, 'if-match': '"other"' }, 412, ''],
      [{ range, 'if-unmodified-since': new Date(2e13).toUTCString() }, 412, ''],
      [{ 'if-unmodified-since': new Date(2e13).toUTCString() }, 200, 'the page'],
      [{ range: 'bytes=-3' }, 206, 'age'],
      [{ range: 'bytes=-30' }, 206, 'the page'],
      [{ range: 'bytes=4-99' }, 206, 'page'],
      [{ range: 'bytes=0-0' }, 206, 't'],
      [{ range: 'bytes=-0' }, 416, ''],
      [{ range: 'bytes=0-1,4-5' }, 200, 'the page'],
      [{ range: 'lines=1-2' }, 200, 'the page'],
    ])
      t.has(await get('/', headers), { status, text }, JSON.stringify(headers))
  })

t.test('no validator resumes a file that was replaced, even within a second', async t => {
  const { root, get } = await serve(t, 'HTTP/2', { 'next/index.html': 'new text' }, 'current')
  const old = await get('/')
  await rm(join(root, 'current'))
  await symlink('next', join(root, 'current'))
  for (const name of ['etag', 'last-modified'])
    t.has(await get('/', { range, 'if-range': old[name] }), { status: 200, text: 'new text' }, name)
  t.has(await get('/', { 'if-modified-since': old['last-modified'] }), { status: 200 })
})

t.test('no validator resumes a compressed copy with the original', async t => {
  const { get } = await serve(t, 'HTTP/2', { 'dist/index.html.gz': gzipSync('the page') })
  const copy = await get('/', gzip)
  t.strictSame([copy['content-encoding'], copy['last-modified']], ['gzip', undefined])
  t.has(await get('/', { ...gzip, range, 'if-range': copy.etag }), { status: 200, text: 'the page' })
})

t.test('a download outlasts a rename, and is cut if its file is overwritten', async t => {
  const { root, visitor, warnings } = await serve(t, 'HTTP/2', {
    'dist/film': large,
    next: Buffer.alloc(large.length, 'b'),
  })
  // Flow control holds the body back until it is read.
  const first = await visitor.fetch('/film')
  await rename(join(root, 'next'), join(root, 'dist/film'))
  t.ok(large.equals(await first.bytes()))
  const second = await visitor.fetch('/film')
  await writeFile(join(root, 'dist/film'), large, { flag: 'r+' })
  await t.rejects(second.bytes().then(() => 'complete'))
  t.same(warnings, ['web: cannot read a file'])
})

t.test('a large file is not read whole for each request', { skip: process.platform !== 'linux' }, async t => {
  const { get } = await serve(t, 'HTTP/2', { 'dist/film': large })
  const bytesRead = () => Number(/rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))[1])
  const before = bytesRead()
  for (let round = 0; round < 5; round += 1)
    await Promise.all(Array.from({ length: 5 }, () => get('/film', { range: 'bytes=0-9' })))
  t.match(Math.floor((bytesRead() - before) / large.length), /^[12]$/, 'a very new file is hashed twice')
})

t.test('pages come from ConfigMaps, and follow their updates', async t => {
  const { root, get, warnings } = await serve(t, 'HTTP/2')
  const dist = join(root, 'dist')
  await rm(join(dist, 'index.html'))
  for (const release of ['1', '2']) {
    writeVolume(dist, {
      'index.html': `page ${release}`,
      'index.html.gz': gzipSync(`page ${release}`),
      'help/index.html': `help ${release}`,
      '.well-known/proof': release,
      '.env': 'hunter2',
      _headers: `/index.html\n  X-Release: ${release}`,
    })
    writeVolume(join(dist, 'assets'), { [`${release}.js`]: 'script' })
    for (const path of ['/', '/orders/7'])
      t.has(await get(path, asPage), { text: `page ${release}`, 'x-release': release }, path)
    t.has(await get('/', gzip), { 'content-encoding': 'gzip' })
    t.has(await get('/help/'), { text: `help ${release}` })
    t.has(await get('/.well-known/proof'), { text: release })
    t.has(await get(`/assets/${release}.js`), { text: 'script' })
  }
  t.same(warnings, [])

  writeVolume(join(root, 'secret'), { key: 'hunter2' })
  await mkdir(join(dist, '..hidden'))
  await writeFile(join(dist, '..hidden/note'), 'hunter2')
  const links = { env: '..data/.env', rules: '..data/_headers', key: '../secret/key', note: '..hidden/note' }
  for (const [name, target] of Object.entries(links)) await symlink(target, join(dist, name))
  const version = await readlink(join(dist, '..data'))
  const hidden = ['assets/1.js', '.env', '_headers', '..data/index.html', `${version}/index.html`]
  for (const name of [...hidden, ...Object.keys(links)])
    t.equal((await get(`/${name}`, { accept: 'text/plain' })).status, 404, name)
})
