// Handles one event for an activity, page by page: it looks for a recorded result, otherwise calls or gives up and
// records that, and then sends the commands. The event counts as handled only after all of that, so a new leader
// repeats exactly the steps that are missing.

import { fullMessage, messageOf } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { isReadablePersonal } from '../../core/events/personal-fields.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { locatedMessage } from '../../core/failures/located-message.ts'
import { durationMs } from '../../core/text/delay.ts'
import type { DerivedRecord } from '../../store/derived-subjects.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { pause } from '../../time/waiting.ts'
import { retryDelayMs } from '../blame.ts'
import { unknownAfterErasure, unknownKey } from '../dead-letters/reasons.ts'
import type { HandlerSettings } from '../handler/define-handler.ts'
import type { HandlerRuntime } from '../handler/handler-runtime.ts'
import type { OnLoad } from '../handler/read-context.ts'
import type { CallHandler, HandlerCall } from '../handler/run-handler.ts'
import { sendTimeoutMs } from '../process/process-sends.ts'
import { metadataOf } from '../process/process-waiting.ts'
import { type LaneTurn, Postponed, readmit } from '../reactions/concurrent/lane-turn.ts'
import { readAgain } from '../reactions/cursor/read-again.ts'
import { adviceOf, withAdvice } from '../reactions/lane/call-errors.ts'
import type { CallGate } from '../reactions/lane/call-gate.ts'
import type { PageProgress } from '../reactions/lane/lane-state.ts'
import type { PerformContext, ReactionEnvironment } from '../reactions/reaction.ts'
import { idempotencyKeyOf } from '../reactions/restores.ts'
import { type CallResult, invalidResult } from './activity-result.ts'
import {
  type ActivityStep,
  activityInstance,
  activityProcess,
  callingId,
  endId,
  type FoundStep,
  instanceOfAggregate,
  isFinalRemoval,
  lateResultId,
  resultId,
  sentId,
} from './activity-steps.ts'
import type { GiveUpReason } from './define-activity.ts'
import { listLateResult, type SendContext, sendResult } from './send-result.ts'
import { createStepStore, type StepStore } from './step-store.ts'

/** If a call has waited longer than this since the lookup of its result, the lookup is repeated. */
const lookupFreshMs = 1000

/** The error that an activity gives up on. `keys` are those of the personal data that it may quote. */
interface Failure {
  readonly message: string
  readonly logged?: string
  readonly keys: readonly string[]
}

const erasedFailure: Failure = { message: 'the error was erased with the data of a person', keys: [] }

export interface ActivityInit {
  readonly settings: () => HandlerSettings
  readonly call: CallHandler
  readonly gate: CallGate
  readonly runtime: HandlerRuntime
  readonly environment: ReactionEnvironment
  readonly brokenSince: SendContext['brokenSince']
}

/** Rejects with the error of the call, or with {@link Postponed} if something else failed. */
export async function performActivity(
  init: ActivityInit,
  row: StoredEvent,
  context: PerformContext,
  turn: LaneTurn,
): Promise<void> {
  const { environment } = init
  const current = environment.wasErased(row) ? await orPostponed(readAgain(environment, row)) : row
  if (current !== undefined) await new ActivityRun(init, current, context, turn).run()
}

/** `signal` stops the sending. */
export function sendContextOf(
  init: ActivityInit,
  row: StoredEvent,
  { signal, markPersonal }: Pick<PerformContext, 'signal'> & Partial<Pick<PerformContext, 'markPersonal'>>,
): SendContext {
  const { environment, runtime, call, brokenSince } = init
  const { formerly, activity, startFrom, backfill } = init.settings()
  const event = toEventEnvelope(row)
  const instance = activityInstance(formerly, event)
  return {
    environment,
    process: activityProcess(formerly),
    steps: createStepStore({ environment, instance, row, closed: runtime.closed }),
    signal,
    isPersonal: row.key !== undefined,
    replays: startFrom === 'beginning' || backfill === true || backfill.length > 0,
    markPersonal,
    senders: runtime.senders,
    brokenSince,
    rejected:
      activity?.hasRejected === true
        ? rejection => decide({ call, runtime }, event, { type: 'rejected', rejection })
        : undefined,
  }
}

/** Calls `onGiveUp` or `rejected`, which receive no context. */
const decide = async (
  { call, runtime }: Pick<ActivityInit, 'call' | 'runtime'>,
  event: EventEnvelope,
  task: NonNullable<HandlerCall['task']>,
): Promise<CallResult> =>
  (await call({ event, task, idempotencyKey: '', attempt: 1 }, runtime.closed)) ?? { sends: [] }

