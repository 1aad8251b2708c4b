// Keeps a bound on the stamp clock in the local store, from which the clock continues after a restart. Without it, a
// voter could close a stamp, restart, and elect a leader whose clock is below that stamp.
import type { LocalStore, StoreBatch } from '../store/store.ts'
import type { StampClock } from '../time/stamp-clock.ts'
import type { StampBound } from './partition-engine.ts'

const setting = 'stamp-bound'
/** How far the bound is ahead of the clock. A node that returns sooner after a crash makes all clocks jump. */
const reserveUs = 2_000_000

export interface StoredStampBound extends StampBound {
  /** Like `LocalStore.write`, but adds a new bound if one is due. A node that appends entries needs no write of its own. */
  write(batch: StoreBatch): Promise<void>
  /** Covers nothing any more, and stores the exact reading, so that the clock does not jump at the next start. */
  release(): void
}

export function createStoredStampBound(init: {
  readonly store: Pick<LocalStore, 'write' | 'settings'>
  readonly stamps: StampClock
  /** A single node needs no bound, because it continues above the stamps in its log. */
  readonly isAlone: () => boolean
  /** Passes a batch with only these settings to `write`, and handles its failure. */
  readonly writeSettings: (settings: StoreBatch['settings']) => void
}): StoredStampBound {
  const { store, stamps } = init
  const listeners: (() => void)[] = []
  /** Invariant: `durable` <= `requested`. */
  let durable = Number(store.settings().get(setting) ?? 0)
  let requested = durable
  let isReleased = false
  stamps.observe(durable)

  const isDue = (): boolean =>
    !isReleased && stamps.reading() > Math.max(0, requested - reserveUs / 2) && !init.isAlone()

  async function writeWithBound(batch: StoreBatch): Promise<void> {
    const bound = stamps.reading() + reserveUs
    requested = bound
    try {
      await store.write({ ...batch, settings: { ...batch.settings, [setting]: String(bound) } })
    } catch (error) {
      requested = durable
      throw error
    }
    durable = bound
    requested = Math.max(requested, bound)
    for (const listener of listeners) listener()
  }

  return {
    write: batch => (isDue() ? writeWithBound(batch) : store.write(batch)),
    covers(stamp) {
      if (requested === durable && isDue()) init.writeSettings({})
      return !isReleased && (stamp <= durable || init.isAlone())
    },
    onRaised: listener => void listeners.push(listener),
    release() {
      isReleased = true
      if (requested > stamps.reading()) init.writeSettings({ [setting]: String(stamps.reading()) })
    },
  }
}
