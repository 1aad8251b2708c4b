// Frees the disk of a half-built read model that does not fit, and decides when the build starts over.
import type { Clock } from '../../../core/clock.ts'
import { diskUnder } from '../../../platform/disk-space.ts'
import { pause } from '../../../time/waiting.ts'
import { removeFiles } from '../thread/read-model/read-model.ts'

const pollIntervalMs = 1000
/** With the same space, the build would only fill the disk again. */
const growthMin = 1.1
/** The space may have been freed just before it was measured, so the build is retried after this time anyway. */
const waitMsMax = 3600_000

/** Resolves when there is more space than the build had, or when `signal` aborts. The build's thread must have exited. */
export async function discardBuild(path: string, clock: Clock, signal: AbortSignal): Promise<void> {
  removeFiles(path)
  const freeBytes = (): number => diskUnder(path)?.freeBytes ?? 0
  const neededBytes = growthMin * freeBytes()
  const untilMs = clock.now() + waitMsMax
  while (!signal.aborted && freeBytes() <= neededBytes && clock.now() < untilMs)
    await pause(clock, pollIntervalMs, signal)
}
