// Runs on the query's thread between two slow answers. An open read keeps SQLite from emptying the write-ahead log, so
// answers without a gap would let the log grow, and block the scrubbing after an erasure, indefinitely.
import { statSync } from 'node:fs'
import type { Clock } from '../../../core/clock.ts'
import type { ReadModel } from '../thread/read-model/read-model.ts'
import type { ScrubSchedule } from '../thread/scrub/scrub-schedule.ts'

/** SQLite's own checkpoints keep the log at 4 MB. */
const logBytesMax = 16 * 1024 ** 2
/** A blocked pass is retried within half of this time. */
const scrubMsMin = 1000
const pollIntervalMs = 50

export interface UpkeepInit extends Pick<Clock, 'now' | 'after'> {
  /** No transaction may be open. */
  readonly model: ReadModel | undefined
  readonly scrubs: Pick<ScrubSchedule, 'isBlocked' | 'isInPass'>
}

/** Resolves when the next answer may begin. A pass that the last one has blocked gets as much time as that took. */
export async function catchUpOnUpkeep(init: UpkeepInit, answerMs: number): Promise<void> {
  const { model, scrubs, now, after } = init
  if (model === undefined) return
  const logBytes = statSync(`${model.own.name}-wal`, { throwIfNoEntry: false })?.size ?? 0
  if (logBytes > logBytesMax) model.scrubber.emptyLog()
  if (!scrubs.isBlocked) return
  const untilMs = now() + Math.max(scrubMsMin, answerMs)
  while (scrubs.isInPass && now() < untilMs)
    await new Promise<void>(resolve => after(pollIntervalMs, resolve))
}
