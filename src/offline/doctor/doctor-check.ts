// The result of one `doctor` check, and helpers that build results.
import { messageOf } from '../../core/errors.ts'
import type { LogStoreChoice } from '../../log-engine/log-choice.ts'
import type { StaticFolder } from '../../server/web/static-folder.ts'

export interface DoctorCheck {
  /** The subject of the check, such as `history` or `disk`. */
  readonly name: string
  /**
   * `warning` deserves attention but is not a failure. `skipped` means that the check could not run; `text` gives the
   * reason.
   */
  readonly state: 'ok' | 'warning' | 'failed' | 'skipped'
  readonly text: string
  /** The suggested fix, or null if no action is needed. */
  readonly remedy: string | null
  /** Machine-readable details. */
  readonly details?: unknown
}

export interface DoctorProgress {
  /** The current phase, such as `replaying` or `verifying`. */
  readonly what: string
  readonly done: number
  readonly total: number
}

export interface DoctorOptions {
  readonly dataDirectory: string
  /** Null when there is no config folder. */
  readonly configDirectory: string | null
  /**
   * Also replays every aggregate, builds every read model, checks the waiting timers, and verifies the hash chains and
   * the database file. Reads the whole history.
   */
  readonly deep: boolean
  /** Whether the environment or glyn.yaml sets `shared-threads`. */
  readonly sharesThreads?: boolean
  /** The database that commits the log, if the environment or glyn.yaml names one. */
  readonly database?: LogStoreChoice | undefined
  /** The files of the public listener that the settings name. */
  readonly web?: {
    readonly files?: StaticFolder
    readonly tls?: Readonly<Record<'cert' | 'key', string | undefined>>
  }
  readonly onProgress?: (progress: DoctorProgress) => void
}

export const ok = (name: string, text: string, details?: unknown): DoctorCheck => ({
  name,
  state: 'ok',
  text,
  remedy: null,
  ...(details === undefined ? {} : { details }),
})

export const notOk = (
  name: string,
  text: string,
  more: { readonly remedy: string; readonly state?: 'warning' | 'failed'; readonly details?: unknown },
): DoctorCheck => ({
  name,
  state: more.state ?? 'failed',
  text,
  remedy: more.remedy,
  ...(more.details === undefined ? {} : { details: more.details }),
})

export const skipped = (name: string, text: string, remedy: string | null = null): DoctorCheck => ({
  name,
  state: 'skipped',
  text,
  remedy,
})

export const replaceDamagedNode =
  'keep the damaged file, and replace the node with an empty one, which copies the history from the other replicas or the database (see docs/runbooks/node-and-disk-faults.md#replace-a-node). If the file was the only copy, restore a backup (see docs/runbooks/restore.md)'

export const textOf = (error: unknown): string => messageOf(error)
