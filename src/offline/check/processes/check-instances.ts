// Checks that the new code of a process manager still finds, understands and cancels what the old code left behind.

import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { toEventEnvelope } from '../../../store/event-envelope.ts'
import { type CheckContext, deliveredBy, withProgress } from '../context.ts'
import { finding, plural, type ReleaseFinding, risk, Tally } from '../finding.ts'
import { correlateRecipe, stateRecipe, timerRecipe } from '../recipes.ts'
import { codeOf, type Definition, type Release } from '../release.ts'
import { compareCode } from './code-changes.ts'
import {
  type InstanceFault,
  type InstanceViews,
  runTrial,
  type Trial,
  type TrialSetting,
  viewsOf,
} from './instance-trial.ts'
import { createStateJudge } from './judge-state.ts'
import { judgePastTimer, judgeTimers } from './judge-timers.ts'
import { commonProbes, idOf, isSameEffect, noEffect, type Released } from './probes.ts'
import { type RunObserver, runProcess } from './run-process.ts'
import type { Move, RunningInstance, RunningInstances, Side } from './running-instances.ts'

/**
 * A trial calls the code several times for each probe. So beyond the first instances, only a few of each kind are tried,
 * where a kind is a combination of received events, state fields and timers.
 */
const alwaysTried = 500
const triedPerKind = 5
const kindsMax = 1000

const remedies: Readonly<Record<InstanceFault['check'], string>> = {
  instances: `Raise \`version\`, and convert the stored state in \`migrations\`. See ${stateRecipe}.`,
  timers: `Raise \`version\`, and move, rename, cancel or add the timer in \`migrations\`. See ${timerRecipe}.`,
  correlate: `Keep the old ids for the instances that have started. See ${correlateRecipe}.`,
}

/** Records the replay of one release in `running`. */
export const observeReplay = (running: RunningInstances, side: Side): RunObserver => ({
  onInput: (_id, row) => running.noteInput(side, row),
  onStep: step => running.noteReplayedStep(side, step),
  onInstance: (id, instance, kinds) => running.noteReplay(side, id, instance, kinds),
})

/** Replays the history with the old code, and records the events that the new code sends elsewhere. */
async function replayOldCode(
  context: CheckContext,
  { old, next }: TrialSetting['sides'],
  running: RunningInstances,
): Promise<void> {
  function onInput(id: string, row: StoredEvent): void {
    running.noteInput('old', row)
    const ids = idsOf(next, row)
    // An upcast may split an event into parts for several instances.
    const [to] = ids.includes(id) ? [] : ids.filter(other => !idsOf(old, row).includes(other))
    if (to !== undefined) running.noteMove({ event: eventIdOf(row), from: id, to })
  }
  await runProcess(context, old.release, old.process, {
    ...observeReplay(running, 'old'),
    onInput,
    onTimers: (step, after) => running.pastTimers.note(step, after),
  })
}

const idsOf = ({ release, process }: Released, row: StoredEvent): readonly string[] =>
  deliveredBy(release, process.filter ?? {}, row).flatMap(
    event => idOf(process, toEventEnvelope(event)) ?? [],
  )

