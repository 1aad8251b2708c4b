// The turns for the upkeep of streams: heartbeats, access checks and disconnects. A crowd does these together, too.
import { systemClock } from '../../platform/system-clock.ts'
import { nativeImmediate } from '../../time/native-timers.ts'
import { createTurns } from '../../time/turns.ts'

/** All servers of the process share it, like the event loop, so it must not depend on timers that a test may fake. */
export const streamTurns = createTurns({ ...systemClock, soon: nativeImmediate })
