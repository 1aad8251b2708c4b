// A worker thread that runs the seeds that it receives, one at a time.
import { parentPort, workerData } from 'node:worker_threads'
import { simulate } from '../../src/testing/simulate.ts'
import { type Engine, optionsOf, type WorldName } from './worlds.ts'

export interface SeedDone {
  readonly seed: number
  readonly ok: boolean
  readonly violation: string | null
  readonly story: readonly string[]
  readonly accepted: number
}

// A simulation creates hundreds of expected errors, whose stack traces are never read.
Error.stackTraceLimit = 1

const { world, engine } = workerData as { readonly world: WorldName; readonly engine?: Engine }

parentPort?.on('message', (seed: number) => {
  simulate(optionsOf(world, seed, engine)).then(
    ({ ok, violation, story, accepted }) => parentPort?.postMessage({ seed, ok, violation, story, accepted }),
    (error: unknown) => {
      const violation = `the simulator itself failed: ${error instanceof Error ? error.stack : String(error)}`
      parentPort?.postMessage({ seed, ok: false, violation, story: [], accepted: 0 })
    },
  )
})
