// Runs in each thread of a measured node. It slows the node's clock down on request, and counts the bytes sent to other nodes.
const { syncBuiltinESMExports } = require('node:module')
const net = require('node:net')
const timers = require('node:timers')
const threads = require('node:worker_threads')

const factor =
  threads.getEnvironmentData('clock factor') ?? new Float64Array(new SharedArrayBuffer(8)).fill(1)
const realNow = performance.now.bind(performance)
const { setTimeout: realTimeout, setInterval: realInterval } = timers
let [seenMs, slowedMs] = [0, 0]

performance.now = () => {
  const nowMs = realNow()
  slowedMs += (nowMs - seenMs) / factor[0]
  seenMs = nowMs
  return slowedMs
}
timers.setTimeout = (action, ms = 1, ...values) =>
  realTimeout(action, Math.min(ms * factor[0], 2 ** 31 - 1), ...values)
globalThis.setTimeout = timers.setTimeout
globalThis.setInterval = (action, ms, ...values) => {
  let due = 0
  return realInterval(() => {
    due += 1 / factor[0]
    if (due < 1) return
    due -= 1
    action(...values)
  }, ms)
}

if (threads.isMainThread && process.argv[2] === 'start') {
  threads.setEnvironmentData('clock factor', factor)
  threads.Worker = class extends threads.Worker {
    constructor(file, options) {
      super(file, { ...options, execArgv: [...(options?.execArgv ?? []), '--require', __filename] })
    }
  }
  syncBuiltinESMExports()

  let bytes = 0
  const { write } = net.Socket.prototype
  net.Socket.prototype.write = function (data, encoding, done) {
    // Only the sockets of HTTP have a parser.
    if (typeof data !== 'string' && !this.parser && this.remotePort) bytes += data.length
    return write.call(this, data, encoding, done)
  }

  // A caller sends the clock factor, and gets the bytes.
  const answer = socket =>
    socket.once('data', text => {
      factor[0] = Number(text)
      socket.end(String(bytes))
    })
  net.createServer(answer).listen(`\0glyn-scale-out-${process.pid}`).unref()
}
