// Replays the running runs of a workflow in this node's partitions, and collects those that its code would stop.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import { type DefinitionOf, runToJudge } from '../../readers/process/workflow/replayed-turns.ts'
import type { WorkflowCode } from '../../readers/process/workflow/run-scope.ts'
import type { RecordedRun } from '../../readers/process/workflow/run-tasks.ts'
import type { LocalStore } from '../../store/store.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import { nextTurn } from '../../time/waiting.ts'
import { dataOf, localSteps, type Steps } from '../process-instances/index.ts'

/** The runs that are read, and sent to the workflow's thread, at once. */
const runsPerPage = 100
const rowsPerRead = 1000

export interface RunScanNeeds {
  readonly store: LocalStore
  readonly cipher: SubjectCipher
  readonly clock: Clock
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly definitionOf: DefinitionOf
  /** Returns the commit index of each partition of which this node has a replica. */
  localHeads(): ReadonlyMap<number, number>
}

export interface StoppedRun {
  readonly id: string
  readonly reason: string
}

export async function scanRuns(
  needs: RunScanNeeds,
  code: WorkflowCode,
  signal: AbortSignal,
): Promise<StoppedRun[]> {
  const heads = needs.localHeads()
  const steps = localSteps(needs.store, needs.partitionOf, heads)
  const type = instanceType(code.workflow().name)
  const stopped: StoppedRun[] = []
  /** The workflow's thread replays one page while this thread reads the next. */
  let replaying = Promise.resolve<StoppedRun[]>([])
  for (let after: AggregateKey | undefined; ; await nextTurn(needs.clock)) {
    signal.throwIfAborted()
    const listed = await steps.list({ type, limit: runsPerPage, ...(after && { after }) })
    const running: string[] = []
    for (const { sequence, ...key } of listed) {
      if (sequence === 0 || !heads.has(needs.partitionOf(key))) continue
      // Most runs have ended, which their last step shows.
      const [last] = await steps.read(key, sequence, 1)
      if (last === undefined || dataOf(last).ended !== true) running.push(key.id)
    }
    const earlier = replaying
    replaying = judgeRuns(needs, code, running, signal)
    // Its error is thrown when it is awaited, unless the scan has failed by then.
    replaying.catch(() => {})
    stopped.push(...(await earlier))
    const last = listed.at(-1)
    if (last === undefined || listed.length < runsPerPage) return [...stopped, ...(await replaying)]
    after = { type, id: last.id }
  }
}

export async function judgeRuns(
  needs: RunScanNeeds,
  code: WorkflowCode,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<StoppedRun[]> {
  const steps = localSteps(needs.store, needs.partitionOf, needs.localHeads())
  const type = instanceType(code.workflow().name)
  const stopped: StoppedRun[] = []
  const runs: RecordedRun[] = []
  for (const id of ids) {
    const run = runToJudge(id, await readRows(steps, needs.cipher, { type, id }), needs.definitionOf)
    if (typeof run === 'string') stopped.push({ id, reason: run })
    else if (run !== undefined) runs.push(run)
  }
  const reasons = runs.length === 0 ? [] : await code.judge({ runs }, signal)
  return [...stopped, ...runs.flatMap(({ id }, at) => (reasons[at] ? { id, reason: reasons[at] } : []))]
}

async function readRows(
  steps: Steps,
  cipher: SubjectCipher,
  key: AggregateKey,
): Promise<readonly StoredEvent[]> {
  const rows: StoredEvent[] = []
  for (let count = rowsPerRead; count === rowsPerRead;) {
    const page = await steps.read(key, (rows.at(-1)?.sequence ?? 0) + 1, rowsPerRead)
    for (const row of page) {
      try {
        rows.push(cipher.open(row))
      } catch (error) {
        if (!hasCode(error, 'KEY_UNAVAILABLE')) throw error
        await cipher.fetch((error.details as { readonly key: string }).key)
        rows.push(cipher.open(row))
      }
    }
    count = page.length
  }
  return rows
}
