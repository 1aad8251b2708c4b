// The durations and sizes of a run. Each part receives them as JSON in its first argument.

export const fullSizes = {
  /** How long a system works before its first figure, so that its code is compiled as in a long-running server. */
  compileMs: 6000,
  /** The warm-up before a single figure, in parts that change their workload between figures. */
  warmUpMs: 1000,
  /** The length of one sample. */
  durationMs: 2000,
  /** A query counts as being read for this long after a question, such as the one that ends a sample. */
  unreadAfterMs: 1000,
  /** A throughput figure is the median of this many samples. */
  samples: 3,
  inFlight: [1, 32, 256],
  /** At least the largest number in flight, so that no account has to take two commands at once. */
  accounts: 500,
  /** How often a leader is removed in each way: once for each of the three nodes. */
  failovers: 3,
  /** The overload lasts for this many windows. `factors` are the offered loads of the plot, relative to the capacity. */
  overload: { windowMs: 10_000, windows: 12, factors: [0.5, 1, 2, 3, 4] },
  queries: [0, 10, 50],
  timers: [1000, 1_000_000],
  /** `quotas` are shares of a core for each node. The largest cluster, one more node and the clients must fit on the machine. */
  scaleOut: { sizes: [3, 6, 9], quotas: [0.14, 0.07], warmUpRequests: 8000, sampleMs: 5000 },
  /** The steps in the longer loop of a workflow, and the waiting runs that the release gate replays. */
  workflows: { loopSteps: 10_000, waitingRuns: 100_000 },
  /** How often each CLI command runs for one sample. */
  cliRuns: 5,
  /** The sizes of the shop's history, and the number of commands in a load. */
  aged: { events: [0, 150_000, 1_500_000], commands: 24_000 },
  /** The size of that history in the part `shop`. It has more orders than a load visits, so every command is cold. */
  shopEvents: 210_000,
  /** The usual size of the sweep. Each loan brings about six events. Ten times as many must leave fewer than 1,000 dead letters. */
  sweepLoans: 2000,
}

type Sizes = typeof fullSizes

/** These sizes only show that every part works. */
export const quickSizes: Sizes = {
  ...fullSizes,
  compileMs: 300,
  warmUpMs: 300,
  durationMs: 500,
  unreadAfterMs: 0,
  samples: 1,
  inFlight: [1, 32],
  accounts: 64,
  failovers: 1,
  overload: { windowMs: 500, windows: 2, factors: [0.5, 2] },
  queries: [0, 3],
  timers: [100, 10_000],
  scaleOut: { sizes: [4], quotas: [0.25], warmUpRequests: 1, sampleMs: 500 },
  workflows: { loopSteps: 100, waitingRuns: 100 },
  cliRuns: 1,
  aged: { events: [3000], commands: 480 },
  shopEvents: 3000,
  sweepLoans: 400,
}

export interface BenchSettings extends Readonly<Sizes> {
  /** All data is written to the disk of this folder. */
  readonly folder: string
  /** The number of deposits in the `history` part. */
  readonly historyEvents: number
  /** The measurements that the parts `aged`, `paired`, `sweep` and `workflows` take. If empty, they take all. */
  readonly chosenCases: readonly string[]
  /** Where long histories are kept for the next run. If null, they are deleted. */
  readonly historyFolder: string | null
  /** The folder of the built package that `--against` names. */
  readonly otherPackage: string | null
  /** The checkout that it was built from. */
  readonly otherCheckout: string | null
}

/** Registers an action for the end of the part. Actions run in reverse order. */
export type CleanUp = (action: () => Promise<void> | void) => void

export const accountId = (number: number): string => `acc-${number}`

/** An account outside of the prefilled history. */
export const extraAccountId = (number: number): string => `extra-${number}`
