// A firing names its timer by the step that set it and the name that it had in that step. A migration changes neither,
// so a firing that is in flight or queued still finds a renamed timer, and a repeated firing has the same command id.

/** A name that a timer had until a migration renamed it. */
interface FormerName {
  readonly name: string
  /** The sequence of the migration's step. */
  readonly until: number
}

/** The steps that set a waiting timer, and its names in them. */
export interface TimerOrigin {
  /** The sequence of the step that last set the timer. */
  readonly setBy: number
  /** If later steps kept this occurrence of a schedule, the first step that set it. */
  readonly firstSetBy?: number
  /** The names that this occurrence had before migrations, oldest first. */
  readonly formerNames?: readonly FormerName[]
}

/** Identifies one firing of a timer. */
export interface TimerIdentity {
  /** The name in step `setBy`. */
  readonly name: string
  readonly setBy: number
}

/** Returns the name that the timer, now called `name`, had in step `setBy`. */
export const nameWhenSet = ({ formerNames }: TimerOrigin, name: string, setBy: number): string =>
  formerNames?.find(({ until }) => setBy < until)?.name ?? name

/**
 * Returns the current name of the timer, or undefined if it has fired, or was cancelled or replaced. A kept occurrence
 * has not been replaced; otherwise a busy instance would always overtake its own timer.
 */
export function currentName(
  timers: Readonly<Record<string, TimerOrigin>>,
  { name, setBy }: TimerIdentity,
): string | undefined {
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
