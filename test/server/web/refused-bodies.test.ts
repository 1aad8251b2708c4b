// The public listener discards the rest of a request body once its response is complete.
// Runs in its own process: it replaces `setTimeout`.
import { once } from 'node:events'
import { connect } from 'node:net'
import { mock } from 'node:test'
import t from 'tap'
import { createWebServer } from '../../../src/server/web/web-server.ts'
import { collectGarbage } from '../../support/collect-garbage.ts'
import { countRetained } from '../../support/count-retained.ts'

t.test('a body whose reader has stopped is drained, so that its sender is not blocked', async t => {
  const server = createWebServer(() => {}, 60_000).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = connect(server.address().port, '127.0.0.1').resume()
  t.teardown(() => {
    socket.destroy()
    return new Promise(resolve => server.close(resolve))
  })
  socket.write('POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\nfirst')
  const [request, response] = await once(server, 'request')
  await request[Symbol.asyncIterator]().next()
  t.equal(request.readableFlowing, false)
  await once(response.writeHead(413).end(), 'finish')
  await new Promise(setImmediate)
  // Sending the rest would race with the real timer that cuts a slow sender.
  t.equal(request.readableFlowing, true)
})

async function refuseUploads(t) {
  const server = createWebServer((_, response) => response.writeHead(413).end(), 60_000)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  return async () => {
    const socket = connect(server.address().port, '127.0.0.1')
    socket.write('POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1000000\r\n\r\nfirst')
    const [[request]] = await Promise.all([once(server, 'request'), once(socket, 'data')])
    return { socket, request }
  }
}

t.test('a refused request leaves the memory as soon as its client has left', async t => {
  const upload = await refuseUploads(t)
  const retained = await countRetained(5, async () => {
    const { socket, request } = await upload()
    socket.destroy()
    await new Promise(resolve => request.socket.once('close', resolve))
    return request
  })
  t.equal(retained, 0)
})

t.test('a refused client that stays is cut, even after a garbage collection', async t => {
  const upload = await refuseUploads(t)
  mock.timers.enable({ apis: ['setTimeout'] })
  const socket = await upload().then(({ socket }) => socket)
  await new Promise(setImmediate)
  collectGarbage()
  mock.timers.tick(2000)
  mock.timers.reset()
  await t.resolves(once(socket, 'close', { signal: AbortSignal.timeout(15_000) }))
})
