// The contents of a backup's frames.
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Entry } from '../../raft/entry.ts'
import type { Gap } from '../../readers/log-replicas.ts'

export type { Gap }

export const backupVersion = 1
/** The same format, with stamped entries. 0.9.0 must refuse it, because it would append unstamped entries to them. */
export const stampedBackupVersion = 2
/** The same format, with named groups. 0.10.0 must refuse it, because it would not find their aggregates. */
export const groupedBackupVersion = 3
/** The same format, which may have marks of finished entries. 0.11.0 must refuse it, because it would repeat their calls. */
export const markedBackupVersion = 4

export interface BackupHeader {
  readonly version: number
  /** The settings of the source cluster. */
  readonly cluster: ClusterSettings
  /** A position token for the end of each partition in the backup. */
  readonly token: string
  /** The ISO 8601 time at which the backup started. */
  readonly takenAt: string
  readonly nodeVersion: string
  /**
   * Whether the backup ends at a restore point (see `restore-points.ts`). Older releases made no restore points and
   * omit this field.
   */
  readonly restorePoint?:
    | { readonly isMade: true; readonly closedMs: number }
    | { readonly isMade: false; readonly why: string }
  /**
   * True if the entries of different partitions are interleaved, as they are in a backup that is read from an archive.
   */
  readonly isMixed?: boolean
  /**
   * Aggregates that were deleted after the restore point, which a restore keeps deleted. `unreadable` describes damage
   * that may hide further deletions.
   */
  readonly removedLater?: {
    readonly aggregates: readonly AggregateKey[]
    readonly unreadable: string | null
    /**
     * The time at which a damaged part was rewritten, without the events that had been removed since the restore point.
     */
    readonly writtenAgainAt?: string
    /** Deleted aggregates that the operator wants back. `nextSequence` is that of the aggregate's first event after the restore point. */
    readonly undeleted?: readonly { readonly aggregate: AggregateKey; readonly nextSequence: number }[]
  }
  /** Present if the backup was read from an archive for a requested time. */
  readonly requested?: RequestedTime
}

/** How the chosen restore point relates to the time that the operator asked for. */
export interface RequestedTime {
  readonly at: string
  /** How much older the restore point is. */
  readonly behindMs: number
  readonly nextRestorePoint: string | null
  /**
   * The number of events that were stored up to `at` and are not in the restore point. Null if the archive does not
   * show it.
   */
  readonly missingEvents: number | null
}

/** The next entries of a partition, or a gap that replaces them. */
export type HistoryPart = { readonly partition: number; readonly entries: readonly Entry[] } | Gap

export interface LostRange {
  readonly partition: number
  readonly firstIndex: number
  /** Null if the number of lost entries is unknown. */
  readonly lastIndex: number | null
  /** The time of the partition's last command before the range, or null if there is none. */
  readonly after: string | null
  /** The time of its first command after the range, or that of the backup. */
  readonly before: string
}

export interface BackupEnd {
  /**
   * `hash` is the hex hash of the partition's last entry, which covers all earlier entries. It is empty for a partition
   * without entries.
   */
  readonly partitions: readonly {
    readonly partition: number
    readonly index: number
    readonly hash: string
  }[]
  /** The hex SHA-256 of all bytes before this frame. */
  readonly sha256: string
  /** The last field, so that the final bytes of a file show it. */
  readonly hasGaps?: true
}

export interface BackupSummary extends BackupHeader {
  readonly bytes: number
  readonly entries: number
  /** The number of events of application aggregates. */
  readonly events: number
  readonly commands: number
  /** The content hash of those events, computed as for an export. */
  readonly hash: string
  /** Present only if the backup has gaps. */
  readonly lostRanges?: readonly LostRange[]
}

export type BackupPart =
  | { readonly type: 'header'; readonly header: BackupHeader }
  /**
   * Verified entries, in order: all of partition 1, then all of partition 2, and so on, unless the header has
   * `isMixed`.
   */
  | { readonly type: 'entries'; readonly partition: number; readonly entries: readonly Entry[] }
  | { readonly type: 'gap'; readonly gap: Gap }
  | { readonly type: 'end'; readonly summary: BackupSummary }

/** Returns warnings about aggregates that were removed after the restore point and may be restored incorrectly. */
export function removalWarnings({ removedLater }: Pick<BackupHeader, 'removedLater'>): readonly string[] {
  const { unreadable = null, writtenAgainAt } = removedLater ?? {}
  return [
    ...(writtenAgainAt === undefined
      ? []
      : [
          `Aggregates that ended or closed their books after the restore point may lack events. A damaged part of the archive was written again at ${writtenAgainAt}, when those events had been removed. Later restore points are complete.`,
        ]),
    ...(unreadable === null
      ? []
      : [
          `Aggregates that were deleted after the restore point may be back, because the archive is damaged there: ${unreadable}. Repeat those deletions on the restored cluster.`,
        ]),
  ]
}

/** Returns a warning if the backup does not end at a restore point. */
export const restorePointWarnings = ({
  restorePoint,
}: Pick<BackupHeader, 'restorePoint'>): readonly string[] =>
  restorePoint?.isMade === true
    ? []
    : [
        `It has no restore point, because ${restorePoint?.why ?? 'an earlier release made it'}: after a restore, a command of a process manager may be missing, and a unique value may have two holders`,
      ]
