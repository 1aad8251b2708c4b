// What the node adds to a route's request, and what it corrects in the headers of a response.
import zlib from 'node:zlib'
import t from 'tap'
import { defineRoute } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'

let handle: (request: Request, context: object) => unknown
const any = defineRoute({ path: '/*', access: 'anyone', handle: (...input) => handle(...input) })
const cluster = await createTestCluster({ partitions: 1, routes: { any } })
t.teardown(() => cluster.close())

const linesWith = (text: string) => cluster.logs.filter(line => line.includes(text))
function passOn(response: Response, init?: RequestInit) {
  handle = () => response
  return cluster.fetch('/', init)
}
const headersOf = async (response: Response, init?: RequestInit) =>
  Object.fromEntries((await passOn(response, init)).headers)

t.test("a test chooses the client's address, the scheme and the host", async t => {
  handle = ({ url, headers }, { clientAddress }) => Response.json([url, headers.get('host'), clientAddress])
  t.same(await (await cluster.fetch('/a')).json(), ['http://localhost/a', 'localhost', '127.0.0.1'])
  const chosen = await cluster.fetch('https://shop.example.org/a', { clientAddress: '2001:db8::7' })
  t.same(await chosen.json(), ['https://shop.example.org/a', 'shop.example.org', '2001:db8::7'])
})

t.test('a browser never has to guess the type of a body', async t => {
  const note = Buffer.from('<script>alert(1)</script>')
  const typed = (type: string) => new Response(note, { headers: { 'content-type': type } })
  for (const type of ['text/html', 'Image/SVG+xml; charset=utf-8', 'application/vnd.ms-excel'])
    t.same(await headersOf(typed(type)), { 'content-type': type })
  for (const status of [200, 204, 302, 304]) t.same(await headersOf(new Response(null, { status })), {})
  const empty = new Response(Buffer.of(), { headers: { 'content-length': '0' } })
  t.notOk((await passOn(empty)).headers.has('content-type'))
  t.same(linesWith('content-type'), [])

  const opaque = { 'content-type': 'application/octet-stream', 'x-content-type-options': 'nosniff' }
  for (const body of [note, new Blob([note]), new Blob([note]).stream()])
    t.same(await headersOf(new Response(body)), opaque)
  for (const type of ['', 'null', '*/*', 'unknown/unknown', 'application/unknown; charset=utf-8'])
    t.same(await headersOf(typed(type)), opaque, type)
  t.same(await headersOf(new Response(note), { method: 'HEAD' }), opaque)
  t.match(linesWith('content-type'), [/warn route any: .*Set the header content-type/])
})

t.test('a 404 is kept only if the route says so', async t => {
  const missing = (headers = {}) => headersOf(new Response(null, { status: 404, headers }))
  t.same(await missing(), { 'cache-control': 'no-store' })
  for (const own of [{ 'cache-control': 'max-age=5' }, { expires: '0' }]) t.same(await missing(own), own)
})

const encoders = [
  ['gzip', zlib.gzipSync],
  ['X-Gzip', zlib.gzipSync],
  ['deflate', zlib.deflateSync],
  ['deflate', zlib.deflateRawSync],
  [
    'br',
    (body: Buffer) => zlib.brotliCompressSync(body, { params: { [zlib.constants.BROTLI_PARAM_QUALITY]: 4 } }),
  ],
  ['zstd', zlib.zstdCompressSync],
  ['gzip, br', (body: Buffer) => zlib.brotliCompressSync(zlib.gzipSync(body))],
] as const
const rates = JSON.stringify(Array.from({ length: 600 }, (_, rate) => ({ rate })))
const bodies = ['', 'ok', '[]', '<!doctype html><h1>Bank</h1>', rates, ' '.repeat(100_000)].map(text =>
  Buffer.from(text),
)
const labelled = (body: unknown, coding: string, length?: number, status = 200) =>
  new Response(body, {
    status,
    headers: {
      'content-type': 'text/plain',
      'content-encoding': coding,
      ...(length && { 'content-length': length }),
    },
  })
const inPieces = (bytes: Buffer) =>
  ReadableStream.from([bytes.subarray(0, 1), Buffer.of(), bytes.subarray(1)])
async function received(response: Response) {
  const sent = await passOn(response)
  return [sent.headers.get('content-encoding'), Buffer.from(await sent.bytes()).toString('base64')]
}

t.test('content-encoding stays on an encoded body, and is removed from a decoded one', async t => {
  for (const [coding, encode] of encoders) {
    const [found, wanted] = [[], []]
    for (const body of bodies) {
      const packed = encode(body)
      found.push(await received(labelled(inPieces(packed), coding, packed.length)))
      found.push(await received(labelled(inPieces(body), coding, packed.length)))
      wanted.push([coding, packed.toString('base64')], [null, body.toString('base64')])
    }
    t.same(found, wanted, coding)
  }
  const stored = zlib.brotliCompressSync(zlib.gzipSync(rates))
  t.equal((await received(labelled(stored, 'br')))[0], 'br', 'a body that does not compress')
  const range = zlib.gzipSync(rates).subarray(100)
  t.same(await received(labelled(range, 'gzip', range.length, 206)), ['gzip', range.toString('base64')])
  t.equal((await received(labelled('ok', 'gzip, aes128gcm')))[0], 'gzip, aes128gcm')
  t.same(linesWith('fetch decodes'), [])
})

t.test('a body that could be either is sent as it is, and the log names the cause', async t => {
  // To Brotli, these characters announce a long block of metadata.
  t.equal((await received(labelled(`La${rates}`, 'br')))[0], 'br')
  t.match(linesWith('fetch decodes'), [/warn route any: a body may not have the content-encoding/])
  const archive = zlib.gzipSync(rates)
  await t.rejects(received(labelled(archive, 'gzip', zlib.gzipSync(archive).length)))
  t.match(linesWith('failed'), [/bytes of its content-length. fetch decodes a body.*delete both headers/])
})
