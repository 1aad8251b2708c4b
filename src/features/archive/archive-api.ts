// Implements `node.archive`. Every member serves it, also one that runs without `--archive`.
import {
  type ArchiveApi,
  type ArchiveRepair,
  type ArchiveSync,
  archiveChangeMsDefault,
  archiveRepairMsDefault,
  archiveSyncMsDefault,
  saveKeysMsDefault,
} from '../../api/history/archive-api.ts'
import type {
  ArchiveRepairOptions,
  ArchiveRepairProgress,
  ArchiveRepairReport,
} from '../../api/history/archive-repair.ts'
import type { ArchiveState } from '../../api/history/archive-status.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { KeyStore } from '../../store/key-store.ts'
import { withLinkedSignal } from '../../time/linked-signal.ts'
import { within } from '../../time/waiting.ts'
import type { KeyCopier } from './keys/key-copier.ts'
import type { KeyFolders } from './keys/key-folders.ts'
import { skipRecoveredErasures } from './keys/recovered-erasures.ts'
import { confirmOff, type MissingLocations } from './known-locations.ts'
import { defineWriterCall, type WriterCallsInit, withinCall } from './writer/writer-calls.ts'

/** A repair that ends between two calls keeps its result this long for the next call. */
const resultKeptMs = 10_000

/** The archive of a node that runs with `--archive`. */
export interface RunningArchive {
  state(): ArchiveState
  sync(signal: AbortSignal): Promise<void>
  repair(options: ArchiveRepairOptions): Promise<ArchiveRepairReport>
  /** Undefined without `--keys-to`. */
  readonly keyCopier: KeyCopier | undefined
}

export function createArchiveApi(
  init: WriterCallsInit & {
    readonly controller: Pick<ControllerLog, 'isLeader' | 'submit'>
    readonly keys: Pick<KeyStore, 'isEmpty'>
  },
  running: RunningArchive | undefined,
  missingLocations: () => MissingLocations,
  keyFolders: Pick<KeyFolders, 'save'>,
): ArchiveApi {
  const { clock } = init

  function own(): RunningArchive {
    if (running !== undefined) return running
    const { self } = init.members
    const name = init.state().nodes.get(self)?.name ?? self
    throw new GlynError(
      'INVALID_ARGUMENT',
      `node ${name} leads the controller and runs without an archive. Start all members with the same --archive`,
    )
  }

  const sync = defineWriterCall(init, 'archive.sync', async (_: null, options): Promise<ArchiveSync> => {
    const archive = own()
    const work = async (signal: AbortSignal): Promise<void> => {
      await archive.sync(signal)
      await archive.keyCopier?.sync()
    }
    await withinCall(clock, options, work, () => describeWait(archive.state()))
    const { location, restorePoint, keys } = archive.state()
    if (keys === null && !init.keys.isEmpty()) throw noKeyCopy()
    return { location, restorePoint, keyLocation: keys?.location ?? null }
  })
  // A backup file is needed most while the archive fails, so this does not wait for the archive.
  const syncKeys = defineWriterCall(init, 'archive.sync-keys', async (_: null, options) => {
    const copier = running?.keyCopier
    if (copier === undefined) throw noKeyCopy()
    await withinCall(clock, options, copier.sync, () => copier.state().problem ?? 'the keys are being copied')
    return { keyLocation: copier.state().location }
  })

  const awaitRepair = shareRepair(clock, onProgress => own().repair({ signal: init.closed, onProgress }))
  const repair = defineWriterCall(init, 'archive.repair', (_: null, { timeoutMs }) => awaitRepair(timeoutMs))
  const confirm = defineWriterCall(init, 'archive.confirm-off', (_: null, options) =>
    confirmOff(init, missingLocations(), options),
  )
  const skip = defineWriterCall(init, 'archive.skip-erasures', async (_: null, options) => ({
    wasWaiting: await skipRecoveredErasures(init, options),
  }))

  return {
    async saveKeys({ folder, timeoutMs, signal } = {}) {
      if (timeoutMs !== undefined) checkPositive('timeoutMs', timeoutMs)
      if (folder !== undefined) {
        await withLinkedSignal([init.closed, signal], ended =>
          keyFolders.save(folder, { timeoutMs: timeoutMs ?? saveKeysMsDefault, signal: ended }),
        )
        return { location: folder }
      }
      const { keyLocation } = await syncKeys(null, { timeoutMs: timeoutMs ?? archiveSyncMsDefault, signal })
      if (keyLocation === null) throw noKeyCopy()
      return { location: keyLocation }
    },
    confirmOff: async ({ timeoutMs = archiveChangeMsDefault, signal } = {}) =>
      await confirm(null, { timeoutMs: checkPositive('timeoutMs', timeoutMs), signal }),
    skipErasures: async ({ timeoutMs = archiveChangeMsDefault, signal } = {}) =>
      await skip(null, { timeoutMs: checkPositive('timeoutMs', timeoutMs), signal }),
    sync: async ({ timeoutMs = archiveSyncMsDefault, signal } = {}) =>
      await sync(null, { timeoutMs: checkPositive('timeoutMs', timeoutMs), signal }),
    repair: async ({ timeoutMs = archiveRepairMsDefault, signal } = {}) =>
      await repair(null, { timeoutMs: checkPositive('timeoutMs', timeoutMs), signal }),
  }
}

const noKeyCopy = (): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    'the keys of personal data are not copied, so a restore could not read it. Start all members with --archive and --keys-to',
  )

function describeWait({ location, problem, copying, keys }: ArchiveState): string {
  if (problem !== null) return `the archive ${location} is not up to date: ${problem}`
  if (keys?.problem != null) return `the key copy ${keys.location} is not up to date: ${keys.problem}`
  const progress = copying === null ? '' : ` (${copying.done} of ${copying.total} entries)`
  return `copying to the archive ${location} is still in progress${progress}. Try again with a longer timeout`
}

/** Lets successive calls wait for one repair, which can take longer than any request. */
function shareRepair(
  clock: Clock,
  start: (onProgress: (progress: ArchiveRepairProgress) => void) => Promise<ArchiveRepairReport>,
): (timeoutMs: number) => Promise<ArchiveRepair> {
  let current: { readonly report: Promise<ArchiveRepairReport>; endedAtMs: number } | undefined
  let progress: ArchiveRepairProgress = { done: 0, total: 0 }
  return async timeoutMs => {
    if (current === undefined || clock.now() - current.endedAtMs > resultKeptMs) {
      progress = { done: 0, total: 0 }
      const report = start(latest => {
        progress = latest
      })
      const started = { report, endedAtMs: Number.POSITIVE_INFINITY }
      const end = (): void => {
        started.endedAtMs = clock.now()
      }
      report.then(end, end)
      current = started
    }
    const run = current
    try {
      const report = await within(clock, timeoutMs, run.report)
      return report === undefined ? { isDone: false, ...progress } : { isDone: true, ...report }
    } finally {
      if (current === run && Number.isFinite(run.endedAtMs)) current = undefined
    }
  }
}
