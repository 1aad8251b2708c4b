// Converts events, the steps of process managers and refused commands to the boxes of a story.
import type { Refusal } from '../../aggregates/refusals.ts'
import type { StoryBox, StoryCommand, StoryLane, StoryTimer } from '../../api/status/story-api.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { StoredTimer } from '../../readers/process/instance-timers.ts'
import type { Reacted } from '../../readers/process/process-aggregate.ts'

/** A box that names its lane, because the lanes are not numbered yet. */
export type LooseBox = Omit<StoryBox, 'lane'> & { readonly of: StoryLane }

export interface Instance {
  /** The current name of the process. `stored` is the name in stored data. */
  readonly name: string
  readonly stored: string
  readonly id: string
}

/** The outcome of a process's command. */
export type CommandResult =
  | { readonly type: 'accepted'; readonly events: readonly EventEnvelope[] }
  | { readonly type: 'refused'; readonly reason: string }
  | { readonly type: 'unknown' }

/** `because` is the id of the box that caused the event. */
export function eventBox(event: EventEnvelope, because: string | null): LooseBox {
  const { id, aggregate } = event
  return {
    id,
    kind: 'event',
    title: event.type,
    time: event.time,
    data: event.data,
    because,
    told: null,
    reason: null,
    commands: [],
    timers: [],
    isEnd: false,
    isTimer: false,
    of: { kind: 'aggregate', name: aggregateName(aggregate), aggregate },
  }
}

export function refusalBox(aggregate: AggregateKey, refusal: Refusal): LooseBox {
  const id = `${aggregateName(aggregate)} refused ${refusal.commandId}`
  return {
    id,
    kind: 'refusal',
    title: refusal.command,
    time: refusal.time,
    reason: refusal.message,
    data: null,
    told: null,
    because: null,
    commands: [],
    timers: [],
    isEnd: false,
    isTimer: false,
    of: { kind: 'aggregate', name: aggregateName(aggregate), aggregate },
  }
}

/** Shows all commands as waiting. `later` are the instance's later steps, which determine the state of its timers. */
export function stepBox(
  instance: Instance,
  step: EventEnvelope,
  later: readonly { readonly data: Reacted }[],
): LooseBox {
  const data = step.data as Reacted
  const { input, sends = [] } = data
  const commands = sends.map(
    ({ aggregate, command }): StoryCommand => ({
      aggregate,
      command: command.type,
      data: command.data,
      state: 'waits',
      reason: null,
    }),
  )

  return {
    id: step.id,
    kind: 'step',
    time: step.time,
    data: null,
    because: null,
    title: titleOf(data),
    told: input.type === 'event' ? input.id : null,
    reason: data.why?.message ?? null,
    isEnd: data.ended === true,
    ...(data.operator && { endReason: data.operator.reason }),
    isTimer: input.type === 'timer',
    timers: timersOf(step, later),
    of: {
      kind: 'process',
      name: instance.name,
      aggregate: { type: instance.name, id: instance.id },
      ...((data.turn ?? data.received) !== undefined && { isWorkflow: true }),
    },
    commands,
  }
}

/** Records the outcome of a step's command. */
export function withResult(
  command: StoryCommand,
  result: CommandResult = { type: 'unknown' },
  isUnreceived = false,
): StoryCommand {
  if (result.type === 'unknown') return command
  if (result.type === 'accepted') return { ...command, state: 'done' }
  return { ...command, state: 'refused', reason: result.reason, ...(isUnreceived && { isUnreceived }) }
}

const titleOf = ({ input, version, operator }: Reacted): string => {
  switch (input.type) {
    case 'event':
      return input.event
    case 'timer':
      return input.name.startsWith('#') ? 'timer' : `timer ${input.name}`
    case 'rejection':
      return `refused: ${input.code}`
    case 'migration':
      return `migrated from version ${input.from} to ${version}`
    case 'none':
      return operator === undefined ? 'internal step' : 'ended by an operator'
  }
}

function timersOf(
  { sequence, time, data }: EventEnvelope,
  later: readonly { readonly data: Reacted }[],
): readonly StoryTimer[] {
  return ((data as Reacted).timers ?? []).map(timer => {
    const { name, sends, state } = followTimer(timer, sequence, later)
    const due = new Date(Date.parse(time) + timer.delayMs).toISOString()
    const commands = sends.map(({ aggregate, command }) => ({ aggregate, command: command.type }))
    return { name, due, state, commands }
  })
}

/** Returns what became of the timer that step `setBy` set. A migration may have changed its name and commands. */
function followTimer(
  { name, sends }: StoredTimer,
  setBy: number,
  later: readonly { readonly data: Reacted }[],
): Pick<StoredTimer, 'name' | 'sends'> & Pick<StoryTimer, 'state'> {
  for (const { data } of later) {
    const { input, cancelled = [], timers = [], changed = [], ended } = data
    const isInput = input.type === 'timer' && input.name === name
    const isOver =
      (isInput && input.setBy === setBy) ||
      cancelled.includes(name) ||
      timers.some(timer => timer.name === name) ||
      ended === true
    if (isOver) return { name, sends, state: isInput ? 'fired' : 'cancelled' }
    const change = changed.find(({ from }) => from === name)
    name = change?.name ?? name
    sends = change?.sends ?? sends
  }
  return { name, sends, state: 'waits' }
}
