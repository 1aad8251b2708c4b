// Runs in its own process: a failure aborts it.
// `plugin/end-thread.system.ts` covers the calls of plugins, and `process.exit`.
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { GuardedWorker } from '../../src/threads/guarded-worker.ts'

new Sqlite(':memory:').close()
const addon = Object.keys(createRequire(import.meta.url).cache).find(path => /sqlite.*\.node$/.test(path))

const source = new URL('../../src/threads/guarded-worker.ts', import.meta.url)
const channel = new URL('../../src/threads/own-messages.ts', import.meta.url)
const importChannel = `import { parentChannel } from ${JSON.stringify(channel)}`
const urlOf = code => new URL(`data:text/javascript,${encodeURIComponent(code)}`)

/** The last wait keeps the thread inside the addon until a termination has reached it through its parent. */
const loading = urlOf(`
  import { workerData as step } from 'node:worker_threads'
  ${importChannel}
  const exports = {
    set Database(_) {
      parentChannel().post('loading')
      Atomics.wait(step, 0, 0)
      Atomics.wait(step, 0, 1, 200)
      Atomics.store(step, 0, 2)
    },
  }
  process.dlopen({ exports }, ${JSON.stringify(addon)})
  for (;;);`)

t.test('a thread that knows nothing of the guard finishes loading SQLite before it is terminated', t =>
  terminateWhileLoading(t, loading),
)

t.test('so does a thread whose parent is terminated', t =>
  terminateWhileLoading(
    t,
    urlOf(`
    import { workerData } from 'node:worker_threads'
    ${importChannel}
    import { GuardedWorker } from ${JSON.stringify(source)}
    new GuardedWorker(new URL(${JSON.stringify(loading)}), { workerData })
      .on('message', parentChannel().post)`),
  ),
)

t.test('a thread and its parent ignore the messages of others', async t => {
  const code = `
    import { parentPort } from 'node:worker_threads'
    ${importChannel}
    for (const foreign of [{ 'watch:import': ['file:///a.js'] }, 'ready', null]) parentPort.postMessage(foreign)
    const { post, onMessage, receive, close } = parentChannel()
    onMessage(first => {
      let second
      while (second === undefined) second = receive()
      post([first, second])
      close()
    })`
  const worker = new GuardedWorker(urlOf(code), {})
  const received = []
  worker.on('message', message => received.push(message))
  for (const own of [1, 2]) {
    Worker.prototype.postMessage.call(worker, 'foreign')
    worker.postMessage(own)
  }
  await once(worker, 'exit')
  t.strictSame(received, [[1, 2]])
})

async function terminateWhileLoading(t, module) {
  const step = new Int32Array(new SharedArrayBuffer(4))
  const worker = new GuardedWorker(module, { workerData: step })
  await once(worker, 'message')
  const terminated = worker.terminate()
  Atomics.store(step, 0, 1)
  Atomics.notify(step, 0)
  t.equal(await terminated, 1)
  t.equal(Atomics.load(step, 0), 2)
  await t.resolves(worker.terminate(), 'a second call does not wait')
}
