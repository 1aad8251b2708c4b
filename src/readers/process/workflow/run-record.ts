// Folds the steps of a run into what it waits for. None of this needs the workflow's code.
import type { Metadata } from '../../../core/aggregate/command.ts'
import { forgottenEventType } from '../../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { passesSinceRenamed, type RenamedTypes } from '../../../core/events/event-filter.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import type { StoredSend } from '../../activity/activity-result.ts'
import type { Firing } from '../actions.ts'
import type { Reacted } from '../instance-state.ts'
import { type Received, RunInbox } from './run-inbox.ts'
import { type Answer, type Retry, retryTimer, type Start, type Stop, type Turn, waitTimer } from './turns.ts'
import { occurrenceType, type Workflow } from './workflow.ts'

/** A start without an answer. */
export interface Open {
  readonly start: Start
  /** The number of the start within its run, which names its timers. */
  readonly number: number
  /** The time and the log index of the turn that has asked for it. */
  readonly timeMs: number
  readonly index: number
  /** The time of the latest event that the function had received by then. */
  readonly eventMs: number
  readonly command?: StoredSend & {
    readonly sequence: number
    readonly ordinal: number
    readonly mark?: string
  }
  /** The length of a wait. */
  readonly delayMs?: number
  /** The last recorded failure of a step or a command. */
  retry?: Retry
  /** The sequence of the input with which the timeout of a wait has fired. */
  timedOutAt?: number
}

/** A sleep during which the run had nothing else to wait for. */
export type LoneSleep = Pick<Open, 'timeMs' | 'index'> & { readonly delayMs: number }

/** The parts of a stored step that a record needs. */
export type StepRow = Pick<StoredEvent, 'sequence' | 'index' | 'metadata' | 'isErased'>

export class RunRecord {
  /** The last step that is applied. */
  sequence = 0
  turns = 0
  /** The number of starts so far. */
  starts = 0
  isEnded = false
  /** True if a process manager of the same name has written the instance. */
  isOfProcess = false
  /** True if a schedule has started the run. */
  isScheduled = false
  /** True if the key of the run's turns is destroyed, so that they cannot be replayed. */
  isErased = false
  /** The key that encrypts the run's turns, once it has received personal data. */
  key: string | undefined
  /** The metadata of the start event, which the run's commands inherit, and its time. */
  metadata: Metadata = {}
  startedMs = 0
  /** Set if the last turn has left the run stopped, even if it may be tried again by now. */
  stop: Stop | undefined
  readonly open = new Map<string, Open>()
  readonly loneSleeps: LoneSleep[] = []
  /** The names of the pending timers. */
  readonly timers = new Set<string>()
  readonly #inbox = new RunInbox()
  #eventMs = 0

  get isStopped(): boolean {
    return this.stop !== undefined && this.timers.has(this.stop.timer)
  }

  isBackingOff = ({ number, retry }: Open): boolean =>
    retry !== undefined && this.timers.has(retryTimer(number, retry.attempts))

  /** Applies the next step. For a turn, it returns that turn with its events filled in, ready for a replay. */
  apply(row: StepRow, step: Reacted): Turn | undefined {
    const { input, received, turn } = step
    this.sequence = row.sequence
    this.isEnded ||= step.ended === true
    this.isOfProcess ||= input.type === 'event' && 'state' in step && received === undefined
    if (input.type === 'timer') this.#fire(input.name, row.sequence)
    for (const name of step.cancelled ?? []) this.timers.delete(name)
    for (const { name } of step.timers ?? []) this.timers.add(name)
    if (received !== undefined)
      this.#inbox.add(row.sequence, { event: received, isNotice: input.type === 'none' })
    // Only the start event changes the state.
    if (received !== undefined && 'state' in step) {
      this.metadata = JSON.parse(row.metadata) as Metadata
      this.isScheduled = received.type === occurrenceType
      // A restore can lose the start of an occurrence, which then starts again with the same id.
      this.startedMs = Date.parse(this.isScheduled ? (received.data as Firing).scheduledFor : received.time)
    }
    return turn && this.#applyTurn(row, step, turn)
  }

  eventAt = (input: number): EventEnvelope | undefined => this.#inbox.eventAt(input)

  /** Fills in the event of an answer that has not been applied yet. */
  withEvent = (answer: Answer): Answer => {
    const event = answer.input === undefined ? undefined : (answer.event ?? this.eventAt(answer.input))
    return event === undefined ? answer : { ...answer, event }
  }

