// What a node says of the archive that the history is copied to.

/** The archive of a node, in its status. */
export interface ArchiveState {
  /** As it was given, without passwords. */
  readonly location: string
  /** This node copies for all of them: it leads the controller. */
  readonly isWriter: boolean
  /** ISO 8601: when the newest restore point was made. Null: none that this node knows of. */
  readonly restorePoint: string | null
  /** ISO 8601: all that was acknowledged by then can be restored. Later than the restore point when nothing has happened since. */
  readonly completeUntil: string | null
  /** How far it has the history, where this node has written or read that. */
  readonly token?: string | undefined
  /** Entries, while there is much to copy. */
  readonly copying: { readonly done: number; readonly total: number } | null
  /** Why it gets nothing, or cannot be read from this node, in words. */
  readonly problem: string | null
  /** What this node has found damaged there, in words. */
  readonly damage?: string | null | undefined
  /** Old events of this node that rest there only. Left out: all of them stay here, too. */
  readonly left?:
    | {
        readonly entries: number
        /** Why others stay that are old enough, in words. */
        readonly heldUpBy: string | null
        /** Why they cannot be read now. */
        readonly problem: string | null
      }
    | undefined
  /** The pieces that this node has seen there: where another one sees many and this one none, it is another place. Null: it has not looked. */
  readonly increments: number | null
  /** The place that the keys of encrypted data are copied to, and why that fails, in words. Null: there is none. */
  readonly keys: { readonly location: string; readonly problem: string | null } | null
}
