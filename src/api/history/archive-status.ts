// The status that a node reports for its archive.
import type { Fault } from '../../core/failures/faults.ts'

/** The archive of a node, in its status. */
export interface ArchiveState {
  /** The configured URL, without passwords. */
  readonly location: string
  /** True if the reporting member writes the archive for the cluster. The controller leader does. */
  readonly isWriter: boolean
  /** ISO 8601: the time of the newest restore point, or null if this node knows of none. @format date-time */
  readonly restorePoint: string | null
  /**
   * ISO 8601: all that was acknowledged by then can be restored and, with `--keys-to`, decrypted. In an idle cluster it
   * is later than the restore point. Null if nothing can be restored yet. @format date-time
   */
  readonly completeUntil: string | null
  /** With `--keys-to`: what `completeUntil` would be if the keys did not count. @format date-time */
  readonly eventsCompleteUntil?: string | null | undefined
  /** The position token of the archived history, if the reporting member has written or read it. */
  readonly token?: string | undefined
  /** Progress in entries while there is a large backlog. @count */
  readonly copying: { readonly done: number; readonly total: number } | null
  /** Why the archive cannot be written, or cannot be read from this node. */
  readonly problem: string | null
  /** The cause of that problem, if it is known, such as `space`. */
  readonly fault?: Fault
  /** Set while a check of the writer finds that a restore would fail. It says why, and what to do. `completeUntil` is null meanwhile. */
  readonly failedCheck?: string | undefined
  /** A description of the damage that the reporting member found in the archive. */
  readonly damage?: string | null | undefined
  /**
   * ISO 8601: when the whole archive was last verified. Null if it never was, or if the reporting member is not the
   * writer.
   */
  readonly verifiedAt?: string | null | undefined
  /**
   * With `--keep-local`: the old entries that this node has offloaded to the archive. Absent if the node keeps all
   * events locally.
   */
  readonly left?:
    | {
        /** @count */
        readonly entries: number
        /** The archive that holds them. It differs from the configured one while that is not known to be a copy. */
        readonly location?: string | undefined
        /** What blocks the offloading of other events that are old enough. */
        readonly heldUpBy: string | null
        /** Why they cannot be read now. */
        readonly problem: string | null
      }
    | undefined
  /**
   * The number of increments that the reporting member has seen in the archive, or null before the first listing. If
   * one node sees many and another none, their locations differ. @count
   */
  readonly increments: number | null
  /** The copy of the encryption keys, or null without `--keys-to`. */
  readonly keys: KeyCopyState | null
}

/** The copy of the encryption keys (`--keys-to`), in the status of a node. */
export interface KeyCopyState {
  /** The URL, without credentials. */
  readonly location: string
  /** Why the newest keys are not in the copy. */
  readonly problem: string | null
  /**
   * ISO 8601: the copy has every key that existed at this time. Null until the writer has completed a round.
   * @format date-time
   */
  readonly copiedAt?: string | null | undefined
  /** Why old copies, which may hold destroyed keys, are still in the location. */
  readonly cleanupProblem?: string | null | undefined
}