  /** Returns the answers that the stored events and the fired timers give now. Whichever was stored first wins. */
  arrived({ startOn, cancelOn }: Pick<Workflow, 'startOn' | 'cancelOn'>, renamed: RenamedTypes): Answer[] {
    const taken = new Set<number>()
    const find = (isWanted: (received: Received) => boolean) => this.#inbox.oldest(isWanted, taken)
    const hasType = (eventTypes: readonly string[], { event: { aggregate, type } }: Received): boolean =>
      passesSinceRenamed({ eventTypes }, { aggregateType: aggregate.type, type }, renamed)
    if (this.turns === 0) {
      const input = find(one => hasType([startOn], one))
      return input === undefined ? [] : [{ name: '', input }]
    }

    // The notices of a shared aggregate also speak of other people.
    const cancel = find(
      one => hasType(cancelOn, one) && (one.isNotice || one.event.type !== forgottenEventType),
    )
    const answers: Answer[] = []
    const interrupted: string[] = []
    let hasCalls = false
    for (const { start, timedOutAt = Number.POSITIVE_INFINITY } of this.open.values()) {
      hasCalls ||= start.kind !== 'wait'
      if (start.kind !== 'wait') continue
      const { name, types } = start
      const endsAt = Math.min(timedOutAt, cancel ?? Number.POSITIVE_INFINITY)
      const input = find(one => !one.isNotice && hasType(types, one))
      if (input !== undefined && input < endsAt) {
        taken.add(input)
        answers.push({ name, input })
      } else if (endsAt === cancel) interrupted.push(name)
      else if (Number.isFinite(endsAt)) answers.push({ name })
    }
    // Only now is the function certain to await one of the waits. Earlier, the loser of a race could use up the event.
    if (cancel === undefined || hasCalls || answers.length > 0) return this.#inStoredOrder(answers)
    const message = `the run was cancelled by ${this.eventAt(cancel)?.type}`
    const failure = { code: 'cancelled', message, isOutcomeUnknown: false }
    return interrupted.map(name => ({ name, input: cancel, failure }))
  }

  /** The order decides a race between waits. */
  #inStoredOrder(answers: Answer[]): Answer[] {
    const storedAt = ({ name, input }: Answer): number => input ?? this.open.get(name)?.timedOutAt ?? 0
    return answers.sort((a, b) => storedAt(a) - storedAt(b))
  }

  #fire(timer: string, sequence: number): void {
    this.timers.delete(timer)
    const wait = this.open.values().find(({ number }) => waitTimer(number) === timer)
    if (wait !== undefined) wait.timedOutAt = sequence
  }

  #applyTurn({ sequence, index, isErased }: StepRow, step: Reacted, turn: Turn): Turn {
    const { sends = [], timers = [] } = step
    const answers = turn.answers.map(this.withEvent)
    this.turns = turn.number
    this.stop = turn.stop
    this.key ??= step.sealedWith
    this.isErased ||= isErased === true
    this.#noteLoneSleep(answers)
    for (const { name, input, event } of answers) {
      this.open.delete(name)
      if (event !== undefined) this.#eventMs = Math.max(this.#eventMs, Date.parse(event.time))
      if (input !== undefined) this.#inbox.delete(input)
    }
    const delays = new Map(timers.map(({ name, delayMs }) => [name, delayMs]))
    let ordinal = 0
    for (const start of turn.starts) {
      this.starts += 1
      const send = start.kind === 'send' ? sends[ordinal] : undefined
      const command = send && { command: { ...send, sequence, ordinal: ordinal++ } }
      const delayMs = delays.get(waitTimer(this.starts))
      const open = {
        start,
        number: this.starts,
        timeMs: turn.timeMs,
        index,
        eventMs: this.#eventMs,
        ...command,
      }
      this.open.set(start.name, delayMs === undefined ? open : { ...open, delayMs })
    }
    for (const retry of turn.retries ?? []) {
      const open = this.open.get(retry.name)
      if (open !== undefined) open.retry = retry
    }
    return { ...turn, answers }
  }

  #noteLoneSleep([answer]: readonly Answer[]): void {
    if (answer === undefined || answer.failure !== undefined || this.open.size !== 1) return
    const open = this.open.get(answer.name)
    if (open?.start.kind !== 'wait' || open.start.types.length > 0) return
    this.loneSleeps.push({ timeMs: open.timeMs, index: open.index, delayMs: open.delayMs ?? 0 })
  }
}
