// What the frames of a backup hold.
import type { ClusterSettings } from '../cluster/cluster-state.ts'
import type { AggregateKey } from '../core/command.ts'
import type { Entry } from '../raft/entry.ts'

export const backupVersion = 1

export interface BackupHeader {
  readonly version: number
  /** Of the cluster it was taken from. */
  readonly cluster: ClusterSettings
  /** How far each partition is in it. */
  readonly token: string
  /** ISO 8601: when it was begun. */
  readonly takenAt: string
  readonly nodeVersion: string
  /** Whether the partitions end at one: see `runtime/parts/restore-points.ts`. Earlier releases leave it out, and made none. */
  readonly restorePoint?:
    | { readonly isMade: true; readonly closedMs: number }
    | { readonly isMade: false; readonly why: string }
  /** The entries of partitions come in turns, and not one partition after the other: it was read from an archive. */
  readonly isMixed?: boolean
  /** Aggregates that were deleted after that moment: a restore does not bring them back. `unreadable`: why there may be more. */
  readonly removedLater?: {
    readonly aggregates: readonly AggregateKey[]
    readonly unreadable: string | null
    /** A damaged part was written again then, without the events that had been removed since that moment. */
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
  /** The number of events that were stored up to `at` and are not in the restore point. Null if the archive cannot tell. */
  readonly missingEvents: number | null
}

/** Entries that could not be read, because their only copy is damaged. */
export interface Gap {
  readonly partition: number
  readonly firstIndex: number
  readonly lastIndex: number
  /** The hash that the next entry is chained to, in hex. */
  readonly hash: string
  /** Any number of entries may be lost here, including none. */
  readonly isLengthUnknown?: true
}

/** The next entries of a partition, or a gap in their place. */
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
  /** `hash`: of the last entry, hex, which proves all before it; empty for a partition without entries. */
  readonly partitions: readonly {
    readonly partition: number
    readonly index: number
    readonly hash: string
  }[]
  /** SHA-256, hex, of all bytes before this frame. */
  readonly sha256: string
  /** The last field, so that the final bytes of a file show it. */
  readonly hasGaps?: true
}

export interface BackupSummary extends BackupHeader {
  readonly bytes: number
  readonly entries: number
  /** Of users' aggregates. */
  readonly events: number
  readonly commands: number
  /** The content hash of those, as exports have it. */
  readonly hash: string
  /** Present only if the backup has gaps. */
  readonly lostRanges?: readonly LostRange[]
}

export type BackupPart =
  | { readonly type: 'header'; readonly header: BackupHeader }
  /** Proven, in order: all of partition 1, then of 2, … */
  | { readonly type: 'entries'; readonly partition: number; readonly entries: readonly Entry[] }
  | { readonly type: 'gap'; readonly gap: Gap }
  | { readonly type: 'end'; readonly summary: BackupSummary }

/** `<type>/<id>`. It is unambiguous, because a type cannot contain a slash. */
export const nameOf = ({ type, id }: AggregateKey): string => `${type}/${id}`

/** Why the restore may be wrong about aggregates that were removed after its restore point, as lines for people. */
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

/** What it means that the backup ends at no restore point, as a line for people; none where it does. */
export const missingPoint = ({ restorePoint }: Pick<BackupHeader, 'restorePoint'>): readonly string[] =>
  restorePoint?.isMade === true
    ? []
    : [
        `It is without a restore point, because ${restorePoint?.why ?? 'an earlier release made it'}: after a restore, a command of a process may be missing, and a unique value may have two holders`,
      ]
