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
  }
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
}

export interface BackupSummary extends BackupHeader {
  readonly bytes: number
  readonly entries: number
  /** Of users' aggregates. */
  readonly events: number
  readonly commands: number
  /** The content hash of those, as exports have it. */
  readonly hash: string
}

export type BackupPart =
  | { readonly type: 'header'; readonly header: BackupHeader }
  /** Proven, in order: all of partition 1, then of 2, … */
  | { readonly type: 'entries'; readonly partition: number; readonly entries: readonly Entry[] }
  | { readonly type: 'end'; readonly summary: BackupSummary }

/** What became of aggregates that were deleted after the moment of an archive, as lines for people. */
export const removedSince = ({ removedLater }: Pick<BackupHeader, 'removedLater'>): readonly string[] => {
  if (removedLater === undefined) return []
  const { aggregates, unreadable, writtenAgainAt } = removedLater
  return [
    ...(aggregates.length === 0
      ? []
      : [`Not brought back: ${aggregates.length} that were deleted after that moment`]),
    ...(writtenAgainAt === undefined
      ? []
      : [
          `Aggregates that have ended or closed their books after that moment may lack events: a damaged part of the archive was written again at ${writtenAgainAt}, when these were gone. Restore points after that are whole`,
        ]),
    ...(unreadable === null
      ? []
      : [
          `What was deleted after that moment is not wholly known, and may be back, because the archive is damaged there: ${unreadable}`,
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