/** `running` must hold the stored instances, and the replay of the new code. */
export async function checkInstances(
  context: CheckContext,
  process: Definition<AnyProcess>,
  {
    old,
    before,
    running,
  }: { readonly old: Release; readonly before: Definition<AnyProcess>; readonly running: RunningInstances },
): Promise<readonly ReleaseFinding[]> {
  const { code, redaction } = context
  const sides = {
    old: { release: old, process: before.definition },
    next: { release: context.next, process: process.definition },
  }
  await replayOldCode(context, sides, running)
  let probes: TrialSetting['probes'] = []
  code.run(() => {
    probes = commonProbes(sides, running)
  })
  const changes = compareCode({ old: codeOf(before), next: codeOf(process) })
  const setting: TrialSetting = { context, sides, running, probes, changes }
  const judgeState = createStateJudge(setting)
  const faults = new Map<string, InstanceFault & { readonly tally: Tally }>()
  const kinds = new Map<string, number>()
  const counts = { tried: 0, untried: 0, withProgress: 0 }
  const emptyState = JSON.stringify(before.definition.emptyState)
  const describeMove = ({ event, to }: Move): string =>
    `, whose event ${event} now goes to the instance ${to}`

  function note(id: string, fault: InstanceFault | null): void {
    if (fault === null) return
    const group = faults.getOrInsertComputed(fault.what, () => ({ ...fault, tally: new Tally() }))
    group.tally.add(() => `${id}${fault.detail()}`)
  }

  function isWorthTrying(views: InstanceViews): boolean {
    const kind = kindOfInstance(views, redaction.isInCode)
    const earlier = kinds.get(kind) ?? 0
    const isWanted =
      counts.tried < alwaysTried || (earlier < triedPerKind && (earlier > 0 || kinds.size < kindsMax))
    if (isWanted) kinds.set(kind, earlier + 1)
    return isWanted
  }

  function check(instance: RunningInstance): undefined {
    const { id, moved } = instance
    const views = viewsOf(setting, instance)
    if (views === null) return
    const { state, timers, waiting } = views.storedOld
    // An instance that remembers nothing loses nothing under another id.
    const hasProgress =
      JSON.stringify(state) !== emptyState || Object.keys(timers).length > 0 || waiting !== undefined
    if (hasProgress) counts.withProgress += 1
    if (moved !== undefined) {
      if (hasProgress)
        note(id, { check: 'correlate', what: orphaned, isCertain: true, detail: () => describeMove(moved) })
    } else if (isWorthTrying(views)) {
      counts.tried += 1
      const trial = runTrial(setting, views)
      const lostEvent = judgeCorrelation(trial)
      for (const fault of [lostEvent, judgeState(trial), judgeTimers(setting, trial)]) note(id, fault)
    } else counts.untried += 1
  }

  await code.each(
    withProgress(context, `trying ${process.name}`, running.count, running.pages()),
    ({ id }) => id,
    check,
  )

  const all = [...faults.values()]
  // Beside evidence, the risks of the same check would only repeat it.
  const shown = all.filter(
    fault => fault.isCertain || !all.some(other => other.isCertain && other.check === fault.check),
  )
  const findings = shown.map(({ check, what, isCertain, tally: { count, example } }) => {
    const isExact = counts.untried === 0 || what === orphaned
    const text = `${isExact ? '' : 'at least '}${plural(count, 'running instance')} ${what}, for example ${example}`
    return isCertain
      ? finding('failed', check, process, text, remedies[check])
      : risk(check, process, text, remedies[check])
  })
  if (!all.some(fault => fault.check === 'timers'))
    findings.push(...(await checkPastTimers(setting, process)))
  const { pastMove } = running
  if (pastMove !== null && counts.withProgress > 0 && !faults.has(orphaned)) {
    const text = `correlate returns other ids, so running instances may miss later events, as would ${pastMove.from}${describeMove(pastMove)}`
    findings.push(risk('correlate', process, text, remedies.correlate))
  }
  if (findings.length > 0 || counts.tried === 0) return findings
  const rest = counts.untried === 0 ? '' : `, which stand for ${plural(counts.untried, 'other')}`
  return [
    finding(
      'ok',
      'instances',
      process,
      `tried the new code on ${plural(counts.tried, 'running instance')}${rest}`,
    ),
  ]
}

/** No instance is affected yet, so the finding is a risk. */
async function checkPastTimers(
  setting: TrialSetting,
  process: Definition<AnyProcess>,
): Promise<readonly ReleaseFinding[]> {
  const texts = new Map<string, string>()
  await setting.context.code.each(
    [setting.running.pastTimers.all()],
    ({ id }) => id,
    (past): undefined => {
      const fault = judgePastTimer(setting, past)
      if (fault === null || texts.has(fault.what)) return
      texts.set(
        fault.what,
        `an instance that runs during the deployment ${fault.what}, as ${past.id} would have${fault.detail()}`,
      )
    },
  )
  return [...texts.values()].map(text => risk('timers', process, text, remedies.timers))
}

const orphaned = 'would be orphaned, because correlate returns other ids'

/** Finds an event on which the old code acts, and for which the new `correlate` returns no id. */
function judgeCorrelation({ outcomes }: Trial): InstanceFault | null {
  const lost = outcomes.find(
    ({ probe, storedOld }) =>
      probe.isUncorrelated === true && storedOld.type === 'acted' && !isSameEffect(storedOld, noEffect),
  )
  if (lost === undefined) return null
  const what = 'may miss an event, because correlate no longer returns an id for it'
  return { check: 'correlate', what, isCertain: false, detail: () => `, at ${lost.probe.label}` }
}

/** Keeps what the code is likely to branch on: field names, booleans, and the strings that occur in its source. */
function kindOfInstance(
  { storedOld, storedNew, received }: InstanceViews,
  isInCode: (word: string) => boolean,
): string {
  const outline = (value: unknown): unknown => {
    if (typeof value === 'string') return isInCode(value) ? value : ''
    if (typeof value === 'number') return Math.sign(value)
    if (typeof value !== 'object' || value === null) return value
    if (Array.isArray(value)) return value.slice(0, 1).map(outline)
    return Object.entries(value).flatMap(([key, part]) => (isInCode(key) ? [key, outline(part)] : []))
  }
  const timers = new Set(
    Object.keys(storedNew.timers).map(name =>
      name
        .split(/[^A-Za-z]+/)
        .filter(isInCode)
        .join(),
    ),
  )
  return JSON.stringify([received, outline(storedOld.state), [...timers]])
}
