// Notices that this node cannot commit although its heartbeats succeed. Heartbeats have their own connection and never
// write the log, so they reveal neither a share lock nor a lack of connections. Like silence, the time is counted in
// successful heartbeats, so an outage or a paused process blocks nothing.
import { messageOf } from '../core/errors.ts'
import type { LogGroup } from './log-group.ts'
import type { LogTiming } from './log-timing.ts'

/** The work that a leader needs: its commits, and the reads that fill its cache. */
export type Work = 'commit' | 'read'

export interface CommitWatch {
  /** Counts a successful heartbeat. `hasAbleMember` says whether another running full node can commit. */
  beat(hasAbleMember: boolean): void
  succeeded(work: Work): void
  /** Records a failed statement of this node, or a failed attempt to lead one partition. */
  failed(work: Work | LogGroup, error: unknown): void
  /** Whether a commit has succeeded since the start. It is always true on a query node, which needs none. */
  hasCommitted(): boolean
  /** Whether an empty commit must show that commits still work. */
  isProbeDue(): boolean
  /** A blocked node takes no partition. */
  isBlocked(): boolean
  /** Whether this node has been blocked for a while during which another one was not. The others then take over. */
  mustYield(): boolean
  /** Says why this node, or a partition that it should lead, is blocked. Otherwise it returns null. */
  problem(): string | null
}

/** The heartbeats for which some work has not succeeded, and its last error. */
interface Wait {
  beats: number
  message: string
}

export function createCommitWatch(init: {
  readonly location: string
  readonly timing: LogTiming
  /** False on a query node. */
  readonly commits: boolean
}): CommitWatch {
  const { deadBeats } = init.timing
  const probeBeats = deadBeats / 2
  const blockedBeats = 2 * deadBeats
  /** Longer than the nodes differ in noticing the start or the end of a common cause, which therefore moves no leader. */
  const yieldBeats = 3 * probeBeats
  const unanswered = `store ${init.location}: it confirms heartbeats, but no commit`
  const waits = new Map<Work | LogGroup, Wait>()
  let aloneBeats = 0
  let hasCommitted = !init.commits

  const beatsOf = (work: Work): number => waits.get(work)?.beats ?? 0
  const isBlocked = (): boolean => Math.max(beatsOf('commit'), beatsOf('read')) >= blockedBeats

  return {
    beat(hasAbleMember) {
      if (init.commits && !waits.has('commit')) waits.set('commit', { beats: 0, message: unanswered })
      for (const [work, wait] of waits) {
        if (typeof work !== 'string' && work.leader !== null) waits.delete(work)
        else wait.beats += 1
      }
      aloneBeats = isBlocked() && hasAbleMember ? aloneBeats + 1 : 0
    },
    succeeded(work) {
      waits.delete(work)
      if (work === 'commit') hasCommitted = true
    },
    hasCommitted: () => hasCommitted,
    failed: (work, error) =>
      void waits.set(work, { beats: waits.get(work)?.beats ?? 0, message: messageOf(error) }),
    isProbeDue: () => beatsOf('commit') >= probeBeats,
    isBlocked,
    mustYield: () => isBlocked() && aloneBeats >= yieldBeats,
    problem: () => waits.values().find(({ beats }) => beats >= blockedBeats)?.message ?? null,
  }
}
