// Seeded random numbers, which make a run reproducible. The streams that are derived from one seed do not affect each
// other.
import type { Random } from '../../../core/clock.ts'

/** The mulberry32 generator by T. Ettinger. Its 32 bits of state are enough to choose faults. */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

/** A seeded random number generator with convenience methods. */
export interface Dice {
  readonly random: Random
  /** Returns true with this probability, from 0 to 1. */
  chance(probability: number): boolean
  /** Returns a number from `from` up to, but not including, `to`. */
  between(from: number, to: number): number
  /** Returns an integer from `from` to `to`, inclusive. */
  integer(from: number, to: number): number
  /** Returns a random element. Throws if the list is empty. */
  pick<T>(from: readonly T[]): T
  /** Derives an independent generator for one purpose. Using it does not change the numbers of any other generator. */
  apart(purpose: string): Dice
}

export function createDice(seed: number): Dice {
  const random = seededRandom(seed)
  const dice: Dice = {
    random,
    chance: probability => random() < probability,
    between: (from, to) => from + random() * (to - from),
    integer: (from, to) => from + Math.floor(random() * (to - from + 1)),
    pick: <T>(from: readonly T[]) => {
      const index = Math.floor(random() * from.length)
      if (from.length === 0) throw new Error('nothing to pick from')
      return from[index] as T
    },
    apart: purpose => createDice(mix(seed, purpose)),
  }
  return dice
}

/** Hashes the purpose with FNV-1a, starting from the seed. */
function mix(seed: number, purpose: string): number {
  let hash = (0x811c9dc5 ^ seed) >>> 0
  for (let index = 0; index < purpose.length; index += 1) {
    hash = Math.imul(hash ^ purpose.charCodeAt(index), 0x01000193) >>> 0
  }
  return Math.imul(hash ^ (hash >>> 15), 0x85ebca6b) >>> 0
}
