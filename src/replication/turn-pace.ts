// Schedules the turns of the Raft engine. On a saturated node, it keeps them a few milliseconds apart, so that each frame and each
// write carries more. With few commands in flight, or with CPU time to spare, a pause would only add latency.
import type { Cancel, Clock } from '../core/clock.ts'

const gapMs = 6
/** So many commands keep a saturated node busy for several gaps. */
const inFlightMin = 33
/** Commands finish in bursts, so their number counts for this long. */
const crowdedMs = 100
const utilizationMin = 0.8

export interface TurnPace {
  /** Runs a turn after pending I/O, or after the gap. Does nothing if one is scheduled. */
  schedule(): void
  /** Like `schedule`, but without waiting for I/O. */
  runEarly(): void
  /** Reports the number of commands that are in flight on this node. */
  proposed(inFlight: number): void
  stop(): void
}

export function createTurnPace(init: {
  readonly clock: Clock
  /** A node without peers sends no frames, and gains more from overlapping its writes. */
  readonly hasPeers: () => boolean
  readonly turn: () => void
}): TurnPace {
  const { clock } = init
  let state: 'idle' | 'scheduled' | 'stopped' = 'idle'
  let cancelGap: Cancel | undefined
  let turnAt = Number.NEGATIVE_INFINITY
  let crowdedUntil = Number.NEGATIVE_INFINITY

  function waitMs(): number {
    if (turnAt >= crowdedUntil || (clock.utilization?.() ?? 0) < utilizationMin || !init.hasPeers()) return 0
    return turnAt + gapMs - clock.now()
  }

  function run(): void {
    if (state === 'stopped') return
    state = 'idle'
    turnAt = clock.now()
    init.turn()
  }

  function schedule(): void {
    if (state !== 'idle') return
    state = 'scheduled'
    const ms = waitMs()
    if (ms > 0) cancelGap = clock.after(ms, () => clock.soon(run))
    else clock.soon(run)
  }

  return {
    schedule,
    runEarly: () => (state === 'idle' && waitMs() <= 0 ? run() : schedule()),
    proposed(inFlight) {
      if (inFlight >= inFlightMin) crowdedUntil = clock.now() + crowdedMs
    },
    stop() {
      state = 'stopped'
      cancelGap?.()
    },
  }
}
