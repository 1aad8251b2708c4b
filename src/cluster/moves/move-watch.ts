// Detects stalled replica moves, and records the next step, what it waits for, and since when. A replica may take hours
// to catch up, so a move counts as stalled only if it has made no progress for a while.
import type { Clock } from '../../core/clock.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import type { Wait } from './next-change.ts'

const stalledMsMin = 60_000

/** The step on which the move of a partition is blocked. */
export interface WaitingStep {
  readonly step: Wait['step']
  /** The replica that the step concerns. */
  readonly id: Wait['id']
  /**
   * The reasons of {@link Wait}, and these:
   * - `room`: other replicas must finish copying first.
   * - `keys`: the replica must first hold the keys of erasable data.
   * - `commit`: the previous step is not committed.
   * - `takeover`: the replica did not accept the leadership that it was offered, or has only just started.
   */
  readonly waitsFor: Wait['waitsFor'] | 'room' | 'keys' | 'commit' | 'takeover'
  /** The number of entries that the replica's node lacks. The move is progressing while this decreases. */
  readonly entriesLeft: number
}

export interface StalledMove extends Pick<WaitingStep, 'step' | 'waitsFor'> {
  readonly partition: number
  /** The node of the replica that the step concerns. */
  readonly peerId: string
  readonly standsMs: number
}

export interface MoveWatch {
  waits(partition: number, step: WaitingStep): void
  /** Call this when the partition has made a step, has reached its placement, or is no longer led here. */
  forget(partition: number): void
  /** Returns the moves that have been stalled for at least a minute, longest first. */
  stalled(): readonly StalledMove[]
}

export function createMoveWatch({ clock }: { readonly clock: Pick<Clock, 'now'> }): MoveWatch {
  const waiting = new Map<number, WaitingStep & { readonly since: number }>()
  return {
    waits(partition, next) {
      const last = waiting.get(partition)
      const isSame = last?.step === next.step && last.id === next.id
      if (isSame && next.entriesLeft >= last.entriesLeft)
        waiting.set(partition, { ...last, waitsFor: next.waitsFor })
      else waiting.set(partition, { ...next, since: clock.now() })
    },
    forget: partition => void waiting.delete(partition),
    stalled: () =>
      [...waiting]
        .map(([partition, { step, id, waitsFor, since }]) => {
          return { partition, step, peerId: peerIdOf(id), waitsFor, standsMs: clock.now() - since }
        })
        .filter(({ standsMs }) => standsMs >= stalledMsMin)
        .sort((a, b) => b.standsMs - a.standsMs),
  }
}
