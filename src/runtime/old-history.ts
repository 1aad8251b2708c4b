// Old events of this node in the archive: they come back for whoever reads them, and are left there when everybody is done with them.

import type { ArchiveState } from '../api/archive-status.ts'
import { takeTurns } from '../backup/archive/archive-turns.ts'
import type { Archiver } from '../backup/archive/archiver.ts'
import { createArchiveCheck } from '../backup/archive/check-archive.ts'
import { createBlockFetch } from '../backup/archive/fetch-blocks.ts'
import { createLeaving, type LeavingBound } from '../backup/archive/leave-blocks.ts'
import type { ObjectStore } from '../backup/archive/object-store.ts'
import type { Clock } from '../core/clock.ts'
import type { ReleaseLevels } from '../core/level.ts'
import type { Log } from '../core/log.ts'
import { readCheckedPlace, rememberCheckedPlace } from '../platform/node-settings.ts'
import type { LocalStore } from '../store/store.ts'
import { repeat } from '../time/waiting.ts'
import type { NodeParts } from './parts/node-parts.ts'

/** For a slow line: an object has up to 32 MB. */
const callMsMax = 120_000
/** Between two rounds in which events leave: as long as they are to be kept, within these bounds. */
const leaveEveryMs = { min: 1000, max: 3_600_000 }
const firstLeaveMs = 60_000

/** So that in a test minutes do what takes months. */
export interface HistoryPace {
  readonly blocks?: { readonly charactersMin?: number; readonly fetchedBytesMax?: number }
  /** With less time to go back, after which blocks are allowed. */
  readonly release?: ReleaseLevels
  readonly archiveEveryMs?: number
  /** Between two objects that are read back. */
  readonly checkEveryMs?: number
  /** Of each partition, so many stay whatever their age. */
  readonly newestEntries?: number
}

/** What this node reads in the archive. */
export interface OldHistory {
  readonly reading: ReturnType<typeof takeTurns>
  /** Why old events cannot be read; null when they can, or nobody has tried. */
  readonly problem: () => string | null
}

/** To be called before anything reads the store. */
export function connectOldHistory(init: {
  readonly archive: ObjectStore
  readonly clock: Clock
  readonly log: Log
  readonly store: LocalStore
  readonly cluster: () => string
  readonly closed: AbortSignal
}): OldHistory {
  const { archive, clock, store } = init
  const reading = takeTurns(archive, { clock, msMax: callMsMax })
  const { archivable } = store
  if (archivable === undefined) return { reading, problem: () => null }
  const { fetch, problem } = createBlockFetch({ ...init, archive: reading, blocks: archivable })
  archivable.fetchWith(fetch)
  return { reading, problem }
}

/** Until the node closes: looks whether the archive is whole, and leaves old events there if it is told to. */
export function startOldHistory(
  { reading, problem }: OldHistory,
  init: {
    readonly archive: ObjectStore
    readonly clock: Clock
    readonly log: Log
    readonly store: LocalStore
    readonly parts: NodeParts
    readonly cluster: () => string
    readonly isServing: () => boolean
    readonly archiver: Pick<Archiver, 'state' | 'goOnFrom'>
    readonly boundOf: (partition: number) => Promise<LeavingBound>
    readonly closed: AbortSignal
    readonly keepLocalMs?: number | undefined
    readonly pace: HistoryPace
  },
): () => ArchiveState {
  const { clock, store, parts, closed, keepLocalMs } = init
  const { archivable } = store
  const check = createArchiveCheck({
    ...{ ...init, store: init.archive, reading, copy: parts.logCopy },
    ends: archivable?.ends ?? (() => []),
    isWriter: () => parts.controller.isLeader() && init.isServing(),
    partitions: parts.dataPartitions,
    goOnFrom: init.archiver.goOnFrom,
    paceMs: init.pace.checkEveryMs,
    from: readCheckedPlace(store),
    remember: place => rememberCheckedPlace(store, place),
  })
  void check.run()
  const leaving =
    keepLocalMs === undefined || archivable === undefined
      ? undefined
      : createLeaving({
          ...{ ...init, archive: reading, keepMs: keepLocalMs, blocks: archivable },
          readPartition: store.readPartition,
          partitions: () => parts.dataPartitions().filter(parts.isLocal),
        })
  if (leaving !== undefined && keepLocalMs !== undefined) {
    const everyMs = Math.min(leaveEveryMs.max, Math.max(leaveEveryMs.min, keepLocalMs))
    const ends = [
      clock.after(Math.min(everyMs, firstLeaveMs), () => void leaving.work()),
      repeat(clock, everyMs, leaving.work),
    ]
    closed.addEventListener('abort', () => ends.forEach(end => void end()), { once: true })
  }

  return () => {
    const last = parts.dataPartitions().map(partition => archivable?.lastArchived(partition)?.lastIndex ?? 0)
    const entries = last.reduce((sum, index) => sum + index, 0)
    const { heldUpBy = null, damage = null } = leaving?.state() ?? {}
    return {
      ...init.archiver.state(),
      damage: damage ?? check.damage(),
      ...(leaving === undefined && entries === 0 ? {} : { left: { entries, heldUpBy, problem: problem() } }),
    }
  }
}
