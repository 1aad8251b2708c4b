// Proof that the random cluster sees: each planted bug must be found.
import t from 'tap'
import { type RaftRules, raftRules } from '../../src/raft/rules.ts'
import { seededRandom } from '../../src/testing/simulator/world/seeded-random.ts'
import { type DriverBug, runRandomCluster } from './random-cluster.ts'

interface PlantedBug {
  readonly claim: string
  readonly voters: number
  readonly spares: number
  /** It finds the bug today. Where the code has moved on, the seeds after it are tried. */
  readonly seed: number
  /** So many at most: some times what it took from the first one. */
  readonly seedsMax: number
  readonly givesUp?: boolean
  readonly takesCommitted?: boolean
  readonly removes?: boolean
  readonly rules?: RaftRules
  readonly bug?: DriverBug
}

const bugs: readonly PlantedBug[] = [
  {
    claim: "R5: committing an older term's entry by counting is found",
    voters: 5,
    spares: 0,
    seed: 2917,
    seedsMax: 10_000,
    rules: { ...raftRules, mayCommitByCounting: () => true },
  },
  {
    claim: 'R1: acknowledging before the write is durable is found',
    voters: 3,
    spares: 0,
    seed: 65,
    seedsMax: 500,
    bug: 'acknowledge-before-durable',
  },
  {
    claim: 'R3: forgetting the vote on restart is found',
    voters: 3,
    spares: 0,
    seed: 133,
    seedsMax: 500,
    bug: 'forget-vote-on-restart',
  },
  {
    claim: 'R7: serving a read without a round of heartbeats is found',
    voters: 3,
    spares: 0,
    seed: 793,
    seedsMax: 500,
    bug: 'serve-reads-without-a-round',
  },
  {
    claim: 'forgetting where a log ended that was given up is found',
    voters: 3,
    spares: 1,
    seed: 229,
    seedsMax: 2000,
    givesUp: true,
    bug: 'forget-the-former-end',
  },
  {
    claim: 'taking entries from another disk that are not committed there is found',
    voters: 3,
    spares: 1,
    seed: 1,
    seedsMax: 500,
    takesCommitted: true,
    bug: 'take-the-uncommitted',
  },
  {
    claim: 'forgetting what the last of a run of removed entries was is found',
    voters: 3,
    spares: 1,
    seed: 1,
    seedsMax: 500,
    removes: true,
    bug: 'forget-the-end-of-a-run',
  },
  {
    claim: 'R8: changing the configuration before a commit in the own term is found',
    voters: 4,
    spares: 1,
    seed: 307,
    seedsMax: 2000,
    rules: { ...raftRules, mayChangeConfiguration: () => true },
  },
]

for (const { claim, voters, spares, seed: first, seedsMax, ...planted } of bugs) {
  t.test(claim, t => {
    for (let seed = first; seed < first + seedsMax; seed += 1) {
      try {
        runRandomCluster({ random: seededRandom(seed), voters, spares, steps: 3000, ...planted })
      } catch (error) {
        t.pass(`seed ${seed}: ${(error as Error).message}`)
        t.end()
        return
      }
    }
    t.fail(`not found within ${seedsMax} seeds from ${first} on`)
    t.end()
  })
}
