// Starts everything that a node does with its archive and its key copy.

import type { ArchiveApi } from '../../api/history/archive-api.ts'
import type { ArchiveState } from '../../api/history/archive-status.ts'
import { GlynError } from '../../core/errors.ts'
import type { KeyStore } from '../../store/key-store.ts'
import { createArchiveApi, type RunningArchive } from './archive-api.ts'
import type { ArchiveHealthSources } from './health/health-sources.ts'
import { type AddKeyCopy, createForgetInCopy } from './keys/forget-in-copy.ts'
import { type KeyCopierInit, startKeyCopier } from './keys/key-copier.ts'
import { type KeyFoldersNeeds, startKeyFolders } from './keys/key-folders.ts'
import { withKeyCopy } from './keys/node-key-copy.ts'
import { type OldKeysNeeds, watchOldKeys } from './keys/old-keys.ts'
import { applyRecoveredErasures, type RecoveredErasuresNeeds } from './keys/recovered-erasures.ts'
import { type KnownLocationsNeeds, recordLocations, watchMissingLocations } from './known-locations.ts'
import type { ObjectStore } from './locations/object-store.ts'
import {
  type OffloadedHistory,
  type OffloadedHistoryNeeds,
  startOffloadedHistory,
} from './offload/offloaded-history.ts'
import { archiveEveryMs } from './writer/archiver.ts'
import { createFinalCopy, type FinalCopy, type FinalCopyNeeds } from './writer/final-copy.ts'
import { type ArchiverNeeds, startArchiver } from './writer/start-archiver.ts'

/** Everything that the archive needs from its node. */
export type ArchiveNeeds = ArchiverNeeds &
  OffloadedHistoryNeeds &
  FinalCopyNeeds &
  KnownLocationsNeeds &
  KeyFoldersNeeds &
  OldKeysNeeds &
  RecoveredErasuresNeeds & {
    /** Undefined without `--archive`, as is `offloadedHistory`. */
    readonly archive: ObjectStore | undefined
    readonly offloadedHistory: OffloadedHistory | undefined
    /** Undefined without `--keys-to`. */
    readonly keysTo: ObjectStore | undefined
    readonly keys: KeyStore
    readonly erasure: Pick<KeyCopierInit, 'gatherKeys' | 'onNewKeys'>
    /** Shorter intervals for tests. */
    readonly pace: { readonly archiveEveryMs?: number; readonly checkEveryMs?: number }
  }

export interface ArchiveServices {
  /** Null without `--archive`. */
  state(): ArchiveState | null
  health(): Pick<ArchiveHealthSources, 'missingLocations' | 'unappliedErasures' | 'oldKeys'>
  readonly api: ArchiveApi
  readonly addKeyCopy: AddKeyCopy
  /** Undefined without `--archive`. */
  readonly finalCopy: FinalCopy | undefined
}

/** Runs until `closed` is aborted. */
export function startArchiveServices(init: ArchiveNeeds): ArchiveServices {
  const running = startRunningArchive(init)
  const missingLocations = watchMissingLocations(init)
  const keyFolders = startKeyFolders(init)
  const oldKeys = watchOldKeys(init)
  recordLocations(init)
  applyRecoveredErasures(init)
  return {
    state: () => running?.state() ?? null,
    health() {
      const gate = init.erasure.recoveryGate
      const pending = gate.unapplied()
      return {
        missingLocations: missingLocations(),
        oldKeys: oldKeys(),
        unappliedErasures: pending && { isSkipped: pending.isSkipped, problem: gate.problem() },
      }
    },
    api: createArchiveApi(init, running, missingLocations, keyFolders),
    addKeyCopy: createForgetInCopy(init, running?.keyCopier, keyFolders.addKeyFolders),
    finalCopy: running?.finalCopy,
  }
}

function startRunningArchive(
  init: ArchiveNeeds,
): (RunningArchive & { readonly finalCopy: FinalCopy }) | undefined {
  const { archive, offloadedHistory, keysTo, controller, erasure, pace } = init
  if (archive === undefined || offloadedHistory === undefined) return undefined
  const { clusterId } = init.settings
  const intervalMs = pace.archiveEveryMs ?? archiveEveryMs
  const archiver = startArchiver(init, archive, intervalMs)
  const history = startOffloadedHistory(offloadedHistory, {
    ...init,
    archive,
    archiver,
    cluster: () => clusterId,
    paceMs: pace.checkEveryMs,
  })
  const keyCopier =
    keysTo &&
    startKeyCopier({
      ...init,
      store: keysTo,
      cluster: clusterId,
      signal: init.closed,
      intervalMs,
      isWriter: () => controller.isLeader(),
      archive: archiver.state,
      gatherKeys: erasure.gatherKeys,
      onNewKeys: erasure.onNewKeys,
      awaitsErasures: erasure.recoveryGate.isClosed,
    })
  return {
    state: () => withKeyCopy(history.state(), keyCopier),
    async sync(signal) {
      await archiver.sync(signal)
      // The verification finds damage that the writer's own checks do not see.
      const { location, damage, completeUntil } = history.state()
      if (completeUntil === null && damage != null)
        throw new GlynError('UNAVAILABLE', `the archive ${location} is not complete: ${damage}`)
    },
    async repair(options) {
      const report = await history.repair(options)
      // Only the writer can tell that the newest object is missing, and it then starts a new series. If this round fails, `status` says why.
      archiver.recheck()
      await archiver.flush(init.closed).catch(() => undefined)
      return report
    },
    keyCopier,
    finalCopy: createFinalCopy(init, { archiver, keyCopier }),
  }
}