/** Ends the instances of an aggregate that has ended or was deleted. Retention then removes them. */
export async function endInstances(
  { settings, environment }: ActivityInit,
  event: EventEnvelope,
): Promise<void> {
  if (!isFinalRemoval(event)) return
  const { formerly } = settings()
  for (const aggregate of [
    instanceOfAggregate(formerly, event.aggregate),
    activityInstance(formerly, event),
  ]) {
    const envelope = {
      aggregate,
      command: { type: 'End', data: {} },
      commandId: endId(formerly),
      metadata: {},
    }
    await orPostponed(environment.send(envelope, { timeoutMs: sendTimeoutMs, signal: undefined }))
  }
}

/** A failure of the cluster is no failure of the call, and must not use up its attempts. */
const orPostponed = <Result>(work: Promise<Result>): Promise<Result> =>
  work.catch((error: unknown) => {
    throw error instanceof Postponed ? error : new Postponed(fullMessage(error))
  })

class ActivityRun {
  readonly #init: ActivityInit
  readonly #row: StoredEvent
  readonly #event: EventEnvelope
  readonly #context: PerformContext
  readonly #turn: LaneTurn
  readonly #settings: HandlerSettings
  readonly #sending: SendContext
  readonly #steps: StepStore
  /** The wall-clock time after which no call starts. */
  readonly #deadlineMs: number
  #progress: PageProgress
  #lookedUpMs = 0
  /** The step of the page before the current one, if this run has seen it. */
  #previous: FoundStep | undefined

  constructor(init: ActivityInit, row: StoredEvent, context: PerformContext, turn: LaneTurn) {
    const { environment } = init
    this.#init = init
    this.#row = row
    this.#event = toEventEnvelope(row)
    this.#context = context
    this.#turn = turn
    this.#settings = init.settings()
    this.#sending = sendContextOf(init, row, context)
    this.#steps = this.#sending.steps
    const giveUpAfter = this.#settings.activity?.giveUpAfter
    this.#deadlineMs =
      giveUpAfter === undefined ? Number.POSITIVE_INFINITY : row.timeMs + durationMs(giveUpAfter)
    this.#progress = turn.progress ?? { pages: 0, commands: 0, startedMs: environment.clock.wallTime() }
  }

  async run(): Promise<void> {
    this.#turn.retryBy(this.#giveUpMs)
    let step = await this.#find(this.#page)
    for (;;) {
      step ??= await this.#obtain()
      this.#previous = step
      const { cursor, sends = [] } = step
      if (step.isErased === true && step.erasable !== undefined) {
        if (await this.#has(sentId(this.#sending.process, step.sequence))) return
        // Only a recorded next page shows that nothing is lost. Otherwise giving up takes the place of that page.
        const { pages, commands, startedMs } = this.#progress
        this.#progress = { pages: pages + 1, commands, startedMs }
        step = await this.#find(this.#page)
        continue
      }
      if (step.isErased === true)
        this.#warn('its result is lost, because the subject of the event was forgotten')
      if (cursor !== undefined) this.#turn.report(this.#progress)
      // A page is recorded only after the commands of the page before it have outcomes.
      const next: FoundStep | undefined = cursor === undefined ? undefined : await this.#find(this.#page + 1)
      if (next === undefined) await this.#send(step)
      if (cursor === undefined) return
      const { pages, commands, startedMs } = this.#progress
      this.#progress = { pages: pages + 1, commands: commands + sends.length, startedMs, cursor }
      this.#turn.report(this.#progress)
      step = next
    }
  }

  get #page(): number {
    return this.#progress.pages + 1
  }

