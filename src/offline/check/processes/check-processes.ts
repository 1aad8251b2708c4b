import { basename, dirname } from 'node:path'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { StepRefusal } from '../../../readers/process/step-refusal.ts'
import { workflowOf } from '../../../readers/process/workflow/workflow.ts'
import { commandRollback, namedNewCommands } from '../check-rollback.ts'
import { refusalOf } from '../command-refusal.ts'
import { type CheckContext, hasChangedUpcasts } from '../context.ts'
import { finding, plural, type ReleaseFinding } from '../finding.ts'
import type { Definition, Release } from '../release.ts'
import { unlessStalled } from '../user-code.ts'
import { checkInstances, observeReplay } from './check-instances.ts'
import { checkRuns } from './check-runs.ts'
import { checkWaiting } from './check-waiting.ts'
import { watchLateEvents } from './late-events.ts'
import { PastTimers } from './past-timers.ts'
import { type RunObserver, runProcess } from './run-process.ts'
import { RunningInstances } from './running-instances.ts'

/** What one version of a process manager did with the history. The maps of commands are keyed by `<aggregate type> <command type>`. */
interface Run {
  readonly failures: ReadonlyMap<string, unknown>
  /** The commands that its own release refuses. */
  readonly refused: ReadonlyMap<string, string>
  /** The commands that only the old release refuses. */
  readonly refusedByOld: ReadonlyMap<string, string>
}

const shownFile = (file: string): string => `${basename(dirname(file))}/${basename(file)}`

async function run(
  context: CheckContext,
  release: Release,
  process: AnyProcess,
  observer?: RunObserver,
): Promise<Run> {
  const { old, redaction } = context
  const [refused, refusedByOld] = [new Map<string, string>(), new Map<string, string>()]
  const onStep: RunObserver['onStep'] = (step, event) => {
    observer?.onStep(step, event)
    for (const sent of [step, ...(step.timers ?? [])].flatMap(({ sends = [] }) => sends)) {
      const key = `${sent.aggregate.type} ${sent.command.type}`
      if (refused.has(key)) continue
      const refusal = refusalOf(release, sent, redaction)
      if (refusal !== null)
        refused.set(key, `at ${event.id}, it sends the command ${sent.command.type}, ${refusal}`)
      else if (old !== null && old !== release && !refusedByOld.has(key)) {
        const oldRefusal = refusalOf(old, sent, redaction)
        if (oldRefusal !== null) refusedByOld.set(key, `${sent.command.type}, ${oldRefusal}`)
      }
    }
  }
  const failures = await runProcess(context, release, process, { ...observer, onStep })
  return { failures, refused, refusedByOld }
}

export async function checkProcess(
  context: CheckContext,
  process: Definition<AnyProcess>,
): Promise<readonly ReleaseFinding[]> {
  const { old } = context
  const guarded = (check: () => Promise<readonly ReleaseFinding[]>) =>
    unlessStalled('process', process, check)
  const before = old?.processes.get(process.storedName)
  if (workflowOf(process.definition) ?? workflowOf(before?.definition))
    return [
      ...(await guarded(() => checkDecisions(context, process))),
      ...(await guarded(() => checkRuns(context, process))),
    ]
  const isChanged = before?.hash !== process.hash || hasChangedUpcasts(context, process.definition.filter)
  const running = new RunningInstances(new PastTimers(context.redaction.isInCode))
  try {
    const stored = await guarded(() =>
      checkWaiting(context, process, before !== undefined && isChanged ? running : undefined),
    )
    if (old === null || before === undefined || !isChanged)
      return [...stored, ...(await guarded(() => checkDecisions(context, process)))]
    const replayed = await guarded(async () => {
      const decisions = await checkDecisions(context, process, observeReplay(running, 'next'))
      return [...decisions, ...(await checkInstances(context, process, { old, before, running }))]
    })
    return [...stored, ...replayed]
  } finally {
    running.close()
  }
}

async function checkDecisions(
  context: CheckContext,
  process: Definition<AnyProcess>,
  observer?: RunObserver,
): Promise<readonly ReleaseFinding[]> {
  const { next, old, redaction } = context
  const before = old?.processes.get(process.storedName)
  const late = watchLateEvents(process, observer)
  const now = await run(context, next, process.definition, late.observer)
  const hasDoubts = now.failures.size + now.refused.size > 0
  // The run differs from what happened in the cluster, so a fault counts only if the old code does not show it too.
  const earlier =
    hasDoubts && old !== null && before !== undefined ? await run(context, old, before.definition) : null

  const findings = [...late.findings()]
  const refusals = new Map<string, ReleaseFinding>()
  for (const [id, error] of now.failures) {
    if (!(error instanceof StepRefusal) || refusals.has(error.what)) continue
    const state = earlier?.failures.has(id) === true ? 'warning' : 'failed'
    const text = `${shownFile(process.parts[0]?.file ?? '')} would fail at an event such as ${id}: ${error.what}`
    refusals.set(error.what, finding(state, 'process', process, text, `${error.remedy}.`))
  }
  findings.push(...refusals.values())
  const thrown = [...now.failures].filter(([, error]) => !(error instanceof StepRefusal))
  const fresh = thrown.filter(([id]) => earlier?.failures.has(id) !== true)
  const shown = fresh.length > 0 ? fresh : thrown
  const [first] = shown
  if (first !== undefined) {
    const more = shown.length === 1 ? '' : ` and at least ${plural(shown.length - 1, 'more event')}`
    const text = `throws at ${first[0]}${more}: ${redaction.error(first[1])}`
    const { startFrom, backfill } = process.definition
    const skipsHistory =
      old !== null && before === undefined && startFrom !== 'beginning' && backfill === undefined
    if (fresh.length === 0)
      findings.push(finding('warning', 'process', process, `${text}; the old code throws there too`))
    else if (skipsHistory)
      findings.push(
        finding('warning', 'process', process, `${text}; it is new, and will receive only new events`),
      )
    else findings.push(finding('failed', 'process', process, text, 'Correct `correlate` or `react`.'))
  }
  for (const [key, text] of now.refused)
    findings.push(
      earlier?.refused.has(key) === true
        ? finding('warning', 'commands', process, `${text}; so does the old code`)
        : finding('failed', 'commands', process, text, 'Correct the command or its schema.'),
    )
  const unknownToOld = new Map([...namedNewCommands(context, process), ...now.refusedByOld])
  return [...findings, ...[...unknownToOld.values()].map(command => commandRollback(process, command))]
}
