// One OS process on virtual time. It has its own clock, and can be paused and killed.
import type { Cancel, Clock } from '../../../core/clock.ts'
import type { VirtualTime } from './virtual-time.ts'

export interface SimulatedProcess {
  readonly clock: Clock
  readonly state: 'running' | 'paused' | 'dead'
  /**
   * Delivers an external input: at once if the process is running, on resume if it is paused, and never if it is dead.
   */
  deliver(action: () => void): void
  /** Works like SIGSTOP. Inputs are queued until `resume`. */
  pause(): void
  resume(): void
  /** Works like SIGKILL. */
  kill(): void
  onKill(listener: () => void): void
}

export interface SimulatedProcessInit {
  readonly time: VirtualTime
  /** The speed of the clock. At 1.01, it gains ten milliseconds per second. */
  readonly rate: number
  /** The wall time at the start of the simulation, including the current clock offset. */
  readonly wallTimeMs: () => number
  /** Called with an uncaught error, which would terminate a real process. */
  readonly onUncaught: (error: unknown) => void
}

export function createSimulatedProcess(init: SimulatedProcessInit): SimulatedProcess {
  const { time, rate } = init
  const bornMs = time.now()
  const held: (() => void)[] = []
  const killListeners: (() => void)[] = []
  let state: SimulatedProcess['state'] = 'running'

  const perform = (action: () => void): void => {
    try {
      action()
    } catch (error) {
      init.onUncaught(error)
    }
  }
  const take = (action: () => void): void => {
    if (state === 'running') perform(action)
    else if (state === 'paused') held.push(action)
  }
  const schedule = (delayMs: number, action: () => void): Cancel => {
    let isCancelled = false
    const run = (): void => {
      if (!isCancelled) action()
    }
    const cancel = time.after(delayMs / rate, () => take(run))
    return () => {
      isCancelled = true
      cancel()
    }
  }

  return {
    get state() {
      return state
    },
    clock: {
      now: () => (time.now() - bornMs) * rate,
      wallTime: () => Math.floor(init.wallTimeMs() + time.turnedMs() + time.now() * rate),
      // As in Node.js, a timer waits at least one millisecond.
      after: (delayMs, action) => schedule(Math.max(1, delayMs), action),
      soon: action => schedule(0, action),
    },
    deliver: take,
    pause() {
      if (state === 'running') state = 'paused'
    },
    resume() {
      if (state !== 'paused') return
      state = 'running'
      for (const action of held.splice(0)) time.after(0, () => take(action))
    },
    kill() {
      if (state === 'dead') return
      state = 'dead'
      held.length = 0
      for (const listener of killListeners) listener()
    },
    onKill(listener) {
      killListeners.push(listener)
    },
  }
}
