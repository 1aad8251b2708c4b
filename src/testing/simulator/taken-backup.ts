// What is known of a backup that the simulator has made: enough to judge the cluster that begins with it.
import type { AggregateKey } from '../../core/command.ts'
import type { Positions } from '../../core/position.ts'
import type { KnownKeys } from '../../store/key-store.ts'
import type { CommittedEntry } from './canon.ts'

/** A backup, and what the simulation knew of its cluster. */
export interface TakenBackup {
  readonly bytes: readonly Buffer[]
  /** The encryption keys that are restored with it. */
  readonly keys?: readonly KnownKeys[]
  readonly positions: Positions
  /** What is in it, in the order in which it was committed. */
  readonly entries: readonly CommittedEntry[]
  /** By aggregate: it may lack the events through this sequence. */
  readonly released: ReadonlyMap<string, number>
  readonly wasAsked: (aggregate: AggregateKey, commandId: string) => boolean
  /** Events that each handler had handled, by handler and partition. */
  readonly handled: ReadonlyMap<string, number>
  /** Of a reader of all events in one order; null without one. */
  readonly placeInOrder: string | null
  /** By everybody's clock, it is later than any time in it. */
  readonly timeMs: number
}
