// Makes the attempts at one step or command of a run, until there is something to record.
import { type Outcome, type RejectedAt, reasonNotKept } from '../../../core/aggregate/outcome.ts'
import { answeredBeforeRestore, causationName } from '../../../core/aggregate/system-types.ts'
import { messageOf } from '../../../core/errors.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { skippingClock } from '../../../time/skipping-clock.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import { backoffMs, pause } from '../../../time/waiting.ts'
import { tenantOf } from '../../reactions/backlogs/owner-shares.ts'
import { adviceOf } from '../../reactions/lane/call-errors.ts'
import { withRestore } from '../../reactions/restores.ts'
import { outputId } from '../derived-id.ts'
import { removalOf } from '../imported-ids.ts'
import { sendTimeoutMs } from '../process-sends.ts'
import type { StepSettings } from './create-flow.ts'
import { messageCharactersMax, resultBytesMax } from './execution.ts'
import { giveUpStart } from './give-up-time.ts'
import { upcastTurn } from './replayed-turns.ts'
import type { RunPrivacy } from './run-privacy.ts'
import type { Open, RunRecord } from './run-record.ts'
import type { RunScope } from './run-scope.ts'
import { type Answer, type Retry, reportedAttempts, type Stop, stopTimer, type Turn } from './turns.ts'

const backoff = { backoffMsMin: 100, backoffMsMax: 600_000 }
/** A longer delay waits for a timer, so that an outage of a provider occupies no lane. */
const inMemoryMsMax = 2000

/** What a call leaves for the next turn to record. */
export type CallOutcome =
  | { readonly type: 'answer'; readonly answer: Answer }
  | { readonly type: 'retry'; readonly retry: Retry; readonly delayMs: number }
  | { readonly type: 'stop'; readonly stop: Stop }

/** The failed attempts at a call since its last recorded retry. They outlast a pause and a replay. */
export interface Failures {
  attempts: number
  message?: string | undefined
  /** What the call is doing, for `story`. A backoff lasts until the wall-clock time `dueMs`. */
  phase?: 'limit' | 'call' | 'backoff'
  dueMs?: number
}

export type CallProgress = Readonly<Failures & { name: string }>

export interface CallContext {
  readonly scope: RunScope
  readonly id: string
  readonly record: RunRecord
  readonly privacy: RunPrivacy
  /** Aborted while no attempt may start. */
  readonly halt: AbortSignal
  /** Returns the execution that has replayed the whole record, if there is one. */
  execution(): number | undefined
  /** Called if the thread no longer has this execution. */
  onLost(execution: number): void
  /** Returns all recorded turns. */
  turns(): Promise<readonly Turn[]>
}

const failed = (name: string, code: string, message: string): CallOutcome => ({
  type: 'answer',
  answer: { name, failure: { code, message, isOutcomeUnknown: code !== 'permanent' } },
})

/** Returns undefined if the step must be called later, because of a pause, a stop, a replay or another leader. */
export async function callStep(
  context: CallContext,
  open: Open,
  { settings, failures }: { readonly settings: StepSettings; readonly failures: Failures },
): Promise<CallOutcome | undefined> {
  const { scope, id, record, privacy, halt } = context
  const { code, environment, signal } = scope
  const { clock } = environment
  const { name } = open.start
  const { giveUpMs, timeoutMs, attempts: attemptsMax = Number.POSITIVE_INFINITY } = settings
  const deadlineMs =
    giveUpMs === undefined ? undefined : giveUpStart(record, open, scope.restores.all) + giveUpMs
  const leftMs = (): number => (deadlineMs ?? Number.POSITIVE_INFINITY) - clock.wallTime()
  const { metadata } = record
  const cause = { id: metadata[causationName] ?? id, commandId: id, metadata } as EventEnvelope
  const mayStart = (): boolean => !halt.aborted && !record.isEnded && !record.isStopped
  const readTurns = async () =>
    mayStart() && leftMs() >= 0
      ? (await context.turns()).map(turn => upcastTurn(turn, environment.definitionOf))
      : undefined

  while (mayStart()) {
    const lastError = failures.message === undefined ? '' : `: ${failures.message}`
    if (failures.attempts >= attemptsMax)
      return failed(name, 'exhausted', `step ${name} has failed ${failures.attempts} times${lastError}`)
    if (leftMs() < 0) return failed(name, 'expired', `giveUpAfter of step ${name} has passed${lastError}`)
    failures.phase = 'limit'
    const release = await scope.enter(settings, halt, {
      tenant: tenantOf(id),
      isRetry: failures.attempts > 0,
      deadlineMs,
    })
    if (release === undefined) continue
    failures.phase = 'call'
    let error: unknown
    try {
      const execution = context.execution()
      if (execution === undefined || !mayStart()) return undefined
      const attempt = { execution, run: id, name, attempt: failures.attempts + 1, timeoutMs, cause }
      const result = await code.callStep({ ...attempt, onLoad: privacy.link, readTurns }, signal)
      return result === null
        ? void context.onLost(execution)
        : { type: 'answer', answer: { name, ...result } }
    } catch (thrown) {
      error = thrown
    } finally {
      release()
    }

    if (signal.aborted) return undefined
    const { never } = adviceOf(error) ?? {}
    const message = messageOf(error).slice(0, messageCharactersMax)
    if (never === 'permanent') return failed(name, 'permanent', message)
    if (never === 'invalid-result')
      return { type: 'stop', stop: { reason: message, timer: stopTimer(code.hash()) } }
    const isLast = failures.attempts + 1 >= attemptsMax
    const retry = await afterFailure(context, name, { error, failures, waitMsMax: isLast ? 0 : leftMs() + 1 })
    if (retry !== undefined) return retry
  }
  return undefined
}

