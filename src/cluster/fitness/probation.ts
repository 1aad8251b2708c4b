// Keeps a fault on record until it has been absent for a while, and longer after each relapse. A node often looks
// healthy only because it has given up its leaderships, which would otherwise move back and forth.

export interface ProbationLimits {
  /** The fault ends after this long without a sign of it. */
  readonly goodMsMin: number
  /** The recovery time doubles with each relapse within `forgivenMs`, up to this limit. */
  readonly goodMsMax: number
  readonly forgivenMs: number
}

export interface Probation {
  /** Records an observation. A sign of the fault prolongs a probation, but only proof begins one. */
  observe(hasSign: boolean, hasProof?: boolean): void
  /** When the probation began, or null if there is none. */
  sinceMs(): number | null
}

export function createProbation(now: () => number, limits: ProbationLimits): Probation {
  let sinceMs: number | null = null
  let lastSignMs = Number.NEGATIVE_INFINITY
  let endedMs = Number.NEGATIVE_INFINITY
  let goodMs = limits.goodMsMin
  return {
    observe(hasSign, hasProof = hasSign) {
      const atMs = now()
      if (hasSign) lastSignMs = atMs
      if (sinceMs === null && hasProof) {
        const isRelapse = atMs - endedMs < limits.forgivenMs
        goodMs = isRelapse ? Math.min(2 * goodMs, limits.goodMsMax) : limits.goodMsMin
        sinceMs = atMs
      } else if (sinceMs !== null && atMs - lastSignMs >= goodMs) {
        sinceMs = null
        endedMs = atMs
      }
    },
    sinceMs: () => sinceMs,
  }
}
