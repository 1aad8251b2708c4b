// Copies the history into an archive while the node runs, about ten seconds behind, with one increment for each restore point.
//
// Every member has an archiver, and the one on the controller's leader writes. Writers need no agreement: an object is created only if its name
// is free, so a second or stale writer finds the name taken and looks for the end of the archive again. Entries wait in the log and nowhere else.
// Whatever is wrong with the location, no queue grows, and the writer has at most one call in progress.

import type { ArchiveState } from '../../../api/history/archive-status.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { type Fault, faultOf } from '../../../core/failures/faults.ts'
import { untilAborted } from '../../../time/interruptible.ts'
import { createOneAtATime, sharingNext } from '../../../time/waiting.ts'
import type { Ends, IncrementRef } from '../format/increment.ts'
import { oneCallAtATime } from '../locations/one-call-at-a-time.ts'
import { createArchiveFollower } from './archive-follower.ts'
import { type ArchiveWriter, createArchiveWriter } from './archive-writer.ts'
import type { WriterContext } from './writer-context.ts'

/** The interval between two rounds. */
export const archiveEveryMs = 10_000
/** Allows for a slow connection: an object has up to 8 MB, and a merged one up to 32 MB. */
const callMsMax = 120_000
/** The interval at which other members check that they could take over. */
const followEveryMs = 600_000

export interface Archiver {
  state(): ArchiveState
  /** Runs one round, or joins the one in progress. Never rejects: `state` reports failures. */
  work(): Promise<void>
  /**
   * Resolves when everything that was acknowledged in the cluster before the call is in the archive, at a complete restore point. Rejects with
   * UNAVAILABLE and the reason if this node is not the writer, the round failed or the archive failed a check. Rejects with the reason of the
   * signal as soon as that is aborted.
   */
  sync(signal: AbortSignal): Promise<void>
  /** Like `sync`, but damage in older objects is no reason to reject. */
  flush(signal: AbortSignal): Promise<void>
  /** Whether `sync` can work here. A stopping writer may make its final copy after it has handed over the controller. */
  canSync(): boolean
  /** Reads where the partitions end at the newest restore point, on any member. Null if the newest object has no restore point. */
  readEnds(): Promise<Ends | null>
  /**
   * Starts a new series after series `newest`, because the increments after `ref` cannot be repaired. Null starts from
   * the first entry.
   */
  forkSeries(ref: IncrementRef | null, newest: number): void
  /** The listener is called with a missing or damaged increment, at each check until it is repaired. */
  onDamage(listener: (ref: IncrementRef) => void): void
  /** Makes the next round list the archive again, for example after a repair. */
  recheck(): void
}

export interface ArchiverInit extends WriterContext {
  /** This node leads the controller. */
  readonly isLeader: () => boolean
}

/** Each round compares the role with the leadership of the controller. A new writer knows nothing, and starts by listing the archive. */
type Role =
  | { readonly type: 'writer'; readonly writer: ArchiveWriter }
  | { readonly type: 'follower'; lastPoll: { readonly atMs: number; readonly increments: number } | null }

interface ArchiverState {
  role: Role
  /** Why the last round failed. */
  problem: string | null
  fault?: Fault | undefined
  /** The periodic round that is running or waiting. */
  round: Promise<void> | null
}

export function createArchiver(init: ArchiverInit): Archiver {
  const { clock, log, closed, isStopping = () => false } = init
  const limits = { clock, msMax: init.limits?.callMsMax ?? callMsMax }
  const store = oneCallAtATime(init.store, limits)
  const context: WriterContext = { ...init, store }
  // A stopping node reads where the archive ends while a round may still be waiting, so the follower has its own call
  // slot.
  const followerStore = oneCallAtATime(init.store, limits)
  const follower = createArchiveFollower({ ...init, store: followerStore })
  const queue = createOneAtATime()
  const damageListeners: ((ref: IncrementRef) => void)[] = []
  const state: ArchiverState = { role: { type: 'follower', lastPoll: null }, problem: null, round: null }
  const activeWriter = (): ArchiveWriter | undefined =>
    state.role.type === 'writer' ? state.role.writer : undefined
  const canSync = (): boolean =>
    !closed.aborted && (init.isLeader() || (isStopping() && state.role.type === 'writer'))

  function becomeWriter(): ArchiveWriter {
    if (state.role.type !== 'writer') {
      const writer = createArchiveWriter(context, ref => {
        for (const listener of damageListeners) listener(ref)
      })
      state.role = { type: 'writer', writer }
    }
    return state.role.writer
  }

  /** Runs a step that returns its problem or throws it, and logs a problem when it first appears. */
  async function record(step: () => Promise<string | null>): Promise<void> {
    try {
      state.problem = await step()
      state.fault = undefined
    } catch (error) {
      const text = messageOf(error)
      state.fault = faultOf(error)
      if (text !== state.problem && !closed.aborted)
        log.warn({ location: store.location, fault: state.fault }, `archive: ${text}`)
      state.problem = text
    }
  }

  async function write(): Promise<string | null> {
    const writer = becomeWriter()
    const lacks = await writer.append({ isForced: false })
    await writer.merge()
    return lacks
  }

  async function follow(): Promise<null> {
    if (state.role.type !== 'follower') state.role = { type: 'follower', lastPoll: null }
    const { role, problem } = state
    if (problem !== null || role.lastPoll === null || clock.now() - role.lastPoll.atMs >= followEveryMs)
      role.lastPoll = { increments: await follower.poll(), atMs: clock.now() }
    return null
  }

  async function periodicRound(): Promise<void> {
    if (!isStopping()) await record(init.isLeader() ? write : follow)
  }

  /** A round in progress may have fixed its positions before the call, so callers share the next one. */
  const forcedRound = sharingNext(() =>
    queue.run(async (): Promise<string | null> => {
      if (!canSync()) return 'this node is not the archive writer'
      await record(() => becomeWriter().append({ isForced: true }))
      return state.problem
    }),
  )

  function throwIfIncomplete(reason: string | null): void {
    if (reason !== null)
      throw new GlynError('UNAVAILABLE', `the archive ${store.location} is not complete: ${reason}`)
  }

  async function flush(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    throwIfIncomplete(await untilAborted(forcedRound(), signal))
  }

  return {
    state() {
      const { warning = null, failedCheck = null, ...status } = activeWriter()?.status() ?? {}
      return {
        location: store.location,
        isWriter: init.isLeader() && !isStopping(),
        restorePoint: null,
        completeUntil: null,
        copying: null,
        increments: state.role.type === 'follower' ? (state.role.lastPoll?.increments ?? null) : null,
        ...status,
        problem: state.problem ?? store.waitsFor() ?? followerStore.waitsFor() ?? failedCheck ?? warning,
        ...(state.fault && { fault: state.fault }),
        ...(failedCheck === null ? {} : { failedCheck }),
        keys: null,
      }
    },
    work() {
      state.round ??= queue.run(periodicRound).finally(() => {
        state.round = null
      })
      return state.round
    },
    async sync(signal) {
      // Only a listing shows that an object in the middle is missing.
      activeWriter()?.recheck()
      await flush(signal)
      throwIfIncomplete(activeWriter()?.status().failedCheck ?? null)
    },
    flush,
    canSync,
    readEnds: follower.readEnds,
    forkSeries(ref, newest) {
      if (init.isLeader()) becomeWriter().fork(ref, newest)
    },
    onDamage: listener => void damageListeners.push(listener),
    recheck: () => activeWriter()?.recheck(),
  }
}
