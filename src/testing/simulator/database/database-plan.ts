// The part of a plan that applies if a database commits the log, and how the seed chooses it.
import { defaultLogTiming } from '../../../log-engine/log-timing.ts'
import type { Dice } from '../world/seeded-random.ts'

/** The faults that the simulator can inject with `engine: 'database'` or `'store'`, in addition to those of nodes and of the mesh. */
export const databaseFaultKinds = [
  'slow-statements',
  /** Statements take effect, and their replies are lost. */
  'lost-replies',
  /** A connection breaks, and its statement takes effect seconds later. */
  'late-statements',
  /** Some nodes cannot reach the database, although they reach each other. */
  'cut-off',
  /** No node reaches the database. */
  'outage',
  /** The database refuses every statement with a permanent error. */
  'refusal',
  /** All machines are lost with their disks, and empty ones take their place. */
  'wipe',
  /** Commits hang, although heartbeats succeed. */
  'blocked-commits',
  /** At the end of the run, the database loses confirmed entries, which must halt the cluster. */
  'lost-commits',
] as const

/** A kind of fault: one of `databaseFaultKinds`. */
export type DatabaseFaultKind = (typeof databaseFaultKinds)[number]

/** How a simulation uses the database that commits its log. */
export interface DatabasePlan {
  /** Set with `engine: 'store'`. */
  readonly isStore?: true
  readonly faults: readonly DatabaseFaultKind[]
  /** The average virtual time between two of these faults. */
  readonly paceMs: number
  /** A statement without a reply fails after this long. */
  readonly deadlineMs: number
  readonly heartbeatMs: number
  /** A node that is silent for this many heartbeats is removed. A low number makes that happen during short faults. */
  readonly removedBeats: number
}

export function drawDatabasePlan(faults: readonly DatabaseFaultKind[] | undefined, dice: Dice): DatabasePlan {
  const heartbeatMs = dice.pick([25, 50, 50, 100, defaultLogTiming.heartbeatMs])
  return {
    faults: faults ?? databaseFaultKinds.filter(kind => dice.apart(kind).chance(0.6)),
    paceMs: dice.pick([500, 1500, 3000]),
    deadlineMs: dice.pick([500, 1000, 5000]),
    heartbeatMs,
    removedBeats: dice.pick([3000, 3000, 15_000]) / heartbeatMs,
  }
}