/** Counts the failure, and waits for the next attempt. Returns a retry instead if that needs a timer. */
async function afterFailure(
  { scope: { code, environment, partition }, id, halt }: CallContext,
  name: string,
  {
    error,
    failures,
    waitMsMax,
  }: { readonly error: unknown; readonly failures: Failures; readonly waitMsMax: number },
): Promise<CallOutcome | undefined> {
  const { clock, log } = environment
  const process = code.workflow().name
  const message = locatedMessage(error, messageCharactersMax)
  const attempts = failures.attempts + 1
  const delayMs = Math.min(waitMsMax, adviceOf(error)?.afterMs ?? backoffMs(attempts, backoff))
  Object.assign(failures, { attempts, message, phase: 'backoff', dueMs: clock.wallTime() + delayMs })
  throttledLog(log, clock, `workflow/${process}: ${message}`).warn(
    { process, instance: id, partition, attempt: attempts },
    `workflow/${process}: "${name}" of run ${id} failed: ${message}`,
  )
  if (delayMs <= 0) return undefined
  if (attempts >= reportedAttempts || delayMs > inMemoryMsMax)
    return { type: 'retry', retry: { name, attempts, message }, delayMs }
  return void (await pause(skippingClock(clock), delayMs, halt))
}

/** Sends the command as it was recorded, under the id that follows from its mark. */
export async function sendCommand(
  context: CallContext,
  { start: { name }, index, eventMs, command: recorded }: Open & Required<Pick<Open, 'command'>>,
  failures: Failures,
): Promise<CallOutcome | undefined> {
  const { scope, id, record, halt } = context
  const { code, environment, signal, restores } = scope
  const envelope = {
    aggregate: recorded.aggregate,
    command: recorded.command,
    commandId: outputId(code.workflow().name, id, recorded),
    metadata: withRestore(record.metadata, restores.before(index)),
    keepsOutcome: true,
    ...(record.key !== undefined && { keys: [record.key] }),
  }
  while (!halt.aborted && !record.isStopped) {
    failures.phase = 'call'
    try {
      const outcome = await environment.send(envelope, { timeoutMs: sendTimeoutMs, signal })
      if (outcome.type === 'rejected' && outcome.code === answeredBeforeRestore)
        return { type: 'stop', stop: { reason: `"${name}": ${outcome.message}`, timer: stopTimer() } }
      if (!record.isEnded && (await mayBeOfImported(context, outcome, eventMs))) {
        const reason = `"${name}" follows a new event, but an imported command may have its id, so it was not executed again. Inspect the aggregate, send the command yourself if it is new, and end the run`
        return { type: 'stop', stop: { reason, timer: stopTimer() } }
      }
      // No code receives the outcome after an operator's end.
      return {
        type: 'answer',
        answer: record.isEnded ? { name } : await answerOf(context.privacy, name, outcome),
      }
    } catch (error) {
      if (signal.aborted) return undefined
      const retry = await afterFailure(context, name, {
        error,
        failures,
        waitMsMax: Number.POSITIVE_INFINITY,
      })
      if (retry !== undefined) return retry
    }
  }
  return undefined
}

/**
 * A replayed run repeats its imported commands under their ids. Once it has received a new event, it may have taken
 * another path than before the export, on which the same name stands for a new command.
 */
async function mayBeOfImported(
  { scope: { environment, signal, replayedUntilMs }, record }: CallContext,
  outcome: Outcome,
  eventMs: number,
): Promise<boolean> {
  if (replayedUntilMs === undefined || outcome.type !== 'accepted' || !outcome.replayed) return false
  if (record.startedMs > replayedUntilMs || eventMs <= replayedUntilMs) return false
  const [event] = outcome.events
  if (event !== undefined) return Date.parse(event.time) <= replayedUntilMs
  // The run is known to be a replay, so a removal at any time counts.
  const options = { timeoutMs: sendTimeoutMs, signal }
  return (await removalOf(environment, outcome, options)) !== undefined
}

async function answerOf(privacy: RunPrivacy, name: string, outcome: Outcome): Promise<Answer> {
  if (outcome.type === 'rejected') {
    const { code, message, details, keys = [] } = outcome as RejectedAt
    const reason = (await privacy.link(keys))
      ? { message, ...(details !== undefined && { details }) }
      : { message: reasonNotKept }
    return { name, failure: { code, ...reason, isOutcomeUnknown: false } }
  }
  const { sequence } = outcome
  if (JSON.stringify(outcome.events).length > resultBytesMax) return { name, sent: { sequence } }
  const events: EventEnvelope[] = []
  for (const event of outcome.events) events.push(await privacy.receive(event))
  return { name, sent: { sequence, events } }
}
