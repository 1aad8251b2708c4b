// Replays every running run of a workflow with the new code. No step is called.
import type { StoredEvent } from '../../../core/events/record.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { instanceType } from '../../../readers/process/process-aggregate.ts'
import { misfitRemedy, runToJudge } from '../../../readers/process/workflow/replayed-turns.ts'
import { workflowOf } from '../../../readers/process/workflow/workflow.ts'
import { type CheckContext, leftOut } from '../context.ts'
import { finding, plural, type ReleaseFinding, Tally } from '../finding.ts'
import type { Definition, Release } from '../release.ts'
import { createReplayThread, type ReplayThread } from './replay-thread.ts'

export async function checkRuns(
  context: CheckContext,
  process: Definition<AnyProcess>,
): Promise<readonly ReleaseFinding[]> {
  const { history, next, old, redaction } = context
  const misfits = new Tally()
  const byVersion = new Map<number, number>()
  await using closing = new AsyncDisposableStack()
  const threads = new Map<Release, ReplayThread>()

  /** Returns why the release would stop the run, null if it fits, or undefined if the run does not count. */
  async function judge(
    release: Release,
    id: string,
    rows: readonly StoredEvent[],
  ): Promise<string | null | undefined> {
    const own = release.processes.get(process.storedName)
    const workflow = workflowOf(own?.definition)
    const run = runToJudge(id, rows, type => release.aggregates.get(type)?.definition)
    if (typeof run !== 'object') return workflow && run
    if (own === undefined || workflow === undefined)
      return release === next ? 'it is the run of a workflow, and this is a process manager' : null
    const version = run.turns[0]?.version ?? 1
    if (release === next) byVersion.set(version, (byVersion.get(version) ?? 0) + 1)
    const thread = threads.getOrInsertComputed(release, () =>
      closing.use(createReplayThread(context.code, own)),
    )
    return await thread.judge(run)
  }

  const type = instanceType(process.storedName)
  for (const [id, rows] of runsIn(history.byAggregate(type))) {
    // The first steps of a run do not say where it is now, or whether it has ended.
    if (history.isCutOff({ type, id })) continue
    const reason = await judge(next, id, rows)
    if (reason && !(old !== null && (await judge(old, id, rows))))
      misfits.add(() => `${id}: ${redaction.error(reason)}`)
  }
  const count = [...byVersion.values()].reduce((sum, runs) => sum + runs, 0)
  const cutOff = history.countCutOff(type)
  const unread = `${plural(cutOff, 'run')} whose steps could not be read or decrypted`
  const gaps = cutOff === 0 ? [] : [leftOut(context, 'instances', process, unread)]
  if (misfits.count > 0) {
    const text = `it would stop ${plural(misfits.count, 'running run')}, for example ${misfits.example}`
    return [finding('failed', 'instances', process, text, misfitRemedy), ...gaps]
  }
  if (count === 0 && cutOff > 0) return gaps
  const versions = [...byVersion]
    .sort(([a], [b]) => a - b)
    .map(([version, runs]) => `${runs} of version ${version}`)
  const text = `replayed ${plural(count, 'running run')}${count === 0 ? '' : `: ${versions.join(', ')}`}`
  return [finding('ok', 'instances', process, text), ...gaps]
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
