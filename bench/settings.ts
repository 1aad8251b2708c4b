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
  /** The history for rebuilds, projections and replays. */
  events: 500_000,
  /** The history for restores and joining nodes. */
  restoreEvents: 200_000,
  /** How long a snapshot of PostgreSQL stays open, as during `pg_dump`. */
  snapshotMs: 600_000,
  queries: [0, 10, 50],
  /** `pacedMs` spans one period of a node's periodic work, which a shorter measurement of CPU time could miss. */
  readers: {
    counts: { queries: 50, handlers: 20, processes: 10 },
    restMs: 8000,
    warmUpMs: 15_000,
    loadMs: 4000,
    pacedMs: 5000,
  },
  timers: [1000, 1_000_000],
  /** `restMs` passes before idle nodes are measured, because new nodes still publish their leaderships. */
  partitions: { counts: [1, 32, 256, 1024], restMs: 45_000 },
  simulatedNodes: [10, 50, 100],
  /** `quotas` are shares of a core for each node. The largest cluster, one more node and the clients must fit on the machine. */
  scaleOut: { sizes: [3, 6, 9], quotas: [0.14, 0.07], warmUpRequests: 8000, sampleMs: 5000 },
  /** The share of their full sizes at which costs are measured. */
  costsShare: 1,
  /** The history that `check` is timed on, and the shorter of the two aggregate lengths at which its memory is measured. */
  check: { orders: 10_000, eventsPerAggregate: 1000 },
  /** The history on which `query --at` is measured. */
  pastEvents: 1_000_000,
  /** The number of timed calls, how long the rate limit is observed, and the number of commands in the larger fan-out. */
  activities: { calls: 8000, limitMs: 20_000, fanOut: 100_000 },
  /** The waiting events of one instance or tenant, those for the figure of memory, and the calls before a leader is killed. */
  backlogs: { events: 100_000, memoryEvents: 1_000_000, finishedCalls: 5000 },
  /** The steps in the longer loop of a workflow, and the waiting runs that the release gate replays. */
  workflows: { loopSteps: 10_000, waitingRuns: 100_000 },
  /** The cards in the short and in the long list of `large-states`, and the length of one turn. */
  largeStates: { few: 200, many: 2000, turnMs: 700 },
  /** How often each CLI command runs for one sample. */
  cliRuns: 5,
  /** The sizes of the shop's history, and the number of commands in a load. */
  aged: { events: [0, 150_000, 1_500_000], commands: 24_000 },
  /** The size of that history in the part `shop`. It has more orders than a load visits, so every command is cold. */
  shopEvents: 210_000,
  /** The size of that history in the part `aged-defaults`. */
  defaultsEvents: 30_000,
  largeBuildEvents: [1_500_000, 10_000_000],
  /** The first history is the baseline of the others. */
  regroupEvents: [1_000_000],
  /** The aggregates of `unique-values`, each with one event and one value. */
  claimHolders: 1_000_000,
  /** The events whose schema changes in `release-gate`. */
  gateEvents: 1_000_000,
  erasureEvents: 1_000_000,
  /** The aggregates of one subject, and the lines of a batch to one aggregate. */
  commandGrowth: { aggregates: 10_000, batchLines: 50_000 },
  joinEvents: 1_000_000,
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
  events: 10_000,
  restoreEvents: 2000,
  snapshotMs: 5000,
  queries: [0, 3],
  readers: {
    counts: { queries: 2, handlers: 1, processes: 1 },
    restMs: 0,
    warmUpMs: 500,
    loadMs: 500,
    pacedMs: 500,
  },
  timers: [100, 10_000],
  partitions: { counts: [1, 64], restMs: 1000 },
  simulatedNodes: [3, 6],
  scaleOut: { sizes: [4], quotas: [0.25], warmUpRequests: 1, sampleMs: 500 },
  costsShare: 0.1,
  check: { orders: 500, eventsPerAggregate: 50 },
  pastEvents: 20_000,
  activities: { calls: 400, limitMs: 11_000, fanOut: 2000 },
  backlogs: { events: 3000, memoryEvents: 20_000, finishedCalls: 500 },
  workflows: { loopSteps: 100, waitingRuns: 100 },
  largeStates: { few: 200, many: 400, turnMs: 100 },
  cliRuns: 1,
  aged: { events: [3000], commands: 480 },
  shopEvents: 3000,
  defaultsEvents: 3000,
  largeBuildEvents: [3000],
  regroupEvents: [3000],
  claimHolders: 5000,
  gateEvents: 50_000,
  erasureEvents: 10_000,
  commandGrowth: { aggregates: 500, batchLines: 5000 },
  joinEvents: 100_000,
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
