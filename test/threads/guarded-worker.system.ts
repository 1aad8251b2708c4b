// A failure here aborts the process. `plugin/end-thread.system.ts` covers the calls of plugins, and `process.exit`.
import { once } from 'node:events'
import { createRequire } from 'node:module'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { GuardedWorker } from '../../src/threads/guarded-worker.ts'

new Sqlite(':memory:').close()
const addon = Object.keys(createRequire(import.meta.url).cache).find(path => /sqlite.*\.node$/.test(path))

t.test(
  'a thread that knows nothing of the guard finishes loading SQLite before it is terminated',
  async t => {
    const step = new Int32Array(new SharedArrayBuffer(4))
    const code = `
    import { parentPort, workerData as step } from 'node:worker_threads'
    const exports = {
      set Database(_) {
        parentPort.postMessage('loading')
        Atomics.wait(step, 0, 0)
        Atomics.store(step, 0, 2)
      },
    }
    process.dlopen({ exports }, ${JSON.stringify(addon)})
    for (;;);`
    const worker = new GuardedWorker(new URL(`data:text/javascript,${encodeURIComponent(code)}`), {
      workerData: step,
    })
    await once(worker, 'message')
    const terminated = worker.terminate()
    Atomics.store(step, 0, 1)
    Atomics.notify(step, 0)
    t.equal(await terminated, 1)
    t.equal(Atomics.load(step, 0), 2)
    await t.resolves(worker.terminate(), 'a second call does not wait')
  },
)
