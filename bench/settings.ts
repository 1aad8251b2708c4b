// What every part of the bench is told: how long, how many, where. Given as JSON in the first argument of its process.
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'

export interface BenchSettings {
  /** Measurements are made on the disk of this folder. */
  readonly folder: string
  /**
   * Before its first figure a part works this long, on accounts of their own, until its code is compiled: servers run for
   * days. Three nodes on two cores take three times as long to get there as one.
   */
  readonly compileMs: number
  /** Before each figure. */
  readonly warmUpMs: number
  readonly durationMs: number
  readonly inFlight: readonly number[]
  readonly accounts: number
  /** How often the failover part makes a leader go, for each way to go. */
  readonly kills: number
  /** In the history that read models are built from. */
  readonly rebuildEvents: number
  /** Of the bank, in the long history; invoices and orders are fewer. */
  readonly historyEvents: number
  /** Where that history stays for the next run. Null: it is removed. */
  readonly historyFolder: string | null
  /** How many wait in a partition, for one node after the other. */
  readonly timers: readonly number[]
  /** Two nodes join one with so many events, so often. */
  readonly joining: {
    readonly events: number
    readonly rounds: number
    /** From when everything is in its place until the nodes are measured at rest, and for how long. */
    readonly restMs: number
    readonly durationMs: number
  }
  /** Of the example, before its figures and for each of them. */
  readonly orders: { readonly warmUpMs: number; readonly durationMs: number }
  /** Of the sizes at which costs are measured. */
  readonly costs: { readonly share: number }
  /** The history that `check` is timed on, and the shorter of the two aggregate lengths at which its memory is measured. */
  readonly check: { readonly orders: number; readonly eventsPerAggregate: number }
  /** The number of timed calls, how long the rate limit is observed, and the number of commands in the larger fan-out. */
  readonly activities: { readonly calls: number; readonly limitMs: number; readonly fanOut: number }
  readonly growth: {
    readonly clusters: readonly { readonly nodes: number; readonly partitions: number }[]
    readonly simulatedNodes: readonly number[]
    /** From when everything is in its place until nothing happens any more. */
    readonly restMs: number
    readonly idleMs: number
  }
}

export const accountId = (number: number): string => `acc-${number}`

/** Of what is sent while code is compiled: no figure pays for the length of these histories. */
export const compiledId = (number: number): string => `warm-${number}`

/**
 * The frame of a part: reads the settings, gives it a folder of its own, prints its result as one line of JSON, and
 * cleans up, also when it is told to stop.
 */
export async function runPart<Result>(
  work: (settings: BenchSettings, cleanUp: CleanUp) => Promise<Result>,
): Promise<void> {
  const given = JSON.parse(process.argv[2] ?? 'null') as BenchSettings | null
  if (given === null)
    throw new Error('a part of the bench is started by bench/run.ts, with its settings as JSON')
  const folder = mkdtempSync(join(given.folder, 'part-'))
  const actions: (() => Promise<void> | void)[] = [() => rmSync(folder, { recursive: true, force: true })]
  let cleaning: Promise<void> | undefined
  const cleanUp = async (): Promise<void> => {
    for (const action of actions.reverse()) await action()
  }
  const clean = (): Promise<void> => (cleaning ??= cleanUp())
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    process.once(signal, () => void clean().finally(() => process.exit(1)))
  }
  try {
    const result = await work({ ...given, folder }, action => void actions.push(action))
    process.stdout.write(`${JSON.stringify(result)}\n`)
  } finally {
    await clean()
  }
}

/** Actions run in the reverse order of their registration. */
export type CleanUp = (action: () => Promise<void> | void) => void
