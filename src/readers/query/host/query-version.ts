// One query version and the plugin that it came from, with comparisons against the files on disk and other versions.

import type { QueryPlugin } from '../load-queries.ts'
import type { QueryBuild } from '../query.ts'
import { whyRebuilt } from '../rebuild-rule.ts'
import type { QuerySupervisor } from './supervisor-types.ts'

export interface QueryVersion {
  readonly supervisor: QuerySupervisor
  plugin: QueryPlugin | null
  /**
   * The hash of the helper files at the last load attempt. A version that failed to load is retried when they change.
   */
  helpersHash: string | undefined
  /** Whether this version has started a read model alongside the serving one. */
  hasNextPath: boolean
  /** Whether this version is a rebuild from the same code. */
  readonly isRebuild: boolean
  readonly startedAtMs: number
  /** Whether this version runs the code that was stored before the restart, because the files have changed. */
  isStored: boolean
  /** For a version that is being built: resolves when its first load has succeeded or failed. */
  loaded?: Promise<void>
}

/** The current state of the query folder. */
export interface Disk {
  /** The hex SHA-256 hashes of the files that query versions list as their parts. */
  readonly hashes: ReadonlyMap<string, string>
  /** One hash of all helper files in the folder. */
  readonly helpersHash: string
  /** Plugin files that exist but cannot be read. */
  readonly unreadable: ReadonlySet<string>
}

/**
 * Whether the version's code matches the disk. A version that failed to load matches only while the helper files are
 * unchanged, because a change is a reason to retry. The first call records their hash in the version.
 */
export function isOnDisk(
  version: QueryVersion,
  { plugin, disk }: { readonly plugin: QueryPlugin; readonly disk: Disk },
): boolean {
  const { supervisor } = version
  const [own, ...others] = supervisor.parts()
  const isUnchanged =
    plugin.contentHash === (own?.hash ?? version.plugin?.contentHash) &&
    // A file without a known hash counts as unchanged. The next scan covers it.
    others.every(({ file, hash }) => (disk.hashes.get(file) ?? hash) === hash)
  if (!isUnchanged || supervisor.isLoaded()) return isUnchanged
  version.helpersHash ??= disk.helpersHash
  return version.helpersHash === disk.helpersHash
}

/** Whether `other` is loaded and has the same code. */
export const isSame = (one: QuerySupervisor, other: QuerySupervisor): boolean =>
  other.isLoaded() &&
  one.formerly === other.formerly &&
  one.version === other.version &&
  one.contentHash === other.contentHash &&
  one.linkedHash === other.linkedHash &&
  canContinue(one, other)

/** Whether the code of `next` can continue with the read model of `old`. */
export const canContinue = (next: QuerySupervisor, old: QuerySupervisor): boolean =>
  old.reads !== null &&
  next.formerly === old.formerly &&
  whyRebuilt(old.identity.fingerprint(), next.identity.fingerprint()) === null

/** Returns the status of a version that is being built. `file` is null for a definition passed in code. */
export function buildStatus({ supervisor }: QueryVersion, file: string | null): QueryBuild {
  const { version, state, reason, lag, ratePerSecond, lastError, positions } = supervisor.status()
  const contentHash = supervisor.parts().length === 0 && file !== null ? null : supervisor.contentHash
  const done = Object.values(positions).reduce((sum, index) => sum + index, 0)
  const { completion } = supervisor
  const standing = completion.hasTooManyParked()
    ? { state, reason: reason ?? completion.describeParked(), hasTooManyParked: true as const }
    : { state, ...(reason === undefined ? {} : { reason }) }
  const progress = { done, total: done + lag }
  return { version, contentHash, ...standing, ratePerSecond, progress, lastError }
}
