// Decides whether the new code still cancels and recognises the timers that wait in an instance, or once did.
import { versionAddingTimers, versionOf } from '../../../readers/process/define-migrations.ts'
import type { InstanceState } from '../../../readers/process/instance-state.ts'
import type { InstanceTimer } from '../../../readers/process/instance-timers.ts'
import { isSameTime, timeOf } from '../../../readers/process/move-timer.ts'
import {
  type InstanceFault,
  type Outcome,
  runTrial,
  type Trial,
  type TrialSetting,
  viewsOf,
  type WaitingTimer,
} from './instance-trial.ts'
import type { PastTimer } from './past-timers.ts'
import { type Effect, isSameEffect } from './probes.ts'

/** Returns the most certain fault of an instance, or null. */
export function judgeTimers(setting: TrialSetting, trial: Trial): InstanceFault | null {
  const faults = trial.timers.flatMap(timer => judgeTimer(setting, trial, timer) ?? [])
  return (
    faults.find(({ isCertain }) => isCertain) ??
    faults[0] ??
    judgeMissingTimer(setting, trial) ??
    judgeDeadline(setting, trial)
  )
}

/** Finds a waiting timer that the new code would have set for another time, and that no migration moves. */
function judgeDeadline({ context }: TrialSetting, { views }: Trial): InstanceFault | null {
  const { storedOld, storedNew, replayOld, replayNew } = views
  const [waiting, migrated, before, now] = [storedOld, storedNew, replayOld, replayNew].map(timersByName)
  const kept = timersOf(storedOld).find(
    name =>
      hasOtherTime(before?.get(name), now?.get(name)) === true &&
      hasOtherTime(waiting?.get(name), migrated?.get(name)) === false,
  )
  if (kept === undefined) return null
  const detail = (): string => ` with the timer ${context.redaction.name(kept)}`
  return {
    check: 'timers',
    what: 'would keep the old time of a timer that the new code sets for another',
    isCertain: false,
    detail,
  }
}

const hasOtherTime = (a: InstanceTimer | undefined, b: InstanceTimer | undefined): boolean | undefined =>
  a && b && !isSameTime(timeOf(a), timeOf(b))

/** Finds a timer that the new code would have set for the events which the instance has already received. */
function judgeMissingTimer(
  { context, sides, running }: TrialSetting,
  { views }: Trial,
): InstanceFault | null {
  const { storedOld, storedNew, replayOld, replayNew, handedOver } = views
  if (replayOld === null || replayNew === null) return null
  // The author of `addTimers` has chosen the instances that get the timer.
  if ((versionAddingTimers(sides.next.process.migrations) ?? 0) > versionOf(storedOld)) return null
  const [before, now] = [timersOf(replayOld), timersOf(replayNew)]
  // With as many timers as before, one was renamed. No timer fires in a replay, so the instance may be past all of them.
  if (now.length <= before.length || (before.length > 0 && timersOf(storedOld).length === 0)) return null
  const known = [...before, ...timersOf(handedOver), ...timersOf(storedNew)]
  // If the old code sets the timer too, the new code has only stopped cancelling it.
  const missing = now.find(timer => !known.includes(timer) && !running.timerNames.old.has(timer))
  if (missing === undefined) return null
  const detail = (): string => ` without the timer ${context.redaction.name(missing)}`
  return { check: 'timers', what: 'would lack a timer that new instances get', isCertain: false, detail }
}

/** Generated names depend on the order of the actions, so the first command stands for such a timer. */
const namedTimers = (instance: InstanceState | null): readonly (readonly [string, InstanceTimer])[] =>
  Object.entries(instance?.timers ?? {}).map(([name, timer]) => [
    name.startsWith('#') ? (timer.sends[0]?.command.type ?? name) : name,
    timer,
  ])

const timersOf = (instance: InstanceState | null): readonly string[] =>
  namedTimers(instance).map(([name]) => name)
const timersByName = (instance: InstanceState | null): ReadonlyMap<string, InstanceTimer> =>
  new Map(namedTimers(instance))

