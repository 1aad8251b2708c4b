// Tests a process manager without a node and without waiting for its timers. Instances run the same code as on a node.

import { isDeepStrictEqual } from 'node:util'
import type { Rejection } from '../core/aggregate/aggregate.ts'
import type { Command } from '../core/aggregate/command.ts'
import { type Decided, decide } from '../core/aggregate/decide.ts'
import { noGroup } from '../core/aggregate/decide-in-group.ts'
import { checkName } from '../core/aggregate/names.ts'
import { fullMessage, GlynError, isGlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { passesFilter } from '../core/events/event-filter.ts'
import { deepFreeze } from '../core/state/deep-freeze.ts'
import { accessTo, onCopies, type StateAccess } from '../core/state/state-access.ts'
import { type Duration, parseDelay } from '../core/text/delay.ts'
import type { After, Send } from '../readers/process/actions.ts'
import { instanceOf } from '../readers/process/correlator.ts'
import { versionOf } from '../readers/process/define-migrations.ts'
import { type AnyProcess, checkProcess } from '../readers/process/define-process.ts'
import { scheduledDate, scheduleOf } from '../readers/process/instance-timers.ts'
import { stateOf } from '../readers/process/migration-step.ts'
import {
  emptyInstance,
  type InstanceState,
  processAggregate,
  type Reacted,
} from '../readers/process/process-aggregate.ts'
import { withGainedFields } from '../readers/process/state-fields.ts'
import { currentName } from '../readers/process/timer-names.ts'
import { compare, shownSend } from './compare.ts'
import { givenTime } from './given.ts'
import { type QueryEvent, toEnvelopes } from './given-events.ts'
import { interleavings } from './interleavings.ts'

/** The state type of a process manager's instances, as in `StateOfProcess<typeof reminders>`. */
export type StateOfProcess<Process extends AnyProcess> = Process['emptyState']

/** An instance as an earlier release left it. */
export interface StoredInstance {
  /** Defaults to 1. */
  readonly version?: number
  /** Omit it for an instance of version 1 whose `react` never returned a state. */
  readonly state?: unknown
  /** Its waiting timers, made with `after`, `at` or `every` as if they were set now. */
  readonly timers?: readonly After[]
  /** The event that set the timers, made with `eventsOf`. A timer with `again()` needs it. */
  readonly event?: QueryEvent
}

/**
 * A process manager under test. Each `when…` and `after` returns a new object and leaves this one unchanged. Each
 * `then…` throws an AssertionError with the difference.
 */
export interface GivenProcess<Process extends AnyProcess> {
  /** Delivers events made with `eventsOf`, in order. Events that the process manager does not select are skipped. */
  when(events: readonly QueryEvent[]): GivenProcess<Process>
  /**
   * Delivers the events in every order that keeps those of each aggregate in sequence. All later calls apply to each
   * order, and a failure shows its order. Throws INVALID_ARGUMENT if the test would have more than 1,000 orders.
   */
  whenInAnyOrder(events: readonly QueryEvent[]): GivenProcess<Process>
  /**
   * Adds a stored instance, usually of an older version. As on a node, it is migrated before its next input. Throws
   * INVALID_ARGUMENT if the instance exists or is newer than the process.
   */
  withInstance(instance: string, stored: StoredInstance): GivenProcess<Process>
  /**
   * Continues with the next release of the process manager, which takes over all instances and timers. Throws
   * INVALID_ARGUMENT if it has a lower version, or another name and no `formerly`.
   */
  whenReleased<Next extends AnyProcess>(next: Next): GivenProcess<Next>
  /** Advances the clock by a delay such as `'28d'`, and fires the due timers in order. */
  after(delay: Duration): GivenProcess<Process>
  /**
   * Advances the clock as if the cluster were down meanwhile. The due timers then fire late, unless `skipAfter` skips
   * them, and a schedule fires once for all missed occurrences, or once for each with `catchUp`.
   */
  afterDowntime(delay: Duration): GivenProcess<Process>
  /**
   * Simulates the rejection of a command that the process manager has sent. With the code AGGREGATE_ENDED, a schedule
   * stops sending to that aggregate, as it does on a node.
   */
  whenRejected(command: Send, rejection: Rejection): GivenProcess<Process>
  /**
   * Asserts the commands sent by the last `when…` or `after`, in order. Takes one command or a list (`[]` for none).
   * Once `whenInAnyOrder` has found several orders, the commands may be in any order too.
   */
  then(expected: Send | readonly Send[]): this
  /** Asserts the state of one instance, compared as JSON. An instance of an older version is migrated first. */
  thenState(instance: string, expected: StateOfProcess<Process>): this
  /** Asserts that the instance has ended, so it receives no more events and has no timers. */
  thenEnded(instance: string): this
}

interface Timer {
  readonly instance: string
  /** The name in step `setBy`. A migration may have changed it since. */
  readonly name: string
  readonly setBy: number
  readonly dueMs: number
  readonly scheduledFor: string
}

interface Sent {
  readonly instance: string
  /** The sequence of the step that sent the command. */
  readonly step: number
  readonly send: Pick<Send, 'aggregate' | 'command'>
  /** The name of the schedule that sent the command, if any. */
  readonly schedule: string | undefined
}

/** The current state of the test scenario. */
interface Scenario {
  readonly nowMs: number
  readonly events: readonly EventEnvelope[]
  readonly instances: ReadonlyMap<string, InstanceState>
  /** The pending timers, in the order in which they were set. */
  readonly timers: readonly Timer[]
  readonly sent: readonly Sent[]
  /** The length of `sent` before the last `when…` or `after`. */
  readonly sentBefore: number
  /** The events of `whenInAnyOrder`, in the order that this scenario tries. */
  readonly order: readonly EventEnvelope[]
}

const ordersMax = 1000

/**
 * Starts a test of a process manager that has handled `events` and completed the resulting commands. The clock starts
 * at the beginning of 2026, and advances with `after` and with events that have a later `time`. States and events are
 * frozen and `react` is called twice, so code that mutates its input or is not deterministic fails. Throws
 * INVALID_ARGUMENT if `process` is not a process manager, and AGGREGATE_FAILED if a node would fail the step.
 */
export function givenProcess<Process extends AnyProcess>(
  process: Process,
  events: readonly QueryEvent[] = [],
): GivenProcess<Process> {
  checkProcess(process)
  const start: Scenario = {
    nowMs: Date.parse(givenTime),
    events: [],
    instances: new Map(),
    timers: [],
    sent: [],
    sentBefore: 0,
    order: [],
  }
  return createGiven(process, [deliverEvents(process, start, events)])
}

/** There is one scenario for each order of the events. */
function createGiven<Process extends AnyProcess>(
  process: Process,
  scenarios: readonly Scenario[],
): GivenProcess<Process> {
  const begin = (scenario: Scenario): Scenario => ({ ...scenario, sentBefore: scenario.sent.length })
  const inEach = <Result>(run: (scenario: Scenario) => Result): Result[] =>
    scenarios.map(scenario => showingOrder(scenario, run))
  const next = (change: (begun: Scenario) => Scenario): GivenProcess<Process> =>
    createGiven(
      process,
      inEach(scenario => change(begin(scenario))),
    )
  const instanceIn = ({ instances }: Scenario, instance: string): InstanceState =>
    instances.get(instance) ?? emptyInstance(process)
  const self: GivenProcess<Process> = {
    when: events => next(begun => deliverEvents(process, begun, events)),
    whenInAnyOrder: events =>
      createGiven(
        process,
        scenarios.flatMap(scenario =>
          deliverInEachOrder(process, begin(scenario), events, ordersMax / scenarios.length),
        ),
      ),
    withInstance: (instance, stored) => next(begun => storeInstance(process, begun, instance, stored)),
    whenReleased(release) {
      checkRelease(process, release)
      return createGiven(release, scenarios.map(begin))
    },
    after: delay => next(begun => advanceClock(process, begun, begun.nowMs + parseDelay(delay))),
    afterDowntime: delay =>
      next(begun => {
        const nowMs = begun.nowMs + parseDelay(delay)
        return advanceClock(process, { ...begun, nowMs }, nowMs)
      }),
    whenRejected: (command, { code, message, details }) =>
      next(begun => {
        const found = begun.sent.findLast(({ send }) =>
          isDeepStrictEqual(shownSend(send), shownSend(command)),
        )
        if (found === undefined) {
          const text = `whenRejected: ${process.name} has not sent ${JSON.stringify(shownSend(command))}`
          throw new GlynError('INVALID_ARGUMENT', `${text}; allowed: a command that it has sent`)
        }
        const { instance, step, send, schedule } = found
        const rejection = { ...send, code, message, ...(details === undefined ? {} : { details }) }
        const orphaned =
          code === 'AGGREGATE_ENDED' && schedule !== undefined ? { orphanedSchedule: schedule } : {}
        const data = { rejection, commandId: `${instance}/${step}`, step, ...orphaned }
        return runStep(process, begun, instance, { type: 'Rejected', data })
      }),
    // biome-ignore lint/suspicious/noThenProperty: this is the `then` of given/when/then, and it throws if awaited.
    then(expected) {
      if (typeof expected === 'function')
        throw new TypeError(
          'givenProcess(…) is not a promise, so do not await it; assert the commands with .then(send(…))',
        )
      const wanted = [expected].flat().map(shownSend)
      inEach(({ sent, sentBefore }) => {
        const found = sent.slice(sentBefore).map(({ send }) => shownSend(send))
        compare(scenarios.length > 1 ? arrangedLike(wanted, found) : found, wanted, {
          what: `the list of commands that ${process.name} sends`,
          from: self.then,
        })
      })
      return self
    },
    thenState(instance, expected) {
      inEach(scenario => {
        const migrated = runStep(process, scenario, instance, { type: 'Migrate', data: {} })
        const stored = instanceIn(migrated, instance)
        compare(
          withGainedFields(process, { ...stored, state: stateOf(process, stored) }, () => []),
          expected,
          {
            what: `the state of ${instance}`,
            from: self.thenState,
          },
        )
      })
      return self
    },
    thenEnded(instance) {
      inEach(scenario =>
        compare(
          { ended: instanceIn(scenario, instance).ended },
          { ended: true },
          { what: instance, from: self.thenEnded },
        ),
      )
      return self
    },
  }
  return self
}

/** Adds the scenario's order to any error, which keeps its class, its code and its diff. */
function showingOrder<Result>(scenario: Scenario, run: (scenario: Scenario) => Result): Result {
  try {
    return run(scenario)
  } catch (error) {
    if (scenario.order.length === 0 || !(error instanceof Error)) throw error
    const lines = scenario.order.map((event, index) => `  ${index + 1}. ${event.type} (${event.id})`)
    const { message, stack } = error
    error.message = ['With the events in this order:', ...lines, message].join('\n')
    // Test runners print the stack, which has its own copy of the message.
    if (stack !== undefined) error.stack = stack.replace(message, () => error.message)
    throw error
  }
}

/** Puts the expected commands first and in the expected order, so that a diff shows only missing and extra ones. */
function arrangedLike(wanted: readonly unknown[], found: readonly unknown[]): unknown[] {
  const extra = [...found]
  const matched = wanted.flatMap(command => {
    const index = extra.findIndex(other => isDeepStrictEqual(other, command))
    return index === -1 ? [] : extra.splice(index, 1)
  })
  return [...matched, ...extra]
}

function checkRelease(old: AnyProcess, next: AnyProcess): void {
  checkProcess(next)
  const storedName = old.formerly ?? old.name
  if ((next.formerly ?? next.name) !== storedName)
    throw invalid(
      `whenReleased: ${next.name} would not find the instances of ${old.name}; set formerly: '${storedName}'`,
    )
  if (versionOf(next) < versionOf(old))
    throw invalid(`whenReleased: the version is ${versionOf(next)}; allowed: ${versionOf(old)} or more`)
}

/** Creates the instance with a stand-in for the old code, so that it has exactly the stored form. */
function storeInstance(
  process: AnyProcess,
  scenario: Scenario,
  instance: string,
  stored: StoredInstance,
): Scenario {
  const { version = 1, state, timers = [], event, ...unknown } = stored
  const refuse = (why: string): never => {
    throw invalid(`withInstance: ${why}`)
  }
  checkName('withInstance: the id', instance)
  if (Object.keys(unknown).length > 0)
    refuse(`found ${Object.keys(unknown).join(', ')}; allowed: version, state, timers, event`)
  if (scenario.instances.has(instance)) refuse(`${instance} exists already; use another id`)
  if (!Number.isInteger(version) || version < 1 || version > versionOf(process))
    refuse(`the version is ${version}; allowed: 1 to ${versionOf(process)}, the version of ${process.name}`)
  if (version > 1 && state === undefined) refuse(`an instance of version ${version} has a state; add it`)
  if (!Array.isArray(timers) || timers.some(timer => timer?.type !== 'after'))
    refuse('timers must be a list of after(…), at(…) and every(…)')
  if (event === undefined && timers.some(({ again }) => again === true))
    refuse('a timer with again() needs the event that set it; add `event`')
  const time = new Date(scenario.nowMs).toISOString()
  const events = event === undefined ? scenario.events : toEnvelopes([...scenario.events, { time, ...event }])
  const old: AnyProcess = {
    name: process.name,
    version,
    emptyState: null,
    correlate: () => instance,
    react: () => ({ state, do: timers }),
  }
  const data = { event: event === undefined ? { id: instance } : events.at(-1), age: 'live' }
  return runStep(old, { ...scenario, events }, instance, { type: 'React', data })
}

const invalid = (text: string): GlynError => new GlynError('INVALID_ARGUMENT', text)

function deliverEvents(process: AnyProcess, begun: Scenario, events: readonly QueryEvent[]): Scenario {
  const { stored, arrivals } = storeEvents(begun, events)
  return arrivals.reduce((scenario, event) => deliver(process, scenario, [event]), stored)
}

function deliverInEachOrder(
  process: AnyProcess,
  begun: Scenario,
  events: readonly QueryEvent[],
  countMax: number,
): Scenario[] {
  const { stored, arrivals } = storeEvents(begun, events)
  const endMs = Math.max(begun.nowMs, ...arrivals.map(timeOf))
  const selected = arrivals.filter(event => selectedInstance(process, event) !== null)
  const orders = interleavings(selected, countMax)
  if (orders === null)
    throw invalid(
      `whenInAnyOrder: the events of this test have more than ${ordersMax} orders; test one instance at a time, and pass the events whose order is certain to when()`,
    )
  return orders.map(order =>
    showingOrder({ ...stored, order: [...stored.order, ...order] }, scenario =>
      advanceClock(process, deliver(process, scenario, order), endMs),
    ),
  )
}

/** Gives the events their times and envelopes, which do not depend on the order of their arrival. */
function storeEvents(
  begun: Scenario,
  added: readonly QueryEvent[],
): { stored: Scenario; arrivals: EventEnvelope[] } {
  let { events, nowMs } = begun
  for (const event of added) {
    const time = event.time ?? new Date(nowMs).toISOString()
    nowMs = Math.max(nowMs, Date.parse(time))
    events = toEnvelopes([...events, { ...event, time }])
  }
  return { stored: { ...begun, events }, arrivals: events.slice(begun.events.length) }
}

const timeOf = ({ time }: EventEnvelope): number => Date.parse(time)

/** As on a node, a timer waits for those of the events that were stored before it was due. */
function deliver(process: AnyProcess, begun: Scenario, events: readonly EventEnvelope[]): Scenario {
  let scenario = begun
  for (const [index, event] of events.entries()) {
    const oldestMs = Math.min(...events.slice(index).map(timeOf))
    const nowMs = Math.max(scenario.nowMs, timeOf(event))
    scenario = { ...advanceClock(process, scenario, Math.max(begun.nowMs, oldestMs)), nowMs }
    const instance = selectedInstance(process, event)
    if (instance !== null)
      scenario = runStep(process, scenario, instance, { type: 'React', data: { event, age: 'live' } })
  }
  return scenario
}

const selectedInstance = (process: AnyProcess, event: EventEnvelope): string | null =>
  passesFilter(process.filter ?? {}, event) ? instanceOf(process, deepFreeze(event)) : null

/** Advances the clock to `untilMs`, firing timers as they become due. */
function advanceClock(process: AnyProcess, begun: Scenario, untilMs: number): Scenario {
  let scenario = begun
  for (;;) {
    const [first] = scenario.timers.filter(({ dueMs }) => dueMs <= untilMs).sort((a, b) => a.dueMs - b.dueMs)
    if (first === undefined) return { ...scenario, nowMs: untilMs }
    const { instance, name, setBy, dueMs, scheduledFor } = first
    const timers = scenario.timers.filter(timer => timer !== first)
    const waiting = scenario.instances.get(instance)?.timers ?? {}
    const asked = waiting[currentName(waiting, first) ?? name]?.again
    const event = scenario.events.find(
      one =>
        one.sequence === asked?.sequence &&
        one.aggregate.type === asked.aggregate.type &&
        one.aggregate.id === asked.aggregate.id,
    )
    const command = {
      type: 'Fire',
      data: { name, setBy, scheduledFor, ...(event === undefined ? {} : { event }) },
    }
    scenario = runStep(
      process,
      { ...scenario, timers, nowMs: Math.max(scenario.nowMs, dueMs) },
      instance,
      command,
    )
  }
}

/** Runs one step of an instance and records the resulting timers and commands. */
function runStep(process: AnyProcess, scenario: Scenario, instance: string, command: Command): Scenario {
  const aggregate = processAggregate(process)
  const before = (scenario.instances.get(instance) ?? aggregate.emptyState) as InstanceState
  const context = {
    id: instance,
    sequence: before.sequence,
    time: new Date(scenario.nowMs).toISOString(),
    commandId: 'given',
    metadata: {},
    group: noGroup,
  }
  const ask = (access: StateAccess): Decided => decide(aggregate, before, command, context, access)
  let decided: Decided
  try {
    decided = ask(accessTo(deepFreeze))
  } catch (cause) {
    const why = fullMessage(isGlynError(cause) && cause.cause !== undefined ? cause.cause : cause)
    const text = `process ${process.name}: ${describeCommand(command)} failed: ${why}`
    throw new GlynError('AGGREGATE_FAILED', text, { cause })
  }
  compare(eventsIn(ask(onCopies)), eventsIn(decided), {
    what: `${process.name} is not pure: the second result of ${describeCommand(command)}`,
    from: runStep,
  })
  // A migration may precede the step, and set timers too.
  const steps = eventsIn(decided)
  const reacted = steps.at(-1)
  if (decided.type !== 'accepted' || reacted === undefined) return scenario
  const { sends = [] } = reacted
  const stored = deepFreeze(decided.state) as InstanceState
  const step = stored.sequence
  const set = steps.flatMap(({ timers = [] }, index) =>
    timers.map(timer => ({
      instance,
      name: timer.name,
      setBy: before.sequence + 1 + index,
      dueMs: scenario.nowMs + timer.delayMs,
      scheduledFor: scheduledDate(timer, scenario.nowMs),
    })),
  )
  const isPending = (timer: Timer): boolean =>
    stored.timers[currentName(stored.timers, timer) ?? '']?.setBy === timer.setBy
  return {
    ...scenario,
    instances: new Map(scenario.instances).set(instance, stored),
    timers: [
      ...scenario.timers.filter(timer => timer.instance !== instance || isPending(timer)),
      ...set.filter(isPending),
    ],
    sent: [...scenario.sent, ...sends.map(send => ({ instance, step, send, schedule: scheduleOf(reacted) }))],
  }
}

const eventsIn = (decided: Decided): readonly Reacted[] =>
  decided.type === 'accepted' ? decided.events.map(({ data }) => JSON.parse(data) as Reacted) : []

function describeCommand({ type, data }: Command): string {
  if (type === 'React') return `react to ${(data as { readonly event: EventEnvelope }).event.id}`
  if (type === 'Migrate') return 'loading the instance'
  return type === 'Fire' ? 'a timer' : 'rejected'
}
