// Runs in a measured node, of any release, and counts what its main thread sends and receives.
const { subscribe } = require('node:diagnostics_channel')
const { createServer, Socket } = require('node:net')
const { isMainThread, Worker } = require('node:worker_threads')

const counts = { requests: 0, frames: 0, closeRequests: 0, threadMessages: 0 }

function count(name, owner, method, isCounted) {
  const original = owner[method]
  owner[method] = function (...values) {
    if (isCounted(values[0], this)) counts[name] += 1
    return original.apply(this, values)
  }
}

if (isMainThread && process.argv[2] === 'start') {
  subscribe('http.server.request.start', () => {
    counts.requests += 1
  })
  // Only the sockets of HTTP have a parser.
  count('frames', Socket.prototype, 'write', (_, socket) => !socket.parser && socket.remotePort)
  // Frames are encrypted, so a `CloseRequest` is recognised while it is encoded.
  count('closeRequests', JSON, 'stringify', value => value?.proposed !== undefined)
  count('threadMessages', Worker.prototype, 'postMessage', () => true)
  count('threadMessages', Worker.prototype, 'emit', event => event === 'message')
  createServer(socket => socket.end(JSON.stringify(counts)))
    .listen(`\0glyn-partition-costs-${process.pid}`)
    .unref()
}
