// Records the seeds that have failed, so that they remain regression tests.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { WorldName } from './worlds.ts'

export interface FailedSeed {
  readonly seed: number
  /** Defaults to `any`. */
  readonly world?: WorldName
  /** The violation that the seed produced. */
  readonly violation: string
}

const path = fileURLToPath(new URL('./failed-seeds.json', import.meta.url))

export const readFailedSeeds = (): readonly FailedSeed[] =>
  existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as readonly FailedSeed[]) : []

export function rememberFailedSeed(failed: FailedSeed): void {
  const known = readFailedSeeds()
  if (known.some(({ seed, world = 'any' }) => seed === failed.seed && world === (failed.world ?? 'any')))
    return
  const all = [...known, failed].sort((a, b) => a.seed - b.seed)
  writeFileSync(path, `${JSON.stringify(all, null, 2)}\n`)
}
