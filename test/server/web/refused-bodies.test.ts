// The public listener discards the rest of a request body once its response is complete.
import { once } from 'node:events'
import { connect } from 'node:net'
import t from 'tap'
import { createWebServer } from '../../../src/server/web/web-server.ts'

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
