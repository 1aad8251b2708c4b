// Given events, when another one comes or time passes, then commands: a process manager is tested without a node, and without waiting for its
// timers. Its instances are told what a node tells them, by the same code.
import { isDeepStrictEqual } from 'node:util'
import type { Rejection } from '../core/aggregate.ts'
import type { Command } from '../core/command.ts'
import { type Decided, decide } from '../core/decide.ts'
import { noGroup } from '../core/decide-in-group.ts'
import { deepFreeze } from '../core/deep-freeze.ts'
import { parseDelay } from '../core/delay.ts'
import { GlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/event.ts'
import { passesFilter } from '../core/event-filter.ts'
import { accessTo, onCopies, type StateAccess } from '../core/state-access.ts'
import type { Send } from '../reaction/actions.ts'
import { type AnyProcess, checkProcess } from '../reaction/define-process.ts'
import { type InstanceState, processAggregate, type Reacted } from '../reaction/process-aggregate.ts'
import { instanceOf } from '../reaction/process-reactions.ts'
import { compare, throughJson } from './compare.ts'
import { givenTime } from './given.ts'
import { type QueryEvent, toEnvelopes } from './given-events.ts'

/** The state of the instances of a process: `StateOfProcess<typeof reminders>`. */
export type StateOfProcess<Process extends AnyProcess> = Process['emptyState']

/**
 * A process that has seen events. Each `when…` and `after` returns it as it is after that, and leaves this one as it was; each `then…` throws
 * AssertionError with the difference.
 */
export interface GivenProcess<Process extends AnyProcess> {
  /** These events happen, one after the other, made with `eventsOf`. Those that the process does not want are passed over. */
  when(events: readonly QueryEvent[]): GivenProcess<Process>
  /** So much time passes, as in `after('28d', …)`: timers that are due by then fire, in their order. */
  after(delay: string): GivenProcess<Process>
  /** The aggregate says no to this command, which the process has sent. */
  whenRejected(command: Send, rejection: Rejection): GivenProcess<Process>
  /** These commands were sent since the last `when…` or `after`, in order: one, or a list (`[]`: none). */
  then(expected: Send | readonly Send[]): this
  /** The state of one instance is this, as JSON. */
  thenState(instance: string, expected: StateOfProcess<Process>): this
  /** The instance has ended: it is told nothing more, and its timers are gone. */
  thenEnded(instance: string): this
}

interface Timer {
  readonly instance: string
  readonly name: string
  readonly setBy: number
  readonly dueMs: number
}

interface Sent {
  readonly instance: string
  /** Sequence of the step that decided it. */
  readonly step: number
  readonly send: Pick<Send, 'aggregate' | 'command'>
}

/** After all that has happened. */
interface Present {
  readonly nowMs: number
  readonly events: readonly EventEnvelope[]
  readonly instances: ReadonlyMap<string, InstanceState>
  /** In the order in which they were set. */
  readonly timers: readonly Timer[]
  readonly sent: readonly Sent[]
  /** Of `sent`, those before the last `when…` or `after`. */
  readonly sentBefore: number
}

/**
 * A process that has seen these events, and whose commands up to here are done. Its clock begins with 2026 and moves with `after`, and with
 * events that say a later `time`. States and events are frozen, and `react` is called twice: code that changes what it is given, or answers
 * one way and then another, fails here. Throws INVALID_ARGUMENT for what is no process, AGGREGATE_FAILED when its code throws.
 */
export function givenProcess<Process extends AnyProcess>(
  process: Process,
  events: readonly QueryEvent[] = [],
): GivenProcess<Process> {
  checkProcess(process)
  const start: Present = {
    ...{
      nowMs: Date.parse(givenTime),
      events: [],
      instances: new Map(),
      timers: [],
      sent: [],
      sentBefore: 0,
    },
  }
  return createGiven(process, happen(process, start, events))
}

function createGiven<Process extends AnyProcess>(process: Process, present: Present): GivenProcess<Process> {
  const next = (change: (begun: Present) => Present): GivenProcess<Process> =>
    createGiven(process, change({ ...present, sentBefore: present.sent.length }))
  const stateOf = (instance: string): InstanceState =>
    present.instances.get(instance) ?? (processAggregate(process).emptyState as InstanceState)
  const self: GivenProcess<Process> = {
    when: events => next(begun => happen(process, begun, events)),
    after: delay => next(begun => pass(process, begun, begun.nowMs + parseDelay(delay))),
    whenRejected: (command, { code, message, details }) =>
      next(begun => {
        const found = begun.sent.findLast(({ send }) => isDeepStrictEqual(shown(send), shown(command)))
        if (found === undefined) {
          const text = `whenRejected: ${process.name} has not sent ${JSON.stringify(shown(command))}`
          throw new GlynError('INVALID_ARGUMENT', `${text}; allowed: a command that it has sent`)
        }
        const { instance, step, send } = found
        const rejection = { ...send, code, message, ...(details === undefined ? {} : { details }) }
        const data = { rejection, commandId: `${instance}/${step}`, step }
        return tell(process, begun, instance, { type: 'Rejected', data })
      }),
    // biome-ignore lint/suspicious/noThenProperty: given, when, then; who awaits it is told that it is no promise.
    then(expected) {
      if (typeof expected === 'function')
        throw new TypeError(
          'givenProcess(…) is no promise and is not awaited; say what follows: .then(send(…))',
        )
      const found = present.sent.slice(present.sentBefore).map(({ send }) => shown(send))
      compare(found, [expected].flat().map(shown), { what: `what ${process.name} sends`, from: self.then })
      return self
    },
    thenState(instance, expected) {
      compare(stateOf(instance).state, expected, { what: `the state of ${instance}`, from: self.thenState })
      return self
    },
    thenEnded(instance) {
      compare({ ended: stateOf(instance).ended }, { ended: true }, { what: instance, from: self.thenEnded })
      return self
    },
  }
  return self
}

function happen(process: AnyProcess, begun: Present, events: readonly QueryEvent[]): Present {
  let present = begun
  for (const event of events) {
    const timeMs = event.time === undefined ? present.nowMs : Date.parse(event.time)
    present = pass(process, present, Math.max(present.nowMs, timeMs))
    const time = event.time ?? new Date(present.nowMs).toISOString()
    const known = toEnvelopes([...present.events, { ...event, time }])
    present = { ...present, events: known }
    const envelope = known.at(-1)
    if (envelope === undefined || !passesFilter(process.filter ?? {}, envelope)) continue
    const instance = instanceOf(process, deepFreeze(envelope))
    if (instance !== null)
      present = tell(process, present, instance, { type: 'React', data: { event: envelope } })
  }
  return present
}

/** Time goes by until then, and timers fire on the way. */
function pass(process: AnyProcess, begun: Present, untilMs: number): Present {
  let present = begun
  for (;;) {
    const [first] = present.timers.filter(({ dueMs }) => dueMs <= untilMs).sort((a, b) => a.dueMs - b.dueMs)
    if (first === undefined) return { ...present, nowMs: untilMs }
    const { instance, name, setBy, dueMs } = first
    const timers = present.timers.filter(timer => timer !== first)
    const asked = present.instances.get(instance)?.timers[name]?.again
    const event = present.events.find(
      one =>
        one.sequence === asked?.sequence &&
        one.aggregate.type === asked.aggregate.type &&
        one.aggregate.id === asked.aggregate.id,
    )
    const command = { type: 'Fire', data: { name, setBy, ...(event === undefined ? {} : { event }) } }
    present = tell(process, { ...present, timers, nowMs: dueMs }, instance, command)
  }
}

/** One step of an instance, and the timers and commands that it leads to. */
function tell(process: AnyProcess, present: Present, instance: string, command: Command): Present {
  const aggregate = processAggregate(process)
  const before = (present.instances.get(instance) ?? aggregate.emptyState) as InstanceState
  const context = {
    ...{ id: instance, sequence: before.sequence, time: new Date(present.nowMs).toISOString() },
    ...{ commandId: 'given', metadata: {}, group: noGroup },
  }
  const ask = (access: StateAccess): Decided => decide(aggregate, before, command, context, access)
  let decided: Decided
  try {
    decided = ask(accessTo(deepFreeze))
  } catch (cause) {
    const why = cause instanceof Error && cause.cause instanceof Error ? cause.cause.message : String(cause)
    const text = `process ${process.name}: ${inWords(command)} failed: ${why}`
    throw new GlynError('AGGREGATE_FAILED', text, { cause })
  }
  compare(eventsIn(ask(onCopies)), eventsIn(decided), {
    what: `${process.name} is not pure: ${inWords(command)}, asked again,`,
    from: tell,
  })
  const [reacted] = eventsIn(decided)
  if (decided.type !== 'accepted' || reacted === undefined) return present
  const { sends = [], timers = [], cancelled = [] } = reacted
  const step = before.sequence + 1
  const gone = new Set([...cancelled, ...timers.map(({ name }) => name)])
  return {
    ...present,
    instances: new Map(present.instances).set(instance, deepFreeze(decided.state) as InstanceState),
    timers: [
      ...present.timers.filter(timer => timer.instance !== instance || !gone.has(timer.name)),
      ...timers.map(({ name, delayMs }) => ({ instance, name, setBy: step, dueMs: present.nowMs + delayMs })),
    ],
    sent: [...present.sent, ...sends.map(send => ({ instance, step, send }))],
  }
}

const eventsIn = (decided: Decided): readonly Reacted[] =>
  decided.type === 'accepted' ? decided.events.map(({ data }) => JSON.parse(data) as Reacted) : []

function inWords({ type, data }: Command): string {
  if (type === 'React') return `react to ${(data as { readonly event: EventEnvelope }).event.id}`
  return type === 'Fire' ? 'a timer' : 'rejected'
}

const shown = ({ aggregate: { type, id }, command }: Pick<Send, 'aggregate' | 'command'>): unknown => ({
  to: `${type}/${id}`,
  command: command.type,
  data: throughJson(command.data),
})
