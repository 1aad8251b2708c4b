// A node without an access token reports that a proxy forwards requests to it.
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { createNode } from '../../src/node/create-node.ts'

async function start(t, http = {}) {
  const lines: string[] = []
  const log = { debug() {}, info() {}, error() {}, warn: (_, line) => lines.push(line) }
  const node = await createNode({
    topic: 'a',
    partitions: 1,
    dataDirectory: null,
    http: { port: 0, ...http },
    log,
  })
  t.teardown(() => node.close())
  return {
    async get(request: string, header = 'accept: */*') {
      const socket = connect(Number(new URL(node.http).port), '127.0.0.1')
      socket.write(`GET ${request}\r\nhost: localhost\r\nconnection: close\r\n${header}\r\n\r\n`)
      t.match(await text(socket), /^HTTP\/1.1 200/)
    },
    /** The number of mentions in the log, the notes and the problems. */
    async mentions(pattern = /proxy/) {
      const { notes, problems } = await node.status()
      return [lines, notes, problems].map(all => all.filter(line => pattern.test(line)).length)
    },
  }
}

const forwarded = 'x-forwarded-for: 192.0.2.1'

t.test('a proxied request is logged once, and is a note in the status', async t => {
  const { get, mentions } = await start(t)
  await get('/v1/access HTTP/1.1')
  await get('/healthz HTTP/1.0', forwarded)
  t.strictSame(await mentions(), [0, 0, 0], 'local requests and probes do not count')
  await get('/v1/access HTTP/1.1', forwarded)
  await get('/v1/access HTTP/1.1', forwarded)
  t.strictSame(await mentions(/proxy.*x-forwarded-for.*GLYN_HTTP_TOKEN/), [1, 1, 0])
})

t.test('nginx is recognised without any header', async t => {
  const { get, mentions } = await start(t)
  await get('/v1/access HTTP/1.0')
  t.strictSame(await mentions(), [1, 1, 0])
})

t.test('a node with a token reports nothing', async t => {
  const { get, mentions } = await start(t, { token: 'secret' })
  await get('/v1/access HTTP/1.1', `${forwarded}\r\nauthorization: Bearer secret`)
  t.strictSame(await mentions(), [0, 0, 0])
})
