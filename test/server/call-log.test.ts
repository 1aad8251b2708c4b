// Each call has an id, which leads to its lines in the log.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { request } from 'undici'
import type { Log, LogFields } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { startMemoryNode } from '../support/memory-node.ts'

async function serve(t: Test, options: { readonly accessLog?: boolean } = {}) {
  const lines: { readonly message: string; readonly fields: LogFields }[] = []
  const write = (fields: LogFields, message: string): void => void lines.push({ message, fields })
  const log: Log = { debug: write, info: write, warn: write, error: write }
  const tcp = { host: '127.0.0.1', port: 0, token: 'secret' }
  const node = await startMemoryNode(t)
  const server = await createControlServer({ node, socketPath: join(t.testdir(), 's'), tcp, log, ...options })
  t.teardown(() => server.close())
  const get = async (path: string, headers: Readonly<Record<string, string>> = {}) => {
    const answer = await request(`${server.url}${path}`, {
      headers: { authorization: 'Bearer secret', ...headers },
    })
    await answer.body.dump()
    return { status: answer.statusCode, id: answer.headers['x-request-id'] }
  }
  return { get, lines, node, url: server.url }
}

t.test('the id of a caller comes back, in refusals, too; without one it gets one', async t => {
  const { get, lines } = await serve(t)
  t.strictSame(await get('/v1/cluster', { 'x-request-id': 'order-7/a' }), { status: 200, id: 'order-7/a' })
  t.strictSame(await get('/v1/cluster', { 'x-request-id': 'one', authorization: 'Bearer no' }), {
    status: 401,
    id: 'one',
  })
  t.match(await get('/nowhere'), { status: 404, id: /^[0-9a-f-]{36}$/ })
  t.match((await get('/v1/cluster', { 'x-request-id': 'x'.repeat(129) })).id, /^[0-9a-f-]{36}$/)
  t.strictSame(await get('/v1/backup', { 'x-request-id': 'stream' }), { status: 200, id: 'stream' })
  t.notOk(
    lines.some(({ message }) => message.startsWith('http:')),
    'there is no access log unless somebody wants it',
  )
})

t.test('streams return the request id too', async t => {
  const { url, node } = await serve(t)
  await node.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
  const streams = [
    { path: '/v1/events' },
    { path: '/v1/watch/sum/echo' },
    { path: '/v1/aggregates/counter/a/events' },
    { path: '/v1/batch', type: 'application/x-ndjson', body: '\n' },
  ]
  for (const { path, type = 'text/plain', body } of streams) {
    const response = await fetch(`${url}${path}`, {
      headers: { authorization: 'Bearer secret', 'content-type': type, 'x-request-id': path },
      ...(body === undefined ? {} : { method: 'POST', body }),
      signal: AbortSignal.timeout(20_000),
    })
    t.strictSame([response.status, response.headers.get('x-request-id')], [200, path])
    await response.body?.cancel()
  }
})

t.test('the access log has a line for each call, and its id is in the line of what went wrong', async t => {
  const { get, lines, node } = await serve(t, { accessLog: true })
  await get('/v1/queries/sum/echo?ticket=secret&a=1', { 'x-request-id': 'two' })
  await get('/healthz')
  node.status = async () => {
    throw new Error('oops')
  }
  await get('/v1/cluster', { 'x-request-id': 'three' })
  t.match(lines, [
    {
      message: 'http: GET /v1/queries/sum/echo 200',
      fields: { requestId: 'two', method: 'GET', url: /ticket=…&a=1$/, status: 200, ms: Number },
    },
    { message: 'an HTTP call failed', fields: { requestId: 'three', err: { message: 'oops' } } },
    { message: 'http: GET /v1/cluster 500', fields: { requestId: 'three', status: 500 } },
  ])
  t.equal(lines.length, 3)
})
