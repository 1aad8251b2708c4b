// Starts everything that a node does with its archive and its key copy.
import type { ArchiveApi } from '../../api/archive-api.ts'
import type { ArchiveState } from '../../api/archive-status.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { GlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { NodeTuning } from '../../node/node-tuning.ts'
import type { KeyStore } from '../../store/key-store.ts'
import type { LocalStore } from '../../store/store.ts'
import { createArchiveApi, type RunningArchive } from './archive-api.ts'
import { type AddKeyCopy, createForgetInCopy } from './keys/forget-in-copy.ts'
import { startKeyCopier } from './keys/key-copier.ts'
import { withKeyCopy } from './keys/node-key-copy.ts'
import type { ObjectStore } from './locations/object-store.ts'
import { startArchive } from './node-archive.ts'
import type { OffloadLimit } from './offload/offload-blocks.ts'
import { type OffloadedHistory, startOffloadedHistory } from './offload/offloaded-history.ts'
import { archiveEveryMs } from './writer/archiver.ts'
import { createFinalCopy, type FinalCopy } from './writer/final-copy.ts'
import type { WriterCallsInit } from './writer/writer-calls.ts'

export interface ArchiveServicesInit extends WriterCallsInit {
  readonly parts: NodeParts
  readonly archive: ObjectStore | undefined
  readonly offloadedHistory: OffloadedHistory | undefined
  readonly keysTo: ObjectStore | undefined
  readonly keys: KeyStore
  readonly store: LocalStore
  readonly settings: ClusterSettings
  readonly log: Log
  readonly isServing: () => boolean
  readonly boundOf: (partition: number) => Promise<OffloadLimit>
  readonly keepLocalMs: number | undefined
  readonly pace: NodeTuning
}

export interface ArchiveServices {
  /** Null without `--archive`. */
  state(): ArchiveState | null
  readonly api: ArchiveApi
  readonly addKeyCopy: AddKeyCopy
  /** Undefined without `--archive`. */
  readonly finalCopy: FinalCopy | undefined
}

/** Runs until `closed` is aborted. */
export function startArchiveServices(init: ArchiveServicesInit): ArchiveServices {
  const running = startRunningArchive(init)
  return {
    state: () => running?.state() ?? null,
    api: createArchiveApi(init, running),
    addKeyCopy: createForgetInCopy(init, running?.keyCopier),
    finalCopy: running?.finalCopy,
  }
}

function startRunningArchive(
  init: ArchiveServicesInit,
): (RunningArchive & { readonly finalCopy: FinalCopy }) | undefined {
  const { archive, offloadedHistory, keysTo, parts, pace } = init
  if (archive === undefined || offloadedHistory === undefined) return undefined
  const { clusterId } = init.settings
  const archiver = startArchive({ ...init, archive, everyMs: pace.archiveEveryMs })
  const history = startOffloadedHistory(offloadedHistory, {
    ...init,
    archive,
    archiver,
    cluster: () => clusterId,
  })
  const keyCopier =
    keysTo &&
    startKeyCopier({
      ...init,
      store: keysTo,
      cluster: clusterId,
      signal: init.closed,
      intervalMs: pace.archiveEveryMs ?? archiveEveryMs,
      isWriter: () => parts.controller.isLeader(),
      archive: archiver.state,
      gatherKeys: parts.erasure.gatherKeys,
      onNewKeys: parts.erasure.onNewKeys,
    })
  return {
    state: () => withKeyCopy(history(), keyCopier),
    async sync(signal) {
      await archiver.sync(signal)
      // The verification finds damage that the writer's own checks do not see.
      const { location, damage, completeUntil } = history()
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
