// A fixed workload that shows how fast the machine is now. It runs no code of glyn-node, so releases do not change it.
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, fdatasyncSync, openSync, rmSync, writeSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { median } from './report/figures.ts'

const slices = 15
const sliceMs = 100
/** About half a millisecond, so that CPU and disk weigh as they do in a single command. */
const hashesPerStep = 200
const pages = 64

/** Returns the steps per second of all cores together. Each step computes for a while, and then syncs a page in `folder`. */
export async function probeSpeed(folder: string): Promise<number> {
  // Otherwise the probe would measure the writeback of the part before it.
  if (process.platform === 'linux') execFileSync('sync', ['-f', folder])
  const rates = await Promise.all(
    Array.from({ length: availableParallelism() }, async (_, core) => {
      const worker = new Worker(import.meta.filename, { workerData: join(folder, `probe-${core}`) })
      const [rate] = await once(worker, 'message')
      return rate as number
    }),
  )
  return rates.reduce((sum, rate) => sum + rate, 0)
}

/** The median over short slices ignores the compilation at the start, and a momentary stall. */
function stepsPerSecond(path: string): number {
  const file = openSync(path, 'w')
  const page = Buffer.alloc(4096)
  try {
    // The file is reused like a WAL, because syncing a growing file takes several times longer.
    writeSync(file, Buffer.alloc(pages * page.length))
    fdatasyncSync(file)
    let event = { id: '', data: { amount: 1, tags: ['a', 'b', 'c'] } }
    const rates = Array.from({ length: slices }, () => {
      const startedMs = performance.now()
      let steps = 0
      for (; performance.now() - startedMs < sliceMs; steps += 1) {
        for (let count = 0; count < hashesPerStep; count += 1) {
          const text = JSON.stringify(event)
          event = { ...JSON.parse(text), id: hash('sha256', text) }
        }
        page.write(event.id)
        writeSync(file, page, 0, page.length, (steps % pages) * page.length)
        fdatasyncSync(file)
      }
      return (1000 * steps) / (performance.now() - startedMs)
    })
    return median(rates, rate => rate)
  } finally {
    closeSync(file)
    rmSync(path)
  }
}

if (!isMainThread) parentPort?.postMessage(stepsPerSecond(workerData))
