// Finds the end of an instance in its steps, on the leader of its partition.
import type { CommandPath } from '../../aggregates/command-path.ts'
import { createLeaderReads } from '../../aggregates/leader-reads.ts'
import { keptOutcomeKey } from '../../aggregates/outcomes.ts'
import type { FinishedInstance, InstanceEnd } from '../../api/readers/processes-api.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import { isGlynError } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { parseSealed } from '../../core/events/sealed-data.ts'
import { outputId } from '../../readers/process/derived-id.ts'
import { type InstanceState, type Reacted, runOf } from '../../readers/process/instance-state.ts'
import { processOf, reactedType } from '../../readers/process/process-aggregate.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import { dataOf } from './local-instances.ts'

const stepsPerRead = 32
const pendingMax = 100
/** The time for asking the targets of commands. A command whose target has not answered by then counts as pending. */
const outcomesMsMax = 1000

export interface FindEndNeeds extends CommandPath {
  readonly clock: Clock
  readonly reactions: Pick<Reactions, 'pendingWork' | 'aggregates'>
}

export interface EndRequest {
  readonly key: AggregateKey
  /** Asks for the first end at this step or later. Null asks for the last end, unless the instance is running. */
  readonly fromSequence: number | null
}

export interface FoundEnd {
  /** The last step, or 0 if the instance has not begun. */
  readonly sequence: number
  readonly run: number
  readonly isParked: boolean
  readonly end: FinishedInstance | null
}

/** The result includes every step that was acknowledged before the call. Throws NOT_LEADER. */
export async function findEnd(needs: FindEndNeeds, { key, fromSequence }: EndRequest): Promise<FoundEnd> {
  const { sequence, hasEnded: isRemoved, state } = await needs.host.load(needs.partitionOf(key), key)
  const instance = state as InstanceState
  const found = { sequence, run: runOf(instance), isParked: instance.waiting !== undefined, end: null }
  const removed = { endedBy: null, reason: null, endedAt: null, sequence, pendingCommands: [], state: null }
  if (isRemoved === true) return { ...found, end: removed }
  if (!instance.ended && found.run <= (fromSequence ?? found.run)) return found
  const step = await findEndingStep(stepsThrough(needs, key, sequence), fromSequence)
  if (step === undefined) return found
  const { operator, turn } = dataOf(step)
  const end: FinishedInstance = {
    ...endingOf(step, operator),
    // A run ends by itself only when its commands have outcomes.
    pendingCommands: turn === undefined ? await findPending(needs, key, step.sequence) : [],
    state: step.sequence === sequence ? instance.state : await stateAt(needs, key, step.sequence),
  }
  return { ...found, end }
}

/** Returns the end if this step alone shows it, as the last turn of a workflow's run does. */
export function endInStep(step: StoredEvent): FinishedInstance | undefined {
  if (step.type !== reactedType || parseSealed(step.data) !== undefined) return undefined
  const { ended, turn, state } = dataOf(step)
  if (ended !== true || turn === undefined || state === undefined) return undefined
  return { ...endingOf(step, undefined), pendingCommands: [], state }
}

const endingOf = ({ timeMs, sequence }: StoredEvent, operator: Reacted['operator']) =>
  ({
    endedBy: operator === undefined ? 'code' : 'operator',
    reason: operator?.reason ?? null,
    endedAt: new Date(timeMs).toISOString(),
    sequence,
  }) as const

/** Yields the steps from this one back to the first, except those that only queue an input. */
async function* stepsThrough({ host, partitionOf }: FindEndNeeds, key: AggregateKey, last: number) {
  for (let through = last; through > 0; through -= stepsPerRead) {
    const limit = Math.min(stepsPerRead, through)
    const rows = await host.loadEvents(partitionOf(key), key, { fromSequence: through - limit + 1, limit })
    yield* rows.filter(row => row.type === reactedType && dataOf(row).waits === undefined).reverse()
  }
}

/** The inputs that an ended instance ignores are marked as `ended` too. A restart that ends at once differs by its state. */
async function findEndingStep(steps: AsyncIterable<StoredEvent>, fromSequence: number | null) {
  let end: StoredEvent | undefined
  /** The step after the current one, if it is marked as ended. */
  let marked: StoredEvent | undefined
  for await (const step of steps) {
    const isMarked = dataOf(step).ended === true
    if (marked !== undefined && (!isMarked || 'state' in dataOf(marked))) end = marked
    if (fromSequence === null ? end !== undefined : step.sequence < fromSequence) return end
    marked = isMarked ? step : undefined
  }
  return marked ?? end
}

async function stateAt(needs: FindEndNeeds, key: AggregateKey, sequence: number): Promise<unknown> {
  for await (const step of stepsThrough(needs, key, sequence))
    if ('state' in dataOf(step)) return dataOf(step).state
  const empty = needs.reactions.aggregates.get(key.type)?.emptyState as InstanceState | undefined
  return structuredClone(empty?.state)
}

/** An instance sends its commands one after the other, so the search ends at the newest one that has an outcome. */
async function findPending(needs: FindEndNeeds, key: AggregateKey, last: number) {
  const { clock } = needs
  const reads = createLeaderReads({ ...needs, host: () => needs.host })
  const untilMs = clock.now() + outcomesMsMax
  async function hasOutcome(target: AggregateKey, commandId: string): Promise<boolean> {
    const timeoutMs = Math.ceil(untilMs - clock.now())
    if (timeoutMs <= 0) return false
    const read = (aggregate: AggregateKey) =>
      reads.readCommand(target, { aggregate, commandId }, { timeoutMs })
    try {
      return (await Promise.all([read(target), read(keptOutcomeKey(commandId))])).flat().length > 0
    } catch (error) {
      if (!isGlynError(error)) throw error
      return false
    }
  }

  const pending: InstanceEnd['pendingCommands'][number][] = []
  for await (const step of stepsThrough(needs, key, last)) {
    const { sequence, partition, index } = step
    if ((await needs.reactions.pendingWork({ aggregate: key, partition, index })).length === 0) break
    for (const [ordinal, { aggregate, command, mark }] of [
      ...(dataOf(step).sends ?? []).entries(),
    ].reverse()) {
      const commandId = outputId(processOf(key.type) ?? '', key.id, { sequence, ordinal, mark })
      if (pending.length === pendingMax || (await hasOutcome(aggregate, commandId))) return pending
      pending.unshift({ aggregate, command: command.type })
    }
  }
  return pending
}