/** Judges a timer as if it were still waiting. */
export function judgePastTimer(
  setting: TrialSetting,
  { id, name, instance, received }: PastTimer,
): InstanceFault | null {
  // A stored step may stem from an even older release.
  if (received === null && !setting.changes.mayHaveSet(name)) return null
  const replay = { instance: null, received: received ?? [] }
  const views = viewsOf(setting, { id, stored: instance, old: replay, next: replay, moved: undefined })
  if (views === null) return null
  const trial = runTrial(setting, views)
  const timer = trial.timers.find(({ names }) => names.old === name)
  return timer === undefined ? null : judgeTimer(setting, trial, timer)
}

function judgeTimer(
  { context, running, changes }: TrialSetting,
  { views, outcomes, timers }: Trial,
  { names, firing }: WaitingTimer,
): InstanceFault | null {
  const fault = (what: string, isCertain: boolean, where = ''): InstanceFault => ({
    check: 'timers',
    what: `would keep a timer that the new code ${what}`,
    isCertain,
    detail: () => ` with the timer ${context.redaction.name(names.next)}${where}`,
  })
  // A probe is the event of another instance, so a name that is built from its data matches only as a pattern.
  const contains = (list: readonly string[], name: string): boolean =>
    list.some(other => other === name || changes.patternOf(other) === changes.patternOf(name))
  /** Whether the effect cancels or replaces the timer by its name. */
  const removes = (effect: Effect, name: string): boolean =>
    effect.type === 'acted' && (contains(effect.cancels, name) || contains(effect.sets, name))
  const isReplayedBefore =
    running.timerNames.old.has(names.old) || Object.hasOwn(views.replayOld?.timers ?? {}, names.old)
  const isQuoted = changes.quotes('next', names.next)
  const isStillSet =
    running.timerNames.next.has(names.next) ||
    Object.hasOwn(views.replayNew?.timers ?? {}, names.next) ||
    (!isReplayedBefore && (isQuoted || !changes.quotes('old', names.old)))
  const isForgotten = !isStillSet && !isQuoted

  // An event that no longer reaches the instance is a fault of `correlate`.
  const delivered = outcomes.filter(({ probe }) => probe.isUncorrelated !== true)
  // The firing of another timer may cancel this one.
  const all = [...delivered, ...timers.flatMap(other => (other.names === names ? [] : (other.firing ?? [])))]
  const isRemovedNow = ({ storedNew }: Outcome): boolean =>
    storedNew.type === 'threw' || storedNew.ends || removes(storedNew, names.next)
  const removing = all.filter(({ storedOld }) => removes(storedOld, names.old))
  const lost = removing.filter(outcome => !isRemovedNow(outcome))
  /** Whether the new code instead names another timer, which the instance does not have. */
  const namesAnother = ({ storedOld, storedNew }: Outcome): boolean =>
    storedNew.type === 'acted' &&
    [...storedNew.cancels, ...storedNew.sets].some(
      name => !removes(storedOld, name) && !contains(Object.keys(views.storedNew.timers), name),
    )
  const isCancelledBefore = ({ storedOld }: Outcome): boolean =>
    storedOld.type === 'acted' && contains(storedOld.cancels, names.old)

  const orphaning = isStillSet
    ? undefined
    : lost.find(outcome => isCancelledBefore(outcome) || namesAnother(outcome))
  if (orphaning !== undefined) return fault('no longer cancels', true, `, at ${orphaning.probe.label}`)
  if (
    isForgotten &&
    firing?.storedOld.type === 'acted' &&
    firing.storedNew.type === 'acted' &&
    !isSameEffect(firing.storedOld, firing.storedNew)
  )
    return fault('does not recognise when it fires', true)
  // The new code still sets this timer, so it may mean to let it run.
  const uncancelled = lost.find(isCancelledBefore)
  if (uncancelled !== undefined && removing.length === lost.length)
    return fault('may no longer cancel', false, `, at ${uncancelled.probe.label}`)
  // No probe reaches the branch that cancels it.
  if (removing.length === 0 && isForgotten && changes.mayHaveCancelled(names.old))
    return fault('does not name', false)
  return null
}
