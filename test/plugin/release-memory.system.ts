// Threads that give memory back at the same moment do not get in each other's way.
import { Worker } from 'node:worker_threads'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { releaseMemoryWhenIdle } from '../../src/plugin/release-memory.ts'
import { until } from '../mesh/real-clock.ts'

const module = new URL('../../src/plugin/release-memory.ts', import.meta.url).href

t.test('many threads release memory at once, and nobody else sees how', async t => {
  // Each copy of the module looks for the collector anew.
  const code = `
    import { parentPort } from 'node:worker_threads'
    for (let copy = 0; copy < 8; copy += 1) (await import('${module}?copy=' + copy)).releaseMemory()
    setTimeout(() => parentPort.postMessage(typeof gc), 1500)`
  const threads = Array.from(
    { length: 4 },
    () => new Worker(new URL(`data:text/javascript,${encodeURIComponent(code)}`)),
  )
  const found = await Promise.all(
    threads.map(
      thread => new Promise((resolve, reject) => thread.once('message', resolve).once('error', reject)),
    ),
  )
  t.strictSame(found, ['undefined', 'undefined', 'undefined', 'undefined'])
  await Promise.all(threads.map(thread => thread.terminate()))
})

t.test('memory is released once nothing is written any more, and not again until there is more', async t => {
  const megabytes = (): number => process.memoryUsage().heapTotal / 1024 ** 2
  const makeGarbage = () => Array.from({ length: 1_000_000 }, (_, number) => ({ number, list: [number] }))
  let [written, looks, releases] = [0, 0, 0]
  let isBusy = true
  const stop = releaseMemoryWhenIdle({
    log: {
      ...silentLog,
      debug() {
        releases += 1
      },
    },
    written() {
      looks += 1
      if (isBusy) written += 1
      return written
    },
    pollIntervalMs: 50,
  })
  t.teardown(stop)
  makeGarbage()
  const full = megabytes()
  await until('three looks', () => looks >= 3)
  t.equal(releases, 0, 'while something is written')
  isBusy = false
  await until('memory is released', () => releases === 1)
  t.ok(megabytes() < full - 40, `${megabytes()} of ${full} MB`)
  const before = looks
  await new Promise(resolve => setTimeout(resolve, 300))
  t.equal(looks, before, 'there is nothing to release')
  // Kept meanwhile: V8 may collect it by itself, and then the heap has not grown.
  const kept = makeGarbage()
  await until('memory is released again', () => releases === 2 && kept.length > 0)
})
