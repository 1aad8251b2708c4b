// One query version and the plugin that it came from, with comparisons against the files on disk and other versions.

import { isDeepStrictEqual } from 'node:util'
import { mixedHash } from '../../../plugin/source-hashes.ts'
import type { QueryPlugin } from '../load-queries.ts'
import { differingTypes, readsType } from '../own-upcasters.ts'
import type { QueryBuild } from '../query.ts'
import type { QueryNames } from '../query-declaration.ts'
import { whyRebuilt } from '../rebuild-rule.ts'
import type { Verifier } from '../verify/verifier.ts'
import type { QueryNotes } from './query-notes.ts'
import type { QuerySupervisor } from './query-supervisor.ts'
import type { CodeStore } from './stored-code.ts'
import type { SupervisorInit } from './supervisor-types.ts'

type VersionOption =
  | 'isServing'
  | 'isOtherAnswering'
  | 'meter'
  | 'claim'
  | 'oldClosed'
  | 'parkedAlongside'
  | 'onChange'
  | 'onAnswer'

export interface DueRebuildSettings {
  random(): number
  /** Defaults to a day. */
  readonly restMsMax?: number
  /** The simulator decides with it for all queries that are passed in code, whatever they keep in variables. */
  readonly includesInline?: boolean
}

/** What `returning-check.ts` needs from a node. */
export interface Membership {
  /** Identifies the node's last return as a new member. */
  readonly lastReturn: string | undefined
  /** Whether subjects may have been forgotten before that. */
  readonly hasErasures: boolean
  isServedElsewhere(query: string, keys: readonly string[]): Promise<boolean>
}

/** What the versions of one query need from the query host. */
export interface VersionHost extends Pick<SupervisorInit, 'file' | 'claim' | 'clock' | 'log' | 'limits'> {
  readonly plugin: QueryPlugin | null
  /** Null if the read models have no files. */
  readonly codeStore: CodeStore | null
  createVersion(plugin: QueryPlugin | null, options: Pick<SupervisorInit, VersionOption>): QuerySupervisor
  /** Releases names that the query no longer has. */
  retire(names: QueryNames): void
  /** A version that has just loaded passes its declaration, whose `form` may differ from that of the serving one. */
  isPaused(names: QueryNames & { readonly form?: 'function' | 'definition' | undefined }): boolean
  readonly notes: Pick<QueryNotes, 'originOf' | 'setOrigin'>
  readonly verifier: Pick<Verifier, 'find' | 'needsLostEvents'>
  /** Undefined if the host belongs to no node. */
  readonly dueRebuilds: DueRebuildSettings | undefined
  /** Undefined if the host belongs to no node. */
  readonly membership: Membership | undefined
  pathOf(names: QueryNames): string
  /** Overwrites and deletes the serving read model, which must be closed. */
  destroyReadModel(names: QueryNames): void
  /** Deletes the read model that was being built for these names. */
  removeNext(names: QueryNames): void
}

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
  /** Whether the node has reloaded an aggregate whose upcasters this version needs, and whose file it does not import. */
  hasOldUpcasters: boolean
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
  if (version.hasOldUpcasters || supervisor.identity.hashes.codeHash === mixedHash) return false
  const [own, ...others] = supervisor.identity.parts
  const isUnchanged =
    plugin.contentHash === (own?.hash ?? version.plugin?.contentHash) &&
    // A file without a known hash counts as unchanged. The next scan covers it.
    others.every(({ file, hash }) => (disk.hashes.get(file) ?? hash) === hash)
  if (!isUnchanged || supervisor.isLoaded()) return isUnchanged
  version.helpersHash ??= disk.helpersHash
  return version.helpersHash === disk.helpersHash
}

/** An aggregate type whose code the node has replaced, as `dev` does. */
export interface ReloadedAggregate {
  readonly type: string
  /** The real path of its file. Undefined if no file defines it any more. */
  readonly file: string | undefined
  /** Whether it lists its events, or has schemas or upcasters. */
  readonly declaresEvents: boolean
}

/** A version that imports the file needs no notice, because the watcher of the queries sees the change. */
export function needsReloaded(
  { identity }: QuerySupervisor,
  { type, file, declaresEvents }: ReloadedAggregate,
): boolean {
  if (identity.parts.some(part => part.file === file)) return false
  return (
    identity.upcasters.has(type) || (declaresEvents && readsType(identity.declaration?.filter ?? {}, type))
  )
}

/** Whether `other` is loaded and has the same code and upcasters. */
export const isSame = (one: QuerySupervisor, other: QuerySupervisor): boolean =>
  other.isLoaded() &&
  isDeepStrictEqual(one.identity.hashes, other.identity.hashes) &&
  one.identity.declaration?.order === other.identity.declaration?.order &&
  differingTypes(one.identity.upcasters, other.identity.upcasters).length === 0

/** Whether the code of `next` can continue with the read model of `old`. */
export const canContinue = (next: QuerySupervisor, old: QuerySupervisor): boolean =>
  old.identity.declaration !== null &&
  next.formerly === old.formerly &&
  whyRebuilt(old.identity.fingerprint(), next.identity.fingerprint()) === null

/** Returns the status of a version that is being built. */
export function buildStatus(supervisor: QuerySupervisor): QueryBuild {
  const { version, state, reason, fault, lag, ratePerSecond, lastError, positions, violatesConstraint } =
    supervisor.status()
  const { identity, completion } = supervisor
  const contentHash =
    identity.parts.length === 0 && identity.file !== null ? null : identity.hashes.contentHash
  const done = Object.values(positions).reduce((sum, index) => sum + index, 0)
  const standing = completion.hasTooManyParked()
    ? { state, reason: reason ?? completion.describeParked(), hasTooManyParked: true as const }
    : { state, ...(reason === undefined ? {} : { reason }) }
  const progress = { done, total: done + lag }
  return {
    version,
    contentHash,
    ...standing,
    ...(fault && { fault }),
    ratePerSecond,
    progress,
    lastError,
    ...(violatesConstraint && { violatesConstraint }),
  }
}
