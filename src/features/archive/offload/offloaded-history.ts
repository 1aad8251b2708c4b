// Connects a node to the old events in its archive: it fetches them for readers, offloads them, and verifies and repairs the archive.

import type { ArchiveRepairOptions, ArchiveRepairReport } from '../../../api/history/archive-repair.ts'
import type { ArchiveState } from '../../../api/history/archive-status.ts'
import type { Clock } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import type { LogCopy } from '../../../readers/log-copy.ts'
import type { LocalStore } from '../../../store/store.ts'
import { backoffMs, pause, repeat } from '../../../time/waiting.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { oneCallAtATime } from '../locations/one-call-at-a-time.ts'
import { queueReads } from '../locations/read-queue.ts'
import { startArchiveCheck } from '../verification/check-archive.ts'
import {
  connectVerificationMembers,
  type VerificationMembersNeeds,
} from '../verification/verification-members.ts'
import type { Archiver } from '../writer/archiver.ts'
import { createBlockFetch } from './fetch-blocks.ts'
import { createOffloader, type Offloader, type OffloadLimit } from './offload-blocks.ts'
import { type OffloadLocation, trackOffloadLocation } from './offload-location.ts'

/** Allows for a slow connection, because an object can have 32 MB. */
const callMsMax = 120_000
/** The interval between offload rounds is the local retention time, clamped to these bounds. */
const offloadIntervalMs = { min: 1000, max: 3_600_000 }
const firstOffloadMs = 60_000
/** The first pause after offloading has met damage, which the writer usually repairs by then. */
const afterDamageMs = 10_000
const recheckLocationMs = 60_000

/** This node's read access to the archive. */
export interface OffloadedHistory {
  readonly reading: ReturnType<typeof queueReads>
  /** Why offloaded events cannot be read. Null if they can, or if no read was attempted. */
  readonly problem: () => string | null
  readonly offloaded: OffloadLocation
  /** Sets the listener for damage that a fetch meets. */
  readonly onDamage: (listener: (damaged: IncrementRef) => void) => void
}

/** Must be called before anything reads the store. */
export function connectOffloadedHistory(init: {
  readonly archive: ObjectStore
  readonly clock: Clock
  readonly log: Log
  readonly store: LocalStore
  readonly cluster: () => string
  readonly closed: AbortSignal
}): OffloadedHistory {
  const { archive, clock, store } = init
  const reading = queueReads(archive, { clock, msMax: callMsMax })
  const { archivable } = store
  const offloaded = trackOffloadLocation({ ...init, archive: reading })
  let damageListener: (damaged: IncrementRef) => void = () => {}
  const onDamage: OffloadedHistory['onDamage'] = listener => {
    damageListener = listener
  }
  if (archivable === undefined) return { reading, problem: () => null, offloaded, onDamage }
  const { fetch, problem } = createBlockFetch({
    ...init,
    archive: reading,
    blocks: archivable,
    offloadedTo: offloaded.location,
    onDamage: damaged => damageListener(damaged),
  })
  archivable.fetchWith(fetch)
  return { reading, problem, offloaded, onDamage }
}

export interface RunningHistory {
  /** Returns the archive's part of the node's status. */
  state(): ArchiveState
  /** Verifies the whole archive without pauses, and repairs what it can. Rejects with UNAVAILABLE unless this node is the writer. */
  repair(options?: ArchiveRepairOptions): Promise<ArchiveRepairReport>
}

export interface OffloadedHistoryNeeds extends VerificationMembersNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly logCopy: LogCopy
  readonly dataPartitions: () => readonly number[]
  readonly isLocal: (partition: number) => boolean
  readonly isServing: () => boolean
  readonly boundOf: (partition: number) => Promise<OffloadLimit>
  readonly closed: AbortSignal
  /** Undefined if this node keeps all events. */
  readonly keepLocalMs: number | undefined
}

/** Verifies and repairs the archive, and offloads old events if `keepLocalMs` is set, until the node closes. */
export function startOffloadedHistory(
  { reading, problem, offloaded, onDamage }: OffloadedHistory,
  init: OffloadedHistoryNeeds & {
    readonly archive: ObjectStore
    readonly cluster: () => string
    readonly archiver: Pick<Archiver, 'state' | 'forkSeries' | 'onDamage' | 'recheck'>
    /** Replaces the pauses of the verification in tests. */
    readonly paceMs: number | undefined
  },
): RunningHistory {
  const { clock, store, closed, keepLocalMs } = init
  const { archivable } = store
  const check = startArchiveCheck({
    ...init,
    store: oneCallAtATime(init.archive, { clock, msMax: callMsMax }),
    reading,
    copy: init.logCopy,
    blockEnds: archivable?.ends ?? (() => []),
    isWriter: () => init.controller.isLeader() && init.isServing(),
    partitions: init.dataPartitions,
    forkSeries: init.archiver.forkSeries,
    onRepaired: init.archiver.recheck,
    members: connectVerificationMembers(init, damaged => check.suspect(damaged)),
  })
  onDamage(check.suspect)
  init.archiver.onDamage(check.suspect)
  const stopRechecking = repeat(clock, recheckLocationMs, offloaded.recheck)
  closed.addEventListener('abort', stopRechecking, { once: true })

  const offloader =
    keepLocalMs === undefined || archivable === undefined
      ? undefined
      : createOffloader({
          ...init,
          archive: reading,
          keepMs: keepLocalMs,
          blocks: archivable,
          readPartition: store.readPartition,
          partitions: () => init.dataPartitions().filter(init.isLocal),
          onDamage: check.suspect,
        })
  if (offloader !== undefined && keepLocalMs !== undefined)
    void keepOffloading(
      offloader,
      Math.min(offloadIntervalMs.max, Math.max(offloadIntervalMs.min, keepLocalMs)),
    )

  async function keepOffloading({ work, state }: Offloader, everyMs: number): Promise<void> {
    const backoff = { backoffMsMin: afterDamageMs, backoffMsMax: everyMs }
    let failures = 0
    await pause(clock, Math.min(everyMs, firstOffloadMs), closed)
    while (!closed.aborted) {
      // All offloaded events of a node must be in one archive.
      if (offloaded.problem() === null) await work()
      failures = state().damage === null ? 0 : failures + 1
      await pause(clock, failures === 0 ? everyMs : backoffMs(failures, backoff), closed)
    }
  }

  function state(): ArchiveState {
    const last = init.dataPartitions().map(partition => archivable?.lastArchived(partition)?.lastIndex ?? 0)
    const entries = last.reduce((sum, index) => sum + index, 0)
    const { heldUpBy = null, damage = null } = offloader?.state() ?? {}
    const left = {
      entries,
      heldUpBy,
      problem: offloaded.problem() ?? problem(),
      location: offloaded.location(),
    }
    const confirmed = check.damage()
    const completedMs = check.progress()?.completedMs ?? null
    return {
      ...init.archiver.state(),
      // A restore cannot get past a damaged object.
      ...(confirmed === null ? {} : { completeUntil: null }),
      damage: confirmed ?? damage,
      verifiedAt: completedMs === null ? null : new Date(completedMs).toISOString(),
      ...(offloader === undefined && entries === 0 ? {} : { left }),
    }
  }
  return { state, repair: check.repair }
}
