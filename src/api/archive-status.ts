// What a node says of the archive that the history is copied to.

/** The archive of a node, in its status. */
export interface ArchiveState {
  /** As it was given, without passwords. */
  readonly location: string
  /** This node copies for all of them: it leads the controller. */
  readonly isWriter: boolean
  /** ISO 8601: when the newest restore point was made. Null: none that this node knows of. */
  readonly restorePoint: string | null
  /** ISO 8601: all that was acknowledged by then can be restored and, with `--keys-to`, decrypted. In an idle cluster it is later than the restore point. */
  readonly completeUntil: string | null
  /** With `--keys-to`: what `completeUntil` would be if the keys did not count. */
  readonly eventsCompleteUntil?: string | null | undefined
  /** How far it has the history, where this node has written or read that. */
  readonly token?: string | undefined
  /** Entries, while there is much to copy. */
  readonly copying: { readonly done: number; readonly total: number } | null
  /** Why it gets nothing, or cannot be read from this node, in words. */
  readonly problem: string | null
  /** Set while a check of the writer finds that a restore would fail. It says why, and what to do. `completeUntil` is null meanwhile. */
  readonly failedCheck?: string | undefined
  /** What this node has found damaged there, in words. */
  readonly damage?: string | null | undefined
  /** ISO 8601: when the whole archive was last verified. Null: never, or this node is not the writer. */
  readonly verifiedAt?: string | null | undefined
  /** Old events of this node that rest there only. Left out: all of them stay here, too. */
  readonly left?:
    | {
        readonly entries: number
        /** The archive that holds them. It differs from the configured one while that is not known to be a copy. */
        readonly location?: string | undefined
        /** Why others stay that are old enough, in words. */
        readonly heldUpBy: string | null
        /** Why they cannot be read now. */
        readonly problem: string | null
      }
    | undefined
  /** The pieces that this node has seen there: where another one sees many and this one none, it is another place. Null: it has not looked. */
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
  /** ISO 8601: the copy has every key that existed at this time. Null until the writer has completed a round. */
  readonly copiedAt?: string | null | undefined
  /** Why old copies, which may hold destroyed keys, are still in the location. */
  readonly cleanupProblem?: string | null | undefined
}
