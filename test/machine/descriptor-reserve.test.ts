// The reserve reads a private field of sockets. test/e2e/machine-faults.edge.ts tests it under a real limit.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { fstatSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { keepDescriptorReserve } from '../../src/machine/descriptor-reserve.ts'
import { needsPosix } from '../support/platforms.ts'

async function accept(t: Test) {
  const server = createServer()
  keepDescriptorReserve(server, 'http')
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1').resume()
  const [socket] = await once(server, 'connection')
  t.teardown(() => Promise.all([once(client, 'close'), socket.end(), once(server.close(), 'close')]))
  return socket
}

t.test(
  'Node.js shows the descriptor of an accepted socket',
  needsPosix('file descriptors for sockets'),
  async t => {
    const warnings = t.capture(process, 'emitWarning')
    t.ok(fstatSync((await accept(t))._handle.fd).isSocket())
    t.strictSame(warnings(), [])
  },
)

t.test('without that field, connections are accepted, and the process warns once', async t => {
  const warnings = t.capture(process, 'emitWarning')
  const hide = ({ socket }) => Object.defineProperty(socket._handle, 'fd', { value: undefined })
  subscribe('net.server.socket', hide)
  t.teardown(() => unsubscribe('net.server.socket', hide))
  t.strictSame([(await accept(t)).destroyed, (await accept(t)).destroyed], [false, false])
  const texts = warnings().map(({ args }) => args[0])
  t.equal(texts.length, 1)
  t.match(texts[0], 'does not show the file descriptor of a socket')
})
