// Remembers the blocks that are damaged in the archive or hit a corrupt page in the local store, so that their fetches back off.
import type { Clock } from '../../../core/clock.ts'
import type { GlynError } from '../../../core/errors.ts'
import type { OffloadedBlock } from '../../../core/history/history-offloaded.ts'

/** Damage rarely resolves without a repair, and each attempt reads whole objects, which a bucket charges for. */
const pauseMsMax = 300_000

export interface BlockDamage {
  readonly why: string
  /** The current backoff. It doubles with each failure. */
  readonly pauseMs: number
  /** Until this time, a fetch fails without another attempt. */
  readonly untilMs: number
  /** True if the damage is in the archive, and false if it is in the local store. */
  readonly isLost: boolean
}

export interface DamagedBlocks {
  add(number: number, error: GlynError): void
  delete(number: number): void
  /** Returns the damage of the first of these blocks whose backoff has not passed. */
  among(blocks: readonly OffloadedBlock[]): BlockDamage | undefined
}

export function createDamagedBlocks(clock: Clock, firstPauseMs: number): DamagedBlocks {
  const byNumber = new Map<number, BlockDamage>()
  return {
    add(number, { message: why, code }) {
      const before = byNumber.get(number)?.pauseMs
      const pauseMs = before === undefined ? firstPauseMs : Math.min(2 * before, pauseMsMax)
      byNumber.set(number, { why, pauseMs, untilMs: clock.now() + pauseMs, isLost: code === 'FILE_DAMAGED' })
    },
    delete: number => void byNumber.delete(number),
    among: blocks =>
      blocks
        .map(({ number }) => byNumber.get(number))
        .find(damage => damage !== undefined && damage.untilMs > clock.now()),
  }
}
