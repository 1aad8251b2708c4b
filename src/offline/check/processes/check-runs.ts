// Replays every running run of a workflow with the new code. No step is called.
import type { StoredEvent } from '../../../core/events/record.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { instanceType } from '../../../readers/process/process-aggregate.ts'
import { misfitRemedy, runToJudge } from '../../../readers/process/workflow/replayed-turns.ts'
import { isolate } from '../../../readers/process/workflow/run-context.ts'
import { judgeRun } from '../../../readers/process/workflow/serve-workflow.ts'
import { workflowOf } from '../../../readers/process/workflow/workflow.ts'
import type { CheckContext } from '../context.ts'
import { finding, plural, type ReleaseFinding, Tally } from '../finding.ts'
import type { Definition, Release } from '../release.ts'

export async function checkRuns(
  context: CheckContext,
  process: Definition<AnyProcess>,
): Promise<readonly ReleaseFinding[]> {
  const { history, next, old, redaction } = context
  const misfits = new Tally()
  const byVersion = new Map<number, number>()
  // This also reaches a function that continues between two replays, after a timer of its own.
  using _ = isolate()

  /** Returns why the release would stop the run, null if it fits, or undefined if the run does not count. */
  async function judge(
    release: Release,
    id: string,
    rows: readonly StoredEvent[],
  ): Promise<string | null | undefined> {
    const workflow = workflowOf(release.processes.get(process.storedName)?.definition)
    const run = runToJudge(id, rows, type => release.aggregates.get(type)?.definition)
    if (typeof run !== 'object') return workflow && run
    if (workflow === undefined)
      return release === next ? 'it is the run of a workflow, and this is a process manager' : null
    const version = run.turns[0]?.version ?? 1
    if (release === next) byVersion.set(version, (byVersion.get(version) ?? 0) + 1)
    return await judgeRun(workflow, run)
  }

  for (const [id, rows] of runsIn(history.byAggregate(instanceType(process.storedName)))) {
    const reason = await judge(next, id, rows)
    if (reason && !(old !== null && (await judge(old, id, rows))))
      misfits.add(() => `${id}: ${redaction.error(reason)}`)
  }
  const count = [...byVersion.values()].reduce((sum, runs) => sum + runs, 0)
  if (misfits.count > 0) {
    const text = `it would stop ${plural(misfits.count, 'running run')}, for example ${misfits.example}`
    return [finding('failed', 'instances', process, text, misfitRemedy)]
  }
  const versions = [...byVersion]
    .sort(([a], [b]) => a - b)
    .map(([version, runs]) => `${runs} of version ${version}`)
  const text = `replayed ${plural(count, 'running run')}${count === 0 ? '' : `: ${versions.join(', ')}`}`
  return [finding('ok', 'instances', process, text)]
}

function* runsIn(
  pages: Iterable<readonly StoredEvent[]>,
): Generator<readonly [string, readonly StoredEvent[]]> {
  let rows: StoredEvent[] = []
  for (const page of pages)
    for (const row of page) {
      if (rows[0] !== undefined && rows[0].aggregateId !== row.aggregateId) {
        yield [rows[0].aggregateId, rows]
        rows = []
      }
      rows.push(row)
    }
  if (rows[0] !== undefined) yield [rows[0].aggregateId, rows]
}
