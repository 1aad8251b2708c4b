// `npm test` runs the first seed of each list. worlds.long.ts runs the same test files with all their seeds.
let usesAll = false

export function useAllSeeds(): void {
  usesAll = true
}

export const seedsToRun = <Seed>(seeds: readonly Seed[]): readonly Seed[] =>
  usesAll ? seeds : seeds.slice(0, 1)

/** `ALL_SEEDS=1 npm run test:system -- long` runs the larger number of seeds, for which CI has no time. */
export const seedCount = (inCi: number, all: number): number =>
  process.env['ALL_SEEDS'] === '1' ? all : inCi
