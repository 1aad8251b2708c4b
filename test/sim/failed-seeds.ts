// Records the seeds that have failed, so that they remain regression tests.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Engine, WorldName } from './worlds.ts'

export interface FailedSeed {
  readonly seed: number
  /** Defaults to `any`. */
  readonly world?: WorldName
  /** Defaults to `raft`. */
  readonly engine?: Engine
  /** The violation that the seed produced. */
  readonly violation: string
}

const path = fileURLToPath(new URL('./failed-seeds.json', import.meta.url))

export const readFailedSeeds = (): readonly FailedSeed[] =>
  existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as readonly FailedSeed[]) : []

export function rememberFailedSeed(failed: FailedSeed): void {
  const known = readFailedSeeds()
  const keyOf = ({ seed, world = 'any', engine = 'raft' }: FailedSeed): string => `${seed} ${world} ${engine}`
  if (known.some(one => keyOf(one) === keyOf(failed))) return
  const all = [...known, failed].sort((a, b) => a.seed - b.seed)
  writeFileSync(path, `${JSON.stringify(all, null, 2)}\n`)
}
