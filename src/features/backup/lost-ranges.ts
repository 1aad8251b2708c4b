// Collects the gaps of a backup as ranges for reports. Adjacent gaps are merged, and the commands around a range give
// its times.
import type { Gap, LostRange } from './backup-contents.ts'

export interface LostRanges {
  addCommand(partition: number, timeMs: number): void
  addGap(gap: Gap): void
  /** A range that no command follows ends at `takenAt`. */
  all(takenAt: string): readonly LostRange[]
}

const iso = (timeMs: number): string => new Date(timeMs).toISOString()

export function createLostRanges(): LostRanges {
  const ranges: { gap: Gap; readonly after: string | null; before: string | null }[] = []
  const lastTimes = new Map<number, number>()
  /** By partition, the ranges that no command has followed yet. */
  const open = new Map<number, typeof ranges>()
  return {
    addCommand(partition, timeMs) {
      lastTimes.set(partition, timeMs)
      for (const range of open.get(partition) ?? []) range.before = iso(timeMs)
      open.delete(partition)
    },
    addGap(gap) {
      const waiting = open.get(gap.partition) ?? []
      const last = waiting.at(-1)
      if (last !== undefined && last.gap.lastIndex + 1 === gap.firstIndex) {
        last.gap = { ...gap, firstIndex: last.gap.firstIndex }
        return
      }
      const afterMs = lastTimes.get(gap.partition)
      const range = { gap, after: afterMs === undefined ? null : iso(afterMs), before: null }
      ranges.push(range)
      open.set(gap.partition, [...waiting, range])
    },
    all: takenAt =>
      ranges
        .map(({ gap, after, before }) => ({
          partition: gap.partition,
          firstIndex: gap.firstIndex,
          lastIndex: gap.isLengthUnknown === true ? null : gap.lastIndex,
          after,
          before: before ?? takenAt,
        }))
        .sort((a, b) => a.partition - b.partition || a.firstIndex - b.firstIndex),
  }
}

export function describeRange({ partition, firstIndex, lastIndex, after, before }: LostRange): string {
  const indexes =
    lastIndex === null ? `any indexes from ${firstIndex} on` : `indexes ${firstIndex} to ${lastIndex}`
  return `partition ${partition}, ${indexes}, written ${after === null ? `before ${before}` : `between ${after} and ${before}`}`
}
