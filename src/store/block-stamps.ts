// The last line of a block that has stamps. It lists them as steps from one to the next, which compresses to about two
// bytes each, however far the stamp clock is from the wall clock.
import { fromStampDelta, toStampDelta } from './stamp-delta.ts'

interface StampsLine {
  /** The stamps of commands follow their times, so their differences change little. Those of an import do not. */
  readonly of: 'deltas' | 'stamps'
  /** One item for each entry of the block, which is null if it has no stamp. */
  readonly steps: readonly (number | null)[]
}

export type TimedStamp = { readonly stamp?: number | undefined; readonly timeMs: number } | undefined

/** Returns the line, or none if no entry has a stamp. Earlier releases can read such a block. */
export function stampsLines(entries: readonly TimedStamp[]): readonly string[] {
  if (entries.every(entry => entry?.stamp === undefined)) return []
  const lineOf = (of: StampsLine['of']): StampsLine => {
    let last = 0
    const steps = entries.map(entry => {
      if (entry?.stamp === undefined) return null
      const before = last
      last = of === 'stamps' ? entry.stamp : toStampDelta(entry.stamp, entry.timeMs)
      return last - before
    })
    return { of, steps }
  }
  return [lineOf('stamps'), lineOf('deltas')]
    .filter(({ steps }) => steps.every(step => Number.isSafeInteger(step ?? 0)))
    .map(line => JSON.stringify(line))
    .sort((one, other) => one.length - other.length)
    .slice(0, 1)
}

/** Returns the stamp of the entry at a zero-based position in its block. */
export type StampAt = (position: number, timeMs: number) => number | undefined

/** `lines` is the JSON text of all lines. Returns undefined if the block has no stamps. */
export function readStamps(lines: string): StampAt | undefined {
  const at = lines.lastIndexOf('\n') + 1
  if (!lines.startsWith('{"of":', at)) return undefined
  const { of, steps } = JSON.parse(lines.slice(at, -1)) as StampsLine
  let sum = 0
  const values = steps.map(step => {
    sum += step ?? 0
    return step === null ? undefined : sum
  })
  return (position, timeMs) => {
    const value = values[position]
    return value === undefined || of === 'stamps' ? value : fromStampDelta(value, timeMs)
  }
}