  /** A call that started just in time may still be running on another node until then. */
  get #giveUpMs(): number {
    return this.#deadlineMs + this.#settings.timeoutMs
  }

  get #attemptsMax(): number {
    return this.#settings.activity?.attemptsMax ?? Number.POSITIVE_INFINITY
  }

  #idOf(page: number): string {
    return resultId(this.#settings.formerly, this.#event.id, page, this.#context.restore)
  }

  async #find(page: number): Promise<FoundStep | undefined> {
    const found = await orPostponed(this.#steps.find(this.#idOf(page)))
    this.#lookedUpMs = this.#init.environment.clock.now()
    return found
  }

  async #has(commandId: string): Promise<boolean> {
    return (await orPostponed(this.#steps.find(commandId))) !== undefined
  }

  get #callingId(): string {
    return callingId(this.#settings.formerly, this.#event.id, this.#page, this.#context.restore)
  }

  async #send(step: FoundStep): Promise<void> {
    const { environment, runtime } = this.#init
    await orPostponed(sendResult(this.#sending, step)).catch((error: unknown) => {
      const isOnlyCopy =
        step.erasable !== undefined && step.key !== undefined && environment.derived.isDestroyed(step.key)
      if (!isOnlyCopy) throw error
      const sending = { ...this.#sending, signal: runtime.closed }
      return this.#insist('its erased result is not sent yet', () => sendResult(sending, step))
    })
  }

  /** Whether an erasure has made it impossible to repeat a call that may have taken effect, or to continue its pages. */
  async #isOutcomeLost(): Promise<boolean> {
    if (this.#page > 1 && this.#progress.cursor === undefined) return true
    return this.#row.isErased === true && (await this.#has(this.#callingId))
  }

  /** Returns the step of the current page, which was not recorded at the last lookup. */
  async #obtain(): Promise<FoundStep> {
    const { environment, runtime, gate } = this.#init
    const { clock } = environment
    const turn = this.#turn
    const id = this.#idOf(this.#page)
    if (this.#page > 1) this.#previous ??= await orPostponed(this.#steps.find(this.#idOf(this.#page - 1)))
    // This node may have lost and regained the leadership during a call.
    const running = runtime.calls.get(id)
    const earlier = running && (await running.catch(() => undefined))
    if (earlier !== undefined) return earlier
    if (!turn.isDropped() && turn.attempt() > this.#attemptsMax)
      return await this.#giveUp('exhausted', this.#lastFailure(`${this.#attemptsMax} attempts have failed`))
    const isExpired = clock.wallTime() > this.#deadlineMs
    if (!turn.isDropped() && !isExpired && (await this.#isOutcomeLost()))
      // The node that made the call may still record its result, or send it from memory.
      throw turn.waitedFor === 'giving-up'
        ? withAdvice(new Error(unknownAfterErasure), { never: 'invalid-result' })
        : new Postponed(unknownAfterErasure, { delayMs: this.#settings.timeoutMs, waitsFor: 'giving-up' })
    const release = turn.isDropped() || isExpired ? undefined : await turn.enter(gate, this.#deadlineMs)
    if (release !== undefined) {
      const calling = this.#callAndRecord(release)
      runtime.calls.set(id, calling)
      const step = await calling.finally(() => runtime.calls.delete(id))
      if (step !== undefined) return step
    }
    if (turn.isDropped())
      return await this.#giveUp('dropped', this.#lastFailure('an operator dropped the event'))
    turn.throwIfHalted()
    const text = `giveUpAfter (${this.#settings.activity?.giveUpAfter}) has passed`
    const delayMs = this.#giveUpMs - clock.wallTime()
    if (delayMs > 0)
      throw new Postponed(`${text}, and a call may still be running elsewhere`, {
        delayMs,
        waitsFor: 'giving-up',
      })
    return await this.#giveUp('expired', this.#lastFailure(text))
  }

  #lastFailure(fallback: string): Failure {
    const { lastMessage: message, lastKeys } = this.#turn
    return message === undefined
      ? { message: fallback, keys: [] }
      : { message, keys: lastKeys.filter(key => key !== unknownKey) }
  }

  /** A cursor may hold what the previous page has loaded, so the pages of an event share their derived key. */
  #openRecord(): DerivedRecord {
    const row = this.#row
    return this.#init.environment.derived.open({
      holder: this.#steps.instance,
      partition: this.#context.partition,
      key: this.#previous?.isErased === true ? undefined : this.#previous?.derivedKey,
      fallbackKey: isReadablePersonal(row) ? row.key : undefined,
    })
  }

  /**
   * Returns undefined if the event expired or was dropped before the call could start. The slot is freed as soon as the
   * call ends.
   */
  async #callAndRecord(release: () => void): Promise<FoundStep | undefined> {
    const { environment, runtime, call, gate } = this.#init
    const { clock, traceHandler } = environment
    const event = this.#event
    const beganMs = clock.wallTime()
    let traceparent: string | undefined
    let result: CallResult | undefined
    using record = this.#openRecord()
    const loaded = new Set<string>()
    const onLoad: OnLoad = async keys => {
      if (!(await record.link(keys))) return false
      for (const key of keys) loaded.add(key)
      this.#context.markPersonal(keys)
      return true
    }
    if (record.key !== undefined) this.#context.markPersonal([record.key])
    try {
      if (environment.wasErased(this.#row))
        throw new Postponed('its subject was forgotten while it waited', { delayMs: 0 })
      // After an erasure, this step tells a call with an unknown outcome from one that was never made.
      if (this.#row.personal?.length)
        await orPostponed(this.#steps.note(this.#callingId, { calling: event.id }))
      const found = clock.now() - this.#lookedUpMs > lookupFreshMs ? await this.#find(this.#page) : undefined
      if (found !== undefined) return found
      if (this.#turn.isDropped()) return undefined
      this.#turn.throwIfHalted()
      const calling = (span: string | undefined): ReturnType<CallHandler> => {
        traceparent = span
        return call(
          { ...this.#callOf(), traceparent, notAfterMs: this.#deadlineMs },
          runtime.closed,
          () => readmit(gate, this.#context.halt, this.#turn, this.#deadlineMs),
          onLoad,
        )
      }
      result = await traceHandler(this.#settings.name, event, calling)
    } catch (error) {
      // No backoff follows the last attempt, because the next turn gives up.
      if (this.#turn.attempt() >= this.#attemptsMax) this.#turn.retryBy(0)
      if (adviceOf(error)?.never !== 'permanent' || this.#settings.activity?.hasOnGiveUp !== true) throw error
      return this.#giveUp('permanent', {
        message: fullMessage(error),
        logged: locatedMessage(error),
        keys: [...loaded],
      })
    } finally {
      release()
    }
    if (result === undefined) return undefined
    if (result.cursor !== undefined && result.cursor === this.#progress.cursor)
      throw invalidResult('handle returned the cursor that it received, so its pages would never end')
    const metadata = { ...metadataOf(event), ...(traceparent === undefined ? {} : { traceparent }) }
    const step = this.#stepOf(result, record)
    const winner = await this.#steps.record(this.#idOf(this.#page), step, metadata)
    if (winner.gaveUp !== undefined || winner.sequence === 0) {
      this.#warn('its call returned after the activity had given up')
      const id = lateResultId(this.#settings.formerly, event.id, beganMs)
      const late = await this.#steps.record(id, { ...step, isLate: true }, metadata)
      await this.#insist('its late result is not listed yet', () => listLateResult(this.#sending, late))
    }
    return winner
  }

  /** Retries until this node closes, because no other node can do the work. */
  async #insist(warning: string, work: () => Promise<void>): Promise<void> {
    const { environment, runtime } = this.#init
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await work()
      } catch (error) {
        runtime.closed.throwIfAborted()
        if (attempt === 1) this.#warn(`${warning}: ${messageOf(error)}`)
        await pause(environment.clock, retryDelayMs(attempt), runtime.closed)
      }
    }
  }

  /** Giving up competes for the same step as a result, which wins if it was recorded first. */
  async #giveUp(code: GiveUpReason['code'], failure: Failure): Promise<FoundStep> {
    using record = this.#openRecord()
    const isReadable = await orPostponed(record.link(failure.keys))
    const { message, logged = message } = isReadable ? failure : erasedFailure
    const { cursor } = this.#progress
    const reason = { code, message, ...(cursor === undefined ? {} : { cursor }) }
    const result = await decide(this.#init, this.#event, { type: 'onGiveUp', reason }).catch(
      (error: unknown) => {
        throw invalidResult(`onGiveUp failed (${code}): ${locatedMessage(error)}`)
      },
    )
    const step = { ...this.#stepOf(result, record), gaveUp: code }
    const winner = await this.#steps.record(this.#idOf(this.#page), step, metadataOf(this.#event))
    if (winner.gaveUp !== undefined) this.#warn(`gave up (${winner.gaveUp}): ${logged}`)
    return winner
  }

  #callOf(): HandlerCall {
    const event = this.#event
    const key = idempotencyKeyOf(this.#settings.formerly, event.id, this.#context.restore)
    const idempotencyKey = this.#page === 1 ? key : `${key}:page-${this.#page}`
    return { event, idempotencyKey, attempt: this.#turn.attempt(), cursor: this.#progress.cursor }
  }

  #stepOf({ sends, cursor }: CallResult, { key: derivedKey }: DerivedRecord): ActivityStep {
    const { id, type } = this.#event
    const { lastRestore: restore } = this.#turn
    return {
      input: { type: 'event', id, event: type },
      ...(this.#page === 1 ? {} : { page: this.#page }),
      ...(sends.length === 0 ? {} : { sends }),
      ...(cursor === undefined ? {} : { cursor }),
      ...(restore === undefined ? {} : { restore }),
      ...(derivedKey === undefined || (sends.length === 0 && cursor === undefined) ? {} : { derivedKey }),
    }
  }

  #warn(text: string): void {
    const { name } = this.#settings
    const { id } = this.#event
    this.#init.environment.log.warn({ activity: name, event: id }, `activity ${name}: event ${id}: ${text}`)
  }
}
