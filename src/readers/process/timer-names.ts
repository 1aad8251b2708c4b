// A firing names its timer by the step that set it and the name that it had in that step. A migration changes neither,
// so a firing that is in flight or queued still finds a renamed timer, and a repeated firing has the same command id.
import type { InstanceTimer, InstanceTimers } from './instance-timers.ts'

/** A name that a timer had until a migration renamed it. */
export interface FormerName {
  readonly name: string
  /** The sequence of the migration's step. */
  readonly until: number
}

/** Identifies one firing of a timer. */
export interface TimerIdentity {
  /** The name in step `setBy`. */
  readonly name: string
  readonly setBy: number
}

/** Returns the name that the timer, now called `name`, had in step `setBy`. */
export const nameWhenSet = ({ formerNames }: InstanceTimer, name: string, setBy: number): string =>
  formerNames?.find(({ until }) => setBy < until)?.name ?? name

/**
 * Returns the current name of the timer, or undefined if it has fired, or was cancelled or replaced. A kept occurrence
 * has not been replaced; otherwise a busy instance would always overtake its own timer.
 */
export function currentName(timers: InstanceTimers, { name, setBy }: TimerIdentity): string | undefined {
  const isMeant = (candidate: string): boolean => {
    const timer = Object.hasOwn(timers, candidate) ? timers[candidate] : undefined
    return (
      timer !== undefined &&
      setBy <= timer.setBy &&
      setBy >= (timer.firstSetBy ?? timer.setBy) &&
      nameWhenSet(timer, candidate, setBy) === name
    )
  }
  return isMeant(name) ? name : Object.keys(timers).find(isMeant)
}
