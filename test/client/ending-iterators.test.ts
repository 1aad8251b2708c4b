// Every way of ending an iterator of a client closes its connection, also while it waits for an item.
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createClient } from '../../src/client/fetch/index.ts'
import { createLazyClient } from '../../src/client/lazy-client.ts'
import { endings } from '../support/endings.ts'

const event = { aggregate: { type: 'counter', id: 'c-1' }, sequence: 1, data: {} }
const message = `id: 1:1\ndata: ${JSON.stringify(event)}\n\n`

/** A server on which the test writes each response, so that a stream waits for as long as the test wants. */
async function serve(t: Test) {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const nextResponse = async (): Promise<ServerResponse> => (await once(server, 'request'))[1]
  return { url: `http://127.0.0.1:${server.address().port}`, nextResponse }
}

const streamsOf = client => ({
  watch: signal => client.watch('totals', 'of', {}, { signal, timeoutMs: 600_000 }),
  subscribe: signal => client.subscribe({ from: 'start', signal }),
  ...(client.backup && { backup: signal => client.backup({ signal }) }),
})

/** Only a backup reports an abort, because its bytes are incomplete. */
const settles = async (t: Test, waiting: Promise<unknown>, isError: boolean, what: string) =>
  isError
    ? await t.rejects(waiting, { name: 'AbortError' }, what)
    : t.match(await waiting, { done: true }, what)

for (const [kind, create] of Object.entries({ http: createControlClient, fetch: createClient })) {
  t.test(`${kind}: before the response, while waiting for an item, and between two items`, async t => {
    const { url, nextResponse } = await serve(t)
    const client = create({ url })
    t.teardown(() => client.close?.())
    for (const [name, open] of Object.entries(streamsOf(client))) {
      for (const [way, end] of Object.entries(endings)) {
        for (const moment of ['before', 'waiting', 'between']) {
          const stop = new AbortController()
          const iterator = open(stop.signal)[Symbol.asyncIterator]()
          let next = iterator.next()
          const response = await nextResponse()
          const closed = once(response, 'close')
          if (moment !== 'before') {
            response.writeHead(200, { 'content-type': 'text/event-stream' }).write(message)
            t.match(await next, { done: false })
          }
          if (moment === 'waiting') next = iterator.next()
          const isError = name === 'backup' && way === 'abort'
          const settled = moment !== 'between' && settles(t, next, isError, `${name}: ${way}, ${moment}`)
          await Promise.all([end(iterator, stop), settled, closed])
        }
      }
    }
  })
}

t.test('closing a client ends its streams with an error', async t => {
  const { url, nextResponse } = await serve(t)
  for (const name of ['watch', 'subscribe']) {
    const client = createControlClient({ url })
    const failed = t.rejects(streamsOf(client)[name](undefined).next(), { code: 'SHUTTING_DOWN' })
    const closed = once(await nextResponse(), 'close')
    await Promise.all([client.close(), failed, closed])
  }
})

t.test('the streams of a lazy mesh client end while it is still connecting', async t => {
  const connecting = Promise.withResolvers<never>()
  const client = createLazyClient(() => connecting.promise)
  const streams = Object.entries(streamsOf(client))
  for (const [name, open] of streams) {
    for (const [way, end] of Object.entries(endings)) {
      const stop = new AbortController()
      const iterator = open(stop.signal)[Symbol.asyncIterator]()
      await Promise.all([settles(t, iterator.next(), false, `${name}: ${way}`), end(iterator, stop)])
    }
  }
  const failures = streams.map(([, open]) => t.rejects(open(undefined).next(), { code: 'SHUTTING_DOWN' }))
  const closing = client.close()
  await Promise.all(failures)
  connecting.reject(new Error('no member answers'))
  await closing
})
