// Creates the node's count of unsent bytes, which the HTTP server and the mesh share, and logs the streams that it closes.
import type { Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import {
  createUnsentBytes,
  type UnsentBytes,
  type UnsentLimits,
  unsentLimits,
} from '../core/meters/unsent-bytes.ts'
import { throttledLog } from '../time/throttled-log.ts'

export function startUnsentBytes(clock: Clock, log: Log, limits: Partial<UnsentLimits> = {}): UnsentBytes {
  return createUnsentBytes({
    clock,
    limits: { ...unsentLimits, ...limits },
    onClosed: stream =>
      throttledLog(log, clock, `closed a stalled ${stream.kind}`).warn(
        { ...stream },
        'clients: closed the longest-stalled stream, because the node holds too many unsent bytes. Look for clients that have stopped reading',
      ),
  })
}
