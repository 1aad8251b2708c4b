// `npm test` runs the first seed of each list. worlds.long.ts runs the same test files with all their seeds.
let usesAll = false

export function useAllSeeds(): void {
  usesAll = true
}

export const seedsToRun = <Seed>(seeds: readonly Seed[]): readonly Seed[] =>
  usesAll ? seeds : seeds.slice(0, 1)
