// Detects process stalls, caused by a stop signal, a paused machine or a blocked event loop. After a stall, buffered
// requests look new, although their callers may have given up and retried on another node.
import type { Cancel, Clock } from '../clock.ts'
import { GlynError } from '../errors.ts'

/** The interval of the check. A gap of more than two intervals is a stall. */
const beatMs = 100
/** Requests in the OS buffers are read within this time after the process resumes. */
const backlogMs = 100

export interface StallDetector {
  /** Throws TIMEOUT if a request that is read now may have waited longer than its timeout. */
  refuseLate(timeoutMs: number): void
  stop(): void
}

/**
 * Starts the detector. It assumes that a request waited for the whole stall, because the arrival time is unknown.
 * `onBeat` receives the event loop's lag ten times a second.
 */
export function startStallDetector(clock: Clock, onBeat?: (lateMs: number) => void): StallDetector {
  let runningAtMs = clock.now()
  let endedAtMs = Number.NEGATIVE_INFINITY
  let lastedMs = 0
  let cancel: Cancel = () => {}

  /** Timers and sockets wake in any order, so both check for the gap. */
  function detectStall(now: number): void {
    const gapMs = now - runningAtMs
    if (gapMs <= 2 * beatMs) return
    // The process stalled again before it had read the backlog.
    const isSame = runningAtMs - endedAtMs <= backlogMs
    lastedMs = isSame ? lastedMs + gapMs : gapMs
    endedAtMs = now
    runningAtMs = now
  }

  function beat(): void {
    const dueMs = clock.now() + beatMs
    const check = (): void => {
      const now = clock.now()
      onBeat?.(Math.max(0, now - dueMs))
      detectStall(now)
      runningAtMs = now
      beat()
    }
    cancel = clock.after(beatMs, check, 'poll')
  }
  beat()

  return {
    refuseLate(timeoutMs) {
      const now = clock.now()
      detectStall(now)
      if (now - endedAtMs > backlogMs || lastedMs < timeoutMs) return
      throw new GlynError(
        'TIMEOUT',
        `this node was stalled for ${Math.round(lastedMs)} ms, and the timeout of the request is ${timeoutMs} ms, so it was not started`,
      )
    },
    stop: () => cancel(),
  }
}
