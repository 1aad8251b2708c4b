// Runs the function of one run, one answer at a time. It stores nothing, and calls a step only when it is asked to. The same
// code serves a live run, a replay after a failover, the release gate and `check`.
//
// A replay compares what the function asks for with what the record holds, by name. `#unrecorded` has what only the function
// knows, and `#unasked` what only the record knows. At the end of a replay, the first is new work, and the second a misfit.

import { randomOf } from '../../../core/code/replayed.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { toJson } from '../../../core/json/json.ts'
import { checkDepth } from '../../../core/json/json-depth.ts'
import { checkEncodable, leastJsonBytes } from '../../../core/json/json-size.ts'
import { checkBytes, limits } from '../../../core/limits.ts'
import { invalidResult } from '../../activity/activity-result.ts'
import { adviceOf } from '../../reactions/lane/call-errors.ts'
import { type Callbacks, createFlow, type Request, type StepSettings } from './create-flow.ts'
import { FlowError, type FlowFailure, type RunState, type StepContext } from './flow.ts'
import { isolate, RunContext } from './run-context.ts'
import type { Answer, Start, Turn } from './turns.ts'
import { occurrenceType, type Workflow } from './workflow.ts'

export const resultBytesMax = 256 * 1024
export const messageCharactersMax = 2000
/** A longer run would take too long to replay. */
const turnsMax = 100_000

export type PlayedTurn = Pick<Turn, 'timeMs' | 'version' | 'answers' | 'starts'>

type End = Extract<RunState, { readonly status: 'finished' | 'failed' }>

/** What the function has done beyond its record. */
export type Progress =
  | {
      readonly type: 'waiting'
      readonly requests: readonly Request[]
      /** The settings of the recorded steps that are unfinished. Only the first progress of an execution has them. */
      readonly settings: readonly (readonly [string, StepSettings])[]
      /** The step whose failure waits for the other calls. */
      readonly heldBack?: string | undefined
    }
  | { readonly type: 'ended'; readonly state: End }
  | { readonly type: 'stopped'; readonly reason: string }

interface Waiter extends Callbacks, PromiseWithResolvers<unknown> {
  readonly request: Request
  /** The name without the number of a repetition. */
  readonly givenName: string
}

const moveIntoStep = 'Move it into flow.step'

export class Execution {
  readonly #workflow: Workflow
  readonly #id: string
  readonly #context: RunContext
  readonly #waiters = new Map<string, Waiter>()
  /** The number of uses of each name. */
  readonly #uses = new Map<string, number>()
  readonly #unrecorded = new Map<string, Request>()
  readonly #unasked = new Map<string, Start>()
  /** A finished step of the record that the function has not asked for. */
  #skipped: string | undefined
  /** The finished steps and commands that the function has not asked for. Their names have used up their keys and ids. */
  readonly #skippedCalls = new Set<string>()
  /** The failures that wait until no call is unfinished, so that a compensation overtakes none. */
  readonly #heldBack: { readonly waiter: Waiter; readonly error: FlowError }[] = []
  /** The number of steps and commands without an answer. */
  #calls = 0
  #turns = 0
  #timeMs = 0
  #drawn = 0
  #isInTurn = false
  #hasReported = false
  #end: End | undefined
  /** The first bug. From then on, the function receives nothing. */
  #bug: string | undefined
  /** Set once a step has used `flow`. */
  #nested: string | undefined

