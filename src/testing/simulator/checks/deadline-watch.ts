// Checks that no timer overtakes an event of its instance that was committed before the timer was due.
import type { StoredTimer } from '../../../readers/process/instance-timers.ts'
import type { Instant } from '../../../readers/process/timer-queue.ts'

/** The earliest moment at which a leader may consider a timer due, by its wall clock or by the timer's delay. */
export interface Deadline extends Instant {
  readonly name: string
  /** The occurrence of a schedule. */
  readonly turnMs: number | undefined
}

export interface DeadlineWatch {
  stored(eventId: string): void
  /** Call this when the step that sets the timer is committed. `earlier` belongs to the timer that it replaces. */
  deadlineOf(timer: StoredTimer, setMs: number, earlier: Deadline | undefined): Deadline
  fired(instance: string, deadline: Deadline): void
  /** Describes the violation if a timer of the instance has fired that had to wait for this event. */
  findOvertaking(instance: string, eventId: string): string | undefined
}

export function createDeadlineWatch(init: {
  readonly now: () => number
  /** The wall clocks of all nodes. Without any, an event is not checked. */
  readonly wallTimes: () => readonly number[]
  readonly onFired: DeadlineWatch['fired']
  readonly clockDriftMax: number
}): DeadlineWatch {
  const storedAt = new Map<string, Instant>()
  const firings = new Map<string, Deadline[]>()
  return {
    stored(eventId) {
      const wallTimes = init.wallTimes()
      if (wallTimes.length > 0) storedAt.set(eventId, { ms: init.now(), wallMs: Math.max(...wallTimes) })
    },
    deadlineOf({ name, delayMs, every }, setMs, earlier) {
      const ms = init.now() + delayMs - 2 * Math.abs(delayMs) * init.clockDriftMax
      const own = { name, turnMs: every?.turnMs, ms, wallMs: setMs + delayMs }
      if (every === undefined || earlier?.turnMs !== every.turnMs) return own
      // The firing of a kept occurrence may already be in flight.
      return { ...own, ms: Math.min(ms, earlier.ms), wallMs: Math.min(own.wallMs, earlier.wallMs) }
    },
    fired(instance, deadline) {
      init.onFired(instance, deadline)
      firings.set(instance, [...(firings.get(instance) ?? []), deadline])
    },
    findOvertaking(instance, eventId) {
      const at = storedAt.get(eventId)
      const timer = at && firings.get(instance)?.find(({ ms, wallMs }) => at.ms < ms && at.wallMs < wallMs)
      return (
        timer && `timer ${timer.name} of ${instance} overtook ${eventId}, which was stored before it was due`
      )
    },
  }
}
