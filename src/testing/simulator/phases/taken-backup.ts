// What the simulator remembers about a backup, in order to check the cluster that is restored from it.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import type { Positions } from '../../../core/history/position.ts'
import type { KnownKeys } from '../../../store/key-store.ts'
import type { CommittedEntry } from '../checks/commit-oracle.ts'

/** A backup, and what the simulation knew about its cluster. */
export interface TakenBackup {
  readonly bytes: readonly Buffer[]
  /** The encryption keys that are restored with it. */
  readonly keys?: readonly KnownKeys[]
  readonly positions: Positions
  /** The entries of the backup, in commit order. */
  readonly entries: readonly CommittedEntry[]
  /** The last released sequence of each aggregate. The backup may lack the events up to it. */
  readonly released: ReadonlyMap<string, number>
  readonly wasAsked: (aggregate: AggregateKey, commandId: string) => boolean
  /** The number of handled events, by handler and partition. */
  readonly handled: ReadonlyMap<string, number>
  /** The position token of a reader in global order, or null if there is no such reader. */
  readonly orderToken: string | null
  /** A time that is later than every timestamp in the backup, by any node's clock. */
  readonly timeMs: number
}
