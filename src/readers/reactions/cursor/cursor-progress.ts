// Creates the read window of a cursor, and reports its progress: as a position, and as marks beyond that position.
import type { KnownMarks } from '../backlogs/known-marks.ts'
import { MarkWriter, type MarkWriterInit } from '../backlogs/mark-writer.ts'
import { OwnerShares } from '../backlogs/owner-shares.ts'
import type { Reaction, ReactionEnvironment } from '../reaction.ts'
import { ReadWindow, type RowCounts } from './read-window.ts'

export interface CursorProgressInit {
  readonly reaction: Reaction
  readonly environment: ReactionEnvironment
  /** The index up to which everything is done. */
  readonly position: number
  /** The marks of earlier cursors, if there are any, and what this one needs to write its own. */
  readonly marks?: { readonly known: KnownMarks | undefined; readonly writing: MarkWriterInit }
  readonly signal: AbortSignal
  /** Reports that everything up to the position is done. `performed` counts the rows performed since the last call. */
  readonly onProgress: (position: number, counts: RowCounts) => void
}

export interface CursorProgress {
  readonly window: ReadWindow
  /** With `force`, it reports the counts even if the position has not moved. */
  report(force?: boolean): void
  /** Resolves when the finished work beyond the position is marked, or the leadership has ended. */
  mark(): Promise<void>
  /** Like `mark`, but also for work that is harmless to repeat, and for rows without an owner. */
  markAll(): Promise<void>
  /** Called when the cursor starts no further work. */
  end(): void
}

export function createCursorProgress(init: CursorProgressInit): CursorProgress {
  const { reaction, environment, signal, marks } = init
  const { owners } = reaction
  const shares = owners && new OwnerShares(environment.backlogs, owners.kind)
  const window: ReadWindow = new ReadWindow(init.position, reaction, {
    shares,
    mayHaveTails: () => owners !== undefined,
    marks: marks?.known,
    onFinished: index => (owners === undefined ? undefined : writer?.finished(index)),
  })
  const writer = marks && new MarkWriter(marks.writing, window)

  return {
    window,
    report(force = false) {
      if (signal.aborted) return
      const counts = window.advance(force)
      if (counts !== undefined) init.onProgress(window.position, counts)
      writer?.review()
    },
    mark: async () => await writer?.flush(),
    markAll: async () => await writer?.flushAll(),
    end() {
      shares?.release()
      writer?.stop()
    },
  }
}
