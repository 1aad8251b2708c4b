// Reads the timeline of one run. A page costs a bounded number of its steps, however long the run is.
import { type RunTimeline, timelineCallsMax } from '../../api/status/run-timeline.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Reacted } from '../../readers/process/instance-state.ts'
import { instanceType, reactedType } from '../../readers/process/process-aggregate.ts'
import type { RunState } from '../../readers/process/workflow/flow.ts'
import { occurrenceType } from '../../readers/process/workflow/workflow.ts'
import { checkAllReachable, type StorySources } from './build-story.ts'
import { followCalls, resultOf, type TrackedCall } from './run-calls.ts'
import { waitsOfRun } from './run-waits.ts'
import type { Instance } from './story-boxes.ts'
import type { WaitSources } from './wait-sources.ts'

/** The steps whose calls form one page. */
const pageSteps = timelineCallsMax
/** An earlier page also reads this many later steps, for the outcomes of its last calls. */
const outcomeSteps = 200
/** The events before the start event are inputs too. */
const firstSteps = 20

const dataOf = (step: EventEnvelope): Reacted => step.data as Reacted

export async function readTimeline(
  sources: StorySources,
  pending: WaitSources,
  { run, before }: { readonly run: Instance; readonly before: number | undefined },
): Promise<RunTimeline> {
  const aggregate = { type: instanceType(run.stored), id: run.id }
  async function read(from: number, through: number): Promise<readonly EventEnvelope[]> {
    const steps = through < from ? [] : await sources.events(aggregate, { from, limit: through - from + 1 })
    checkAllReachable(sources)
    return steps.filter(({ type }) => type === reactedType)
  }
  const last = await sources.sequenceOf(aggregate)
  const end = Math.min(last, (before ?? Number.POSITIVE_INFINITY) - 1)
  const from = Math.max(1, end - pageSteps + 1)
  const through = Math.min(last, end + outcomeSteps)
  const page = await read(from, through)
  const newest = end === last ? page : await read(Math.max(1, last - outcomeSteps + 1), last)
  const first = from === 1 && end === last ? page : await read(1, Math.min(last, firstSteps))
  const { state, waits, note } = await waitsOfRun(pending, run, newest)
  const start = first.find(step => 'state' in dataOf(step)) ?? first[0]
  const id = JSON.stringify(run.id)
  if (start === undefined || !first.some(step => dataOf(step).received !== undefined))
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `workflow ${run.name} has no run ${id}. Check the name and the id`,
    )
  if (state === undefined)
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `run ${id} of workflow ${run.name} has not begun. It has received events, and waits for its start event`,
    )

  const begun = followCalls(page).filter(({ sequence }) => sequence !== undefined && sequence <= end)
  const kept = newestTurns(begun)
  const cut = kept.length < begun.length ? (kept[0]?.sequence ?? from) : from
  const ending = newest.find(step => dataOf(step).ended === true)
  const { received } = dataOf(start)
  return {
    workflow: run.name,
    id: run.id,
    aggregateType: aggregate.type,
    status: state.status,
    startedAt: start.time,
    endedAt: ending?.time ?? null,
    startEvent: received === undefined || received.type === occurrenceType ? null : received.id,
    result: state.status === 'finished' && ending !== undefined ? resultOf(ending, state.result) : null,
    reason: reasonOf(state, ending),
    calls: kept.map(({ call, result }) => ({ ...call, result: result?.() ?? null })),
    earlier: cut > 1 ? cut : null,
    waits,
    notes: [
      ...(through < last && kept.some(({ call }) => call.state === 'waits')
        ? ['A call without an outcome on this page may have ended much later.']
        : []),
      ...(note === undefined ? [] : [note]),
    ],
  }
}

/** Keeps the newest calls, and all others of the oldest turn among them. */
function newestTurns(calls: readonly TrackedCall[]): readonly TrackedCall[] {
  const oldest = calls.at(-timelineCallsMax)?.sequence ?? 0
  return calls.filter(({ sequence = 0 }) => sequence >= oldest)
}

function reasonOf(state: RunState, ending: EventEnvelope | undefined): string | null {
  if (state.status === 'stopped') return state.reason
  return state.status === 'failed'
    ? state.error.message
    : ((ending && dataOf(ending).operator?.reason) ?? null)
}
