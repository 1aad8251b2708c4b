// Tries the probes on one running instance. Its stored state also depends on timers and rejections, which no replay has,
// so it cannot be compared with a replay directly. Instead, each probe is tried on five states:
//
//                   old code      new code
//   stored state    `storedOld`   `storedNew`, after the migrations
//   old replay      `replayOld`   `handedOver`, after the migrations
//   new replay                    `replayNew`
//
// `replayOld` and `replayNew` show what each release intends. `handedOver` differs from `replayNew` only if the new code
// misreads what the old code stores. The stored state shows whether this instance is affected.

import type { InstanceTimer } from '../../../readers/process/instance-timers.ts'
import { emptyInstance, type InstanceState } from '../../../readers/process/process-aggregate.ts'
import { currentName, nameWhenSet } from '../../../readers/process/timer-names.ts'
import { type CheckContext, eventAt } from '../context.ts'
import { tryToLoad } from './check-migrations.ts'
import type { CodeChanges } from './code-changes.ts'
import { type Effect, effectOf, type Probe, type Released, timerProbe } from './probes.ts'
import type { RunningInstance, RunningInstances, Side } from './running-instances.ts'

/** What is the same for all instances of a process manager. */
export interface TrialSetting {
  readonly context: CheckContext
  readonly sides: Readonly<Record<Side, Released>>
  readonly running: RunningInstances
  readonly probes: readonly Probe[]
  readonly changes: CodeChanges
}

type Five<Value> = Readonly<Record<'storedOld' | 'storedNew', Value>> &
  /** Null if a replay failed. */
  Readonly<Record<'replayOld' | 'replayNew' | 'handedOver', Value | null>>

export type InstanceViews = Five<InstanceState> & { readonly received: readonly string[] }

export type Outcome = Five<Effect> & { readonly probe: Probe }

/** A named timer that waits in the stored instance, and that no migration cancels. */
export interface WaitingTimer {
  readonly names: Readonly<Record<Side, string>>
  /** The result of its firing, if it calls `react` again. */
  readonly firing: Outcome | null
}

export interface Trial {
  readonly views: InstanceViews
  readonly outcomes: readonly Outcome[]
  readonly timers: readonly WaitingTimer[]
}

/** The first fault of one kind in one instance. */
export interface InstanceFault {
  readonly check: 'instances' | 'timers' | 'correlate'
  /** Continues "3 running instances …". Faults with the same text are counted together. */
  readonly what: string
  /** Continues "for example x". It is called only for the first instance. */
  readonly detail: () => string
  /** False makes it a risk. */
  readonly isCertain: boolean
}

/** Returns null if one of the releases cannot load the instance, which `MigrationCheck` reports. */
export function viewsOf(
  { context, sides }: TrialSetting,
  { id, stored, old, next }: RunningInstance,
): InstanceViews | null {
  const [storedOld, storedNew] = [
    tryToLoad(context, sides.old.process, stored, id),
    tryToLoad(context, sides.next.process, stored, id),
  ]
  if (storedOld === null || storedNew === null) return null
  const replayOld = old === undefined ? emptyReplay(sides.old) : old.instance
  const replayNew = next === undefined ? emptyReplay(sides.next) : next.instance
  // The replay may have ended although the instance has not.
  const handedOver = replayOld && tryToLoad(context, sides.next.process, { ...replayOld, ended: false }, id)
  return { storedOld, storedNew, replayOld, replayNew, handedOver, received: old?.received ?? [] }
}

const emptyReplay = ({ process }: Released): InstanceState => emptyInstance(process)

/** Only this many timers of one instance are tried. */
const timersMax = 20

export function runTrial(setting: TrialSetting, views: InstanceViews): Trial {
  const { context, sides, running, probes } = setting
  const textOf = (view: InstanceState | null): string | null => view && (JSON.stringify(view.state) ?? 'null')
  const [storedOld, storedNew] = [textOf(views.storedOld) ?? '', textOf(views.storedNew) ?? '']
  const [replayOld, replayNew, handedOver] = [views.replayOld, views.replayNew, views.handedOver].map(textOf)

  function tryProbe(probe: Probe): Outcome {
    const { old, next } = probe.calls
    const stored = { storedOld: effectOf(old, storedOld), storedNew: effectOf(next, storedNew) }
    const onOld = (state: string | null | undefined): Effect | null =>
      state == null ? null : state === storedOld ? stored.storedOld : effectOf(old, state)
    const onNew = (state: string | null | undefined): Effect | null =>
      state == null ? null : state === storedNew ? stored.storedNew : effectOf(next, state)
    return {
      probe,
      ...stored,
      replayOld: onOld(replayOld),
      replayNew: onNew(replayNew),
      handedOver: onNew(handedOver),
    }
  }

  function tryTimer([old, timer]: readonly [string, InstanceTimer]): WaitingTimer | readonly [] {
    const { setBy } = timer
    const { timers } = views.storedNew
    const next =
      currentName(timers, { name: nameWhenSet(timer, old, setBy), setBy }) ??
      Object.keys(timers).find(name => timers[name]?.moved?.from === old)
    if (next === undefined) return []
    const names = { old, next }
    const locator = views.storedNew.timers[next]?.again
    const [before, after] = [sides.old, sides.next].map(
      ({ release }) => locator && eventAt(context, release, locator),
    )
    const isCalled = before !== undefined && after !== undefined
    return {
      names,
      firing: isCalled ? tryProbe(timerProbe(sides, names, { old: before, next: after })) : null,
    }
  }

  // An event such as "started" comes only once, so the code need not be ready for a second one.
  const mayCome = ({ kind }: Probe): boolean =>
    kind === null || !views.received.includes(kind) || running.repeatedKinds.has(kind)
  const named = Object.entries(views.storedOld.timers).filter(([name]) => !name.startsWith('#'))
  return {
    views,
    outcomes: probes.filter(mayCome).map(tryProbe),
    timers: named.slice(0, timersMax).flatMap(tryTimer),
  }
}
