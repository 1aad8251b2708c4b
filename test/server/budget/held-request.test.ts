// What connections and requests cost their listener's share, and when they count as stalled. The sockets are imitated.
import { EventEmitter } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { copies, HeldConnection } from '../../../src/server/budget/held-connection.ts'
import { HeldRequest } from '../../../src/server/budget/held-request.ts'
import { createListenerShare } from '../../../src/server/budget/listener-share.ts'
import { PacedStarts } from '../../../src/server/budget/paced-starts.ts'
import { sendResponse } from '../../../src/server/web/send-response.ts'

function setUp() {
  // The real minimum depends on the machine's limit on file descriptors.
  const share = { ...createListenerShare('web', silentLog), connectionBytesMin: 0 }
  const common = { group: '192.0.2.1', serve() {} }
  const init = { ...common, share, starts: new PacedStarts(), isFromProxy: false, isTls: false }
  const connection = new HeldConnection(new EventEmitter(), init)
  connection.open()
  function begin({ isHttp2 = false } = {}) {
    const request = { url: '/', rawHeaders: [], stream: isHttp2 ? new EventEmitter() : undefined }
    const response = Object.assign(new EventEmitter(), { writeHead() {}, end() {} })
    const held = new HeldRequest(request, response, { ...common, connection })
    held.open(false)
    return { held, request, response, close: () => (request.stream ?? response).emit('close') }
  }
  return { share, connection, begin }
}

t.test('after a request, a connection pays for its next one again', async t => {
  const { share, begin } = setUp()
  const idleBytes = share.memory.used
  begin().close()
  t.equal(share.memory.used, idleBytes)
})

t.test('a closed stream of HTTP/2 counts until the turn ends', async t => {
  const { share, begin } = setUp()
  const idleBytes = share.memory.used
  begin({ isHttp2: true }).close()
  t.ok(share.memory.used > idleBytes)
  await setImmediate()
  t.equal(share.memory.used, idleBytes)
})

t.test('a connection is idle from the end of its last request', async t => {
  const { connection, begin } = setUp()
  const { close } = begin()
  t.equal(connection.stalledSinceMs(), undefined)
  const runningAtMs = performance.now()
  close()
  t.ok(connection.stalledSinceMs() >= runningAtMs)
})

t.test('a request is stalled only while the node waits for its client', async t => {
  const { held } = setUp().begin()
  t.equal(held.stalledMs(), undefined)
  const release = held.hold(1000)
  t.ok(held.stalledMs() >= 0)
  release()
  t.equal(held.stalledMs(), undefined)
})

t.test('a shared message counts once, until the last response has sent it', async t => {
  const { share, begin } = setUp()
  const requests = [begin({ isHttp2: true }), begin({ isHttp2: true })]
  const usedBefore = share.memory.used
  const message = {}
  for (const release of requests.map(({ held }) => held.hold(1000, message))) {
    t.equal(share.memory.used, usedBefore + copies * 1000)
    release()
  }
  t.equal(share.memory.used, usedBefore)
})

t.test('a short response counts until it has left', async t => {
  const { share, begin } = setUp()
  const { request, response, close } = begin()
  const reply = { raw: response, request: { method: 'GET', raw: request }, hijack() {} }
  await sendResponse(reply, { status: 200, headers: {}, body: new Uint8Array(1000) }, {})
  t.equal(share.unsentBytes.get('response'), 1000)
  close()
  t.equal(share.unsentBytes.get('response'), 0)
})
