// A worker thread that runs the seeds that it receives, one at a time.
import { parentPort } from 'node:worker_threads'
import type { SeedRun } from './seed-runs.ts'
import { optionsOf, simulateIn } from './worlds.ts'

export interface SeedDone {
  readonly ok: boolean
  readonly violation: string | null
  readonly story: readonly string[]
  readonly accepted: number
}

// A simulation creates hundreds of expected errors, whose stack traces are never read.
Error.stackTraceLimit = 1

parentPort?.on('message', ({ seed, world, engine }: SeedRun) => {
  simulateIn(world, optionsOf(world, seed, engine)).then(
    ({ ok, violation, story, accepted }) => parentPort?.postMessage({ ok, violation, story, accepted }),
    (error: unknown) => {
      const violation = `the simulator itself failed: ${error instanceof Error ? error.stack : String(error)}`
      parentPort?.postMessage({ ok: false, violation, story: [], accepted: 0 })
    },
  )
})
