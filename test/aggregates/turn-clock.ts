// A real clock that stands still during each turn of the event loop. A host then paces no burst, however slow the machine is.
import { systemClock } from '../../src/platform/system-clock.ts'

let turnBeganMs: number | undefined

export const turnClock = {
  ...systemClock,
  utilization: () => 0,
  now(): number {
    if (turnBeganMs === undefined)
      systemClock.soon(() => {
        turnBeganMs = undefined
      })
    turnBeganMs ??= systemClock.now()
    return turnBeganMs
  },
}
