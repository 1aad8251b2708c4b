// Chooses what `npm run sim` runs: the seeds, and a world and an engine for each.
import { createDice } from '../../src/testing/simulator/world/seeded-random.ts'
import { type Engine, raftWorlds, type WorldName, worlds } from './worlds.ts'

export interface Setting {
  readonly world: WorldName
  readonly engine: Engine
}

export interface SeedRun extends Setting {
  readonly seed: number
}

/** Returns every valid pair of a world and an engine, or those that match `only`. */
export function settingsOf(only: Partial<Setting>): Setting[] {
  return (Object.keys(worlds) as WorldName[])
    .flatMap(world => (['raft', 'database', 'store'] as const).map(engine => ({ world, engine })))
    .filter(({ world, engine }) => engine === 'raft' || raftWorlds[world] === undefined)
    .filter(({ world, engine }) => world === (only.world ?? world) && engine === (only.engine ?? engine))
}

/**
 * Yields consecutive seeds until `count` is reached or the time is up. Each round uses every setting once. Its order is
 * random, because some worlds choose a scenario by the remainder of the seed.
 */
export function* seedRuns(init: {
  readonly settings: readonly Setting[]
  readonly from: number
  readonly count: number
  readonly isTimeUp: () => boolean
}): Generator<SeedRun, undefined> {
  const dice = createDice(init.from).apart('settings')
  let left: readonly Setting[] = []
  for (let seed = init.from; seed < init.from + init.count; seed += 1) {
    if (left.length === 0) left = init.settings
    const setting = dice.pick(left)
    left = left.filter(other => other !== setting)
    yield { seed, ...setting }
    if (init.isTimeUp()) return
  }
}

export const replayCommand = ({ seed, world, engine }: SeedRun): string =>
  `npm run sim -- --seed ${seed} --world ${world} --engine ${engine}`
