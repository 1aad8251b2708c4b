// The columns that show what a handler or process manager costs.
import type { ReaderCost } from '../../time/work-meter.ts'

export const costHead = ['events/s', 'busy'] as const

/** A rate below ten keeps a decimal, so that a rare event is not shown as 0. */
export function costCells({ eventsPerSecond: rate, busyShare }: Partial<ReaderCost>): readonly string[] {
  if (rate === undefined || busyShare === undefined) return ['unknown', 'unknown']
  return [rate.toFixed(rate > 0 && rate < 10 ? 1 : 0), `${(busyShare * 100).toFixed(1)}%`]
}
