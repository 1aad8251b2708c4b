// Chooses where the next increment ends: at a restore point, if one can be made. A partition without a leader does not block the others.
import { GlynError, isGlynError } from '../../../core/errors.ts'
import type { Positions } from '../../../core/history/position.ts'
import { formatIds } from '../../../core/text/format.ts'
import type { LogCopy } from '../../../readers/log-copy.ts'
import type { RestorePoints } from '../../backup/index.ts'

export interface NextPoint {
  /** Partitions without a leader are left out. */
  readonly positions: Positions
  readonly closedMs: number
  /** Says which partitions are left out. Null for a restore point of all partitions. */
  readonly lacks: string | null
}

/** Throws UNAVAILABLE if no restore point can be made, not even of the partitions that have a leader. */
export async function nextPoint(
  partitions: readonly number[],
  {
    copy,
    restorePoints,
    closed,
  }: { readonly copy: LogCopy; readonly restorePoints: RestorePoints; readonly closed: AbortSignal },
): Promise<NextPoint> {
  const fullPoint = await restorePoints.make(partitions, closed)
  if (fullPoint.type === 'made') return { ...fullPoint, lacks: null }
  const isLed = await Promise.all(
    partitions.map(async partition => {
      try {
        await copy.head(partition, closed)
        return true
      } catch (error) {
        closed.throwIfAborted()
        if (isGlynError(error)) return false
        throw error
      }
    }),
  )
  const led = partitions.filter((_, index) => isLed[index])
  const others = partitions.filter((_, index) => !isLed[index])
  const rest = led.length === 0 || others.length === 0 ? fullPoint : await restorePoints.make(led, closed)
  if (rest.type === 'none')
    throw new GlynError('UNAVAILABLE', `no restore point could be made: ${fullPoint.why}`)
  return { ...rest, lacks: `partition ${formatIds(others)} had no leader, and keeps its previous position` }
}
