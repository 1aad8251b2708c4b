// Tracks the steps and commands of one run from their first attempt until a turn has recorded their outcome.
import { invariant } from '../../../core/assert.ts'
import type { StepSettings } from './create-flow.ts'
import {
  type CallContext,
  type CallOutcome,
  type CallProgress,
  callStep,
  type Failures,
  sendCommand,
} from './run-calls.ts'
import type { Open } from './run-record.ts'
import type { TurnInput } from './turn-step.ts'
import type { Answer, Stop } from './turns.ts'

/** The further calls of a run start as these finish. */
const callsMax = 100

/** The outcomes that one turn records. */
export interface Outcomes extends Pick<TurnInput, 'retries'> {
  readonly answers: Answer[]
  readonly stop: Stop | undefined
  /** The size of the answers. */
  readonly bytes: number
  /** The names of the calls. */
  readonly names: readonly string[]
}

const withAttempts = (outcome: CallOutcome, { attempts }: Failures): CallOutcome =>
  outcome.type === 'answer' && attempts > 0
    ? { ...outcome, answer: { ...outcome.answer, attempts } }
    : outcome

export class OpenCalls {
  readonly #context: CallContext
  readonly #onChange: () => void
  readonly #running = new Set<string>()
  /** By name, in the order in which the calls have ended. */
  readonly #outcomes = new Map<string, CallOutcome>()
  readonly #failures = new Map<string, Failures>()
  /** A call reports the failures of its code as outcomes, so this is a bug of the node. */
  #error: { readonly cause: unknown } | undefined

  constructor(context: CallContext, onChange: () => void) {
    this.#context = context
    this.#onChange = onChange
  }

  get isIdle(): boolean {
    return this.#running.size + this.#outcomes.size === 0
  }

  get hasOutcomes(): boolean {
    return this.#outcomes.size > 0
  }

  get progress(): readonly CallProgress[] {
    return [...this.#running].map(name => ({ name, attempts: 0, ...this.#failures.get(name) }))
  }

  /** Returns the recorded calls that nobody makes, as far as there is room for them. An ended run only sends commands. */
  due(): readonly Open[] {
    const { record } = this.#context
    const isDue = (open: Open): boolean =>
      (record.isEnded ? open.command !== undefined : open.start.kind !== 'wait') &&
      !this.#running.has(open.start.name) &&
      !this.#outcomes.has(open.start.name) &&
      !record.isBackingOff(open)
    return record.open
      .values()
      .filter(isDue)
      .take(callsMax - this.#running.size)
      .toArray()
  }

  begin(open: Open, settings: StepSettings | undefined): void {
    const { start, command, retry } = open
    const failures = this.#failures.getOrInsert(start.name, {
      attempts: retry?.attempts ?? 0,
      message: retry?.message,
    })
    const call = async (): Promise<CallOutcome | undefined> => {
      if (command !== undefined) return await sendCommand(this.#context, { ...open, command }, failures)
      invariant(settings !== undefined, 'a function that fits its record has asked for each open step')
      return await callStep(this.#context, open, { settings, failures })
    }
    this.#running.add(start.name)
    call()
      .then(
        outcome => outcome && this.#outcomes.set(start.name, withAttempts(outcome, failures)),
        (cause: unknown) => (this.#error = { cause }),
      )
      .finally(() => {
        this.#running.delete(start.name)
        this.#onChange()
      })
  }

  /** Returns the oldest outcomes, until they exceed this size. They stay here until they are recorded. */
  outcomes(bytesMax: number): Outcomes {
    const taken: [string, CallOutcome][] = []
    let bytes = 0
    for (const entry of this.#outcomes) {
      bytes += JSON.stringify(entry[1]).length
      taken.push(entry)
      if (bytes > bytesMax) break
    }
    const outcomes = taken.map(([, outcome]) => outcome)
    return {
      answers: outcomes.flatMap(one => (one.type === 'answer' ? one.answer : [])),
      retries: outcomes.filter(one => one.type === 'retry'),
      stop: outcomes.find(one => one.type === 'stop')?.stop,
      bytes,
      names: taken.map(([name]) => name),
    }
  }

  /** Call it once a turn has recorded the outcomes of these calls. */
  forget(names: readonly string[]): void {
    for (const name of names) {
      this.#outcomes.delete(name)
      this.#failures.delete(name)
    }
  }

  /** Drops the outcomes that no turn can record any more: those of calls that are answered, and of an ended run's steps. */
  dropObsolete(): void {
    const { record } = this.#context
    const error = this.#error
    this.#error = undefined
    if (error !== undefined) throw error.cause
    const isNeeded = (open: Open | undefined): boolean =>
      (record.isEnded ? open?.command : open) !== undefined
    this.forget([...this.#outcomes.keys()].filter(name => !isNeeded(record.open.get(name))))
  }
}