  constructor(workflow: Workflow, id: string) {
    this.#workflow = workflow
    this.#id = id
    const values = {
      timeMs: () => this.#timeMs,
      random: () => randomOf(`${++this.#drawn}/${workflow.name}/${id}`),
      refuse: (name: string) => {
        this.#bug ??= `the function calls ${name}, which would differ in every replay. ${moveIntoStep}`
        throw new Error(this.#bug)
      },
    }
    this.#context = new RunContext(values, () => {
      this.#bug ??= `the function calls fetch, which every replay would repeat. ${moveIntoStep}`
    })
  }

  /** Plays recorded turns, or a new one, which has no starts yet. */
  async play(turns: readonly PlayedTurn[]): Promise<void> {
    using _ = isolate()
    this.#isInTurn = true
    for (const { timeMs, version = 1, answers, starts } of turns) {
      this.#turns += 1
      this.#timeMs = timeMs
      for (const answer of answers) {
        if (this.#bug !== undefined) break
        if (answer.name === '') this.#begin(answer, version)
        else this.#deliver(answer)
        await this.#context.drain()
        while (this.#throwHeldBack()) await this.#context.drain()
      }
      for (const start of starts) this.#match(start)
    }
    this.#isInTurn = false
  }

  /** The caller must record the requests, or else discard the execution. */
  takeProgress(): Progress {
    const reason = this.#bug ?? this.#misfit()
    if (reason !== undefined) return stopped(reason)
    const requests = [...this.#unrecorded.values()]
    // The commands may share one large value, which the node would receive once for each.
    const sends = requests.map(({ send }) => send)
    if (leastJsonBytes(sends, limits.dataBytesMax) > limits.dataBytesMax)
      return stopped(
        `the turn cannot be stored, because its commands have more than ${limits.dataBytesMax} bytes together. Await some before you send the others`,
      )
    const recorded = this.#hasReported ? [] : [...this.#waiters.values()]
    this.#unrecorded.clear()
    this.#skipped = undefined
    this.#hasReported = true
    if (this.#end !== undefined && this.#calls === 0) return this.#endAs(this.#end)
    if (this.#waiters.size === 0)
      return stopped(`the function awaits something that is not part of flow. ${moveIntoStep}`)
    if (this.#turns >= turnsMax)
      return stopped(
        `the run has taken ${turnsMax} turns. Use a process manager or a schedule for work without an end`,
      )
    const settings = recorded.flatMap(({ request: one }) =>
      one.settings ? [[one.name, one.settings] as const] : [],
    )
    return { type: 'waiting', requests, settings, heldBack: this.#heldBack[0]?.error.step }
  }

  /** Whether the function has asked for this step, and has no answer. */
  has(name: string): boolean {
    return this.#waiters.get(name)?.call !== undefined
  }

  /** Makes one attempt at a step, and returns its result as JSON. Throws {@link invalidResult} for a bug. */
  async call(name: string, context: StepContext): Promise<unknown> {
    const { call, givenName } = this.#waiters.get(name) as Required<Waiter>
    const { callStep } = this.#workflow
    const attempt = async () =>
      await (callStep === undefined
        ? call(context)
        : callStep({ name: givenName, run: this.#id, call }, context))
    const result = await attempt().finally(() => {
      if (this.#nested !== undefined) throw invalidResult(this.#nested)
    })
    try {
      return toResult(result, `the result of step ${name}`)
    } catch (error) {
      throw invalidResult(messageOf(error))
    }
  }

  #begin({ event }: Answer, version: number): void {
    const workflow = this.#workflow
    if (version > workflow.version) {
      this.#bug = `the run has version ${version}, and this code has version ${workflow.version}`
      return
    }
    const asker = { workflow, id: this.#id, version, ask: this.#ask.bind(this) }
    const start = structuredClone(event?.type === occurrenceType ? event.data : event)
    void this.#context.run(async () => {
      try {
        const result = await workflow.run(start, createFlow(asker))
        this.#end = { status: 'finished', result: toResult(result, 'the result of the run') }
      } catch (error) {
        const failure = failureOf(error)
        if (failure === undefined) this.#bug ??= `the function threw: ${locatedMessage(error)}`
        else this.#end = { status: 'failed', error: failure }
      }
      if (!this.#isInTurn)
        this.#bug ??= `the function awaits something that is not part of flow. ${moveIntoStep}`
    })
  }

  #ask(build: () => Request, callbacks: Callbacks = {}): Promise<unknown> {
    if (!this.#context.isCurrent) {
      this.#nested = 'a step uses flow. Steps do not nest: let the step return, and use flow in the function'
      throw invalidResult(this.#nested)
    }
    const waiting = Promise.withResolvers<unknown>()
    try {
      const given = build()
      if (!this.#isInTurn)
        this.#bug ??= `"${given.name}" follows an await that is not part of flow. Move that into flow.step`
      const request = { ...given, name: this.#uniqueName(given.name) }
      if (this.#skippedCalls.has(request.name))
        this.#bug ??= `the run has finished "${request.name}" earlier, and the code asks for it only now. It may be the same call or another one`
      this.#waiters.set(request.name, { ...waiting, ...callbacks, request, givenName: given.name })
      this.#unrecorded.set(request.name, request)
      if (request.kind !== 'wait') this.#calls += 1
      const recorded = this.#unasked.get(request.name)
      if (recorded !== undefined) this.#match(recorded)
    } catch (error) {
      // The promise stays pending, so that `catch` does not compensate for a bug.
      this.#bug ??= locatedMessage(error)
    }
    return waiting.promise
  }

  #uniqueName(name: string): string {
    const use = (this.#uses.get(name) ?? 0) + 1
    this.#uses.set(name, use)
    return use === 1 ? name : this.#uniqueName(`${name}#${use}`)
  }

  #match(recorded: Start): void {
    const { name, kind } = recorded
    const asked = this.#unrecorded.get(name)
    if (asked === undefined) return void this.#unasked.set(name, recorded)
    this.#unrecorded.delete(name)
    this.#unasked.delete(name)
    if (asked.kind !== kind)
      this.#bug ??= `the run has recorded "${name}" as a ${kind}, but the code asks for a ${asked.kind}`
  }

  #deliver(answer: Answer): void {
    const { name, failure } = answer
    // If a repeated step is missing, the others of its name may have received the wrong answers, so it stays a misfit.
    const unasked = /#\d+$/.test(name) ? undefined : this.#unasked.get(name)
    if (unasked !== undefined) {
      this.#unasked.delete(name)
      this.#skipped ??= name
      if (unasked.kind !== 'wait') this.#skippedCalls.add(name)
    }
    const waiter = this.#waiters.get(name)
    if (waiter === undefined) return
    this.#waiters.delete(name)
    if (waiter.request.kind !== 'wait') this.#calls -= 1
    if (failure === undefined) waiter.resolve(resultOf(answer))
    else if (waiter.isTried === true) {
      const { isOutcomeUnknown: _, ...rejection } = structuredClone(failure)
      waiter.resolve({ type: 'rejected', ...rejection })
    } else this.#heldBack.push({ waiter, error: new FlowError({ ...structuredClone(failure), step: name }) })
  }

  /** Returns whether the function has received a failure. */
  #throwHeldBack(): boolean {
    const failures = this.#calls > 0 || this.#bug !== undefined ? [] : this.#heldBack.splice(0)
    for (const { waiter, error } of failures) waiter.reject(error)
    return failures.length > 0
  }

  #misfit(): string | undefined {
    const [[unasked], [asked]] = [this.#unasked.keys(), this.#unrecorded.keys()]
    const instead = asked === undefined ? '' : `, and asks for "${asked}" instead`
    if (unasked !== undefined && this.#skipped === undefined)
      return `the run is at "${unasked}", but the code does not get there${instead}`
    // What the code asks for may be the skipped step under another name, which would be called a second time.
    const hasDiverged = unasked !== undefined || asked !== undefined || this.#end !== undefined
    if (this.#skipped === undefined || !hasDiverged) return undefined
    return `the run has finished "${this.#skipped}", but the code does not get there${instead}`
  }

  /** A failure that nobody has awaited replaces the result. A cancelled wait that nobody awaits is no failure. */
  #endAs(end: End): Progress {
    const unhandled = this.#context.unhandled()
    const bug = unhandled.findIndex(error => failureOf(error) === undefined)
    if (bug >= 0)
      return stopped(`a promise that nobody awaits was rejected: ${locatedMessage(unhandled[bug])}`)
    const error = unhandled.map(failureOf).find(failure => failure?.code !== 'cancelled')
    return { type: 'ended', state: error && end.status === 'finished' ? { status: 'failed', error } : end }
  }
}

const stopped = (reason: string): Progress => ({
  type: 'stopped',
  reason: reason.slice(0, messageCharactersMax),
})

function toResult(value: unknown, what: string): unknown {
  checkEncodable(`${what} has`, value, resultBytesMax)
  const result = toJson(value, what)
  const json = JSON.stringify(result) ?? ''
  checkBytes(what, json, resultBytesMax)
  checkDepth(json, what)
  return result
}

/** Returns a copy, because the answer may be stored after the function has changed its value. */
function resultOf({ name, value, sent, event }: Answer): unknown {
  if (sent === undefined) return structuredClone(event ?? value)
  if (sent.events !== undefined) return { type: 'accepted', ...structuredClone(sent) }
  return Object.defineProperty({ type: 'accepted', ...sent }, 'events', {
    get() {
      const text = `the events of "${name}" exceed ${resultBytesMax} bytes, and are not recorded. Load the aggregate in a step`
      throw new GlynError('MESSAGE_TOO_LARGE', text)
    },
  })
}

/** Returns undefined for an error that is a bug. */
function failureOf(error: unknown): FlowFailure | undefined {
  const isFlowError = error instanceof FlowError
  if (!isFlowError && adviceOf(error)?.never !== 'permanent') return undefined
  const message = messageOf(error).slice(0, messageCharactersMax)
  if (!isFlowError) return { code: 'permanent', message, isOutcomeUnknown: false }
  const { code, step, isOutcomeUnknown, details } = error
  return {
    code,
    message,
    isOutcomeUnknown,
    ...(step !== undefined && { step }),
    ...(details !== undefined && { details }),
  }
}
