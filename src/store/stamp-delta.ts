// Every stored form holds a stamp as its difference from the entry's time, which is usually a small number.

/** A time beyond the year 2255 has no exact number of microseconds, so the difference is then taken from zero. */
function baseOf(timeMs: number): number {
  const micros = Math.trunc(timeMs) * 1000
  return micros > 0 && micros <= Number.MAX_SAFE_INTEGER ? micros : 0
}

/** The result is a safe integer of either sign, for any stamp from 0 to `Number.MAX_SAFE_INTEGER`. */
export const toStampDelta = (stamp: number, timeMs: number): number => stamp - baseOf(timeMs)

export const fromStampDelta = (delta: number, timeMs: number): number => baseOf(timeMs) + delta
