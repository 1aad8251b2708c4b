// Drives one run on the leader of its partition. While the run has work, it repeats these steps:
//
// 1. It starts the calls that are recorded and unanswered.
// 2. It waits for an answer: a result, an outcome, a stored event or a fired timer.
// 3. It gives the answers to the function, which it replays first if the thread does not have it.
// 4. It commits the turn, and only then makes the calls that the function has asked for.
//
// After any doubt, the execution is discarded, because the function may be ahead of the record. Nothing else is lost by that.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { hasCode, messageOf } from '../../../core/errors.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import { pause } from '../../../time/waiting.ts'
import { retryDelayMs } from '../../blame.ts'
import { Halted } from '../../reactions/concurrent/lane-turn.ts'
import type { PerformContext } from '../../reactions/reaction.ts'
import type { Reacted } from '../instance-state.ts'
import { instanceType } from '../process-aggregate.ts'
import { hasPersonalData } from './erased-steps.ts'
import { type Progress, resultBytesMax } from './execution.ts'
import { OpenCalls } from './open-calls.ts'
import { RunFunction } from './run-function.ts'
import { RunLog } from './run-log.ts'
import { RunPrivacy } from './run-privacy.ts'
import type { RunScope } from './run-scope.ts'
import { linkSubjects, type Subjects } from './run-subject.ts'
import { type TurnInput, type TurnResult, turnStep } from './turn-step.ts'
import { type Answer, stopTimer, type Turn } from './turns.ts'

/** Under `dev` and in tests, the function is replayed before each of this many turns. */
const replayedTurns = 100

const erasedEnd = {
  status: 'failed',
  error: { code: 'erased', message: 'the key of the run is destroyed or lost', isOutcomeUnknown: true },
} as const

export class LiveRun {
  readonly log: RunLog
  /** Set while the run works. */
  calls: OpenCalls | undefined
  readonly #scope: RunScope
  readonly #key: AggregateKey
  readonly #function: RunFunction
  /** Resolved by anything that may give the run work. */
  #changed = Promise.withResolvers<void>()

  constructor(scope: RunScope, id: string, isNew: boolean) {
    this.#scope = scope
    this.#key = { type: instanceType(scope.code.workflow().name), id }
    this.log = new RunLog(scope, this.#key, isNew)
    this.#function = new RunFunction(scope, id)
  }

  wake = (): void => this.#changed.resolve()

  /** Frees the function. The run can still continue, with a replay. */
  discard(): void {
    this.#function.discard()
  }

  /** Returns when the run only waits, or has ended. Throws {@link Halted} if a pause holds work back. */
  async work({ halt, markPersonal }: Pick<PerformContext, 'halt' | 'markPersonal'>): Promise<void> {
    const { environment, signal } = this.#scope
    const { record } = this.log
    if (this.log.isBehind) await this.log.catchUp()
    using privacy = new RunPrivacy(this.#scope, this.#key, record.isErased ? undefined : record.key)
    const { current: execution, onLost } = this.#function
    const turns = () => this.log.readTurns()
    const context = { scope: this.#scope, id: this.#key.id, record, privacy, halt, execution, onLost, turns }
    const calls = new OpenCalls(context, this.wake)
    this.calls = calls
    for (let failures = 0, isDone = false; !isDone;) {
      try {
        isDone = await this.#advance(calls, privacy, halt)
        failures = 0
      } catch (error) {
        if (error instanceof Halted) throw error
        this.discard()
        if (privacy.key !== undefined) markPersonal([privacy.key])
        if (signal.aborted || calls.isIdle) throw error
        // The results of calls exist only in memory until they are recorded.
        const text = `${this.#key.type}: a turn is not recorded yet, and is retried: ${messageOf(error)}`
        throttledLog(environment.log, environment.clock, text).warn({ instance: this.#key.id }, text)
        await pause(environment.clock, Math.min(1000, retryDelayMs(++failures)), signal)
      }
    }
    this.calls = undefined
  }

  /** Does the next thing, or waits for it. Returns true if there is nothing left to do. */
  async #advance(calls: OpenCalls, privacy: RunPrivacy, halt: AbortSignal): Promise<boolean> {
    const { code, environment, signal } = this.#scope
    const { record } = this.log
    signal.throwIfAborted()
    this.#changed = Promise.withResolvers()
    while (this.log.isBehind) await this.log.catchUp()
    calls.dropObsolete()
    if (record.isErased && record.isEnded) return true
    if (record.isErased) {
      await this.#append(this.#input([]), { type: 'ended', state: erasedEnd }, undefined)
      return false
    }

    const isActive = !record.isEnded && !record.isStopped
    const arrived = isActive ? record.arrived(code.workflow(), environment.renamed) : []
    const due = record.isStopped ? [] : calls.due()
    const isResumed = isActive && record.stop !== undefined
    const needsFunction = isActive && (arrived.length + due.length > 0 || isResumed || !calls.isIdle)
    if (calls.isIdle && due.length === 0 && !needsFunction) return true
    if (calls.isIdle && halt.aborted) throw new Halted()

    if (needsFunction && record.turns > 0 && !this.#function.hasPlayed(record.turns)) {
      await this.#replay(privacy)
      return false
    }
    if (!halt.aborted) for (const open of due) calls.begin(open, this.#function.settingsOf(open.start.name))
    if (arrived.length === 0 && !calls.hasOutcomes) await this.#changed.promise
    else if (record.isEnded) await this.#settleCommands(calls)
    else await this.#takeTurn(calls, arrived, privacy)
    return false
  }

  /** Changed code may ask for more than the record holds, or end the run, without any answer. */
  async #replay(privacy: RunPrivacy): Promise<void> {
    const turns = await this.log.takeTurns()
    // A run that has asked for nothing was stopped in its first turn, perhaps before it was linked to its subject.
    const start = this.log.record.starts === 0 ? turns[0]?.answers[0]?.event : undefined
    const { stop, ...keys } = start === undefined ? {} : await linkSubjects(this.#scope, privacy, start)
    const progress: Progress | undefined =
      stop === undefined ? await this.#function.replay(turns) : { type: 'stopped', reason: stop.reason }
    if (progress === undefined) return
    const isUnchanged = progress.type === 'waiting' && progress.requests.length === 0
    if (!isUnchanged || this.log.record.stop !== undefined)
      await this.#store({ ...this.#input([]), ...keys }, progress, privacy)
  }

  async #takeTurn(calls: OpenCalls, arrived: readonly Answer[], privacy: RunPrivacy): Promise<void> {
    const { record } = this.log
    const { answers, retries, stop: stopOfCall, bytes, names } = calls.outcomes(resultBytesMax)
    let size = bytes
    for (const answer of arrived) {
      if (size > resultBytesMax) break
      const received = await this.#receive(answer, privacy)
      size += received.event === undefined ? 0 : JSON.stringify(received.event).length
      answers.push(received)
    }
    const played = answers.map(record.withEvent)
    const { stop = stopOfCall, ...beginning } = await this.#beginning(played, privacy)
    const input = { ...this.#input(answers), retries, ...beginning }
    const lasting = stop ?? (record.isStopped ? record.stop : undefined)
    let isStored = false
    if (lasting !== undefined)
      isStored = await this.#append(
        input,
        { type: 'stopped', stop: lasting, isNew: stop !== undefined },
        privacy.key,
      )
    else {
      const progress = await this.#function.play(record.turns + 1, { ...input, answers: played, starts: [] })
      isStored = progress !== undefined && (await this.#store(input, progress, privacy))
    }
    if (isStored) calls.forget(names)
  }

  /** Returns what only the first turn has. */
  async #beginning(
    [first]: readonly Answer[],
    privacy: RunPrivacy,
  ): Promise<Pick<Turn, 'version'> & Subjects> {
    if (first?.name !== '' || first.event === undefined) return {}
    this.log.dropTurns()
    const subjects = await linkSubjects(this.#scope, privacy, first.event)
    return { version: this.#scope.code.workflow().version, ...subjects }
  }

  /** An erasure can change the input of a personal event, so the turn keeps the event as the function receives it. */
  async #receive(answer: Answer, privacy: RunPrivacy): Promise<Answer> {
    const stored =
      answer.failure === undefined && answer.input !== undefined && this.log.record.eventAt(answer.input)
    if (!stored || !(hasPersonalData(stored) || stored.isErased === true)) return answer
    return { ...answer, event: await privacy.receive(stored) }
  }

  /** After an operator's end, the recorded commands are still sent, and no code receives their outcomes. */
  async #settleCommands(calls: OpenCalls): Promise<void> {
    const { record } = this.log
    const { retries, names } = calls.outcomes(Number.POSITIVE_INFINITY)
    const failing = retries.map(({ retry }) => retry.name)
    const done = names.filter(name => !failing.includes(name))
    const isOwed = record.open.values().some(({ start, command }) => command && !done.includes(start.name))
    const { timeMs, answers } = this.#input(done.map(name => ({ name })))
    const turn = {
      number: record.turns + 1,
      timeMs,
      answers,
      starts: [],
      ...(isOwed && { owesCommands: true as const }),
    }
    if (done.length > 0) await this.log.append({ input: { type: 'none' }, turn, ended: true })
    // An ended instance has no timers, so the lane retries what still fails.
    calls.forget(failing)
    if (retries[0] !== undefined) throw new Error(`"${retries[0].retry.name}": ${retries[0].retry.message}`)
  }

  #input(answers: readonly Answer[]): TurnInput {
    return { timeMs: this.#scope.environment.clock.wallTime(), answers, retries: [] }
  }

  /** Records the turn. If what the function asks for does not fit into one log entry, that stops the run. */
  async #store(input: TurnInput, progress: Progress, { key }: RunPrivacy): Promise<boolean> {
    const stopped = (reason: string): TurnResult => ({
      type: 'stopped',
      stop: { reason, timer: stopTimer() },
      isNew: true,
    })
    if (progress.type === 'stopped') return await this.#append(input, stopped(progress.reason), key)
    try {
      return await this.#append(input, progress, key)
    } catch (error) {
      if (!hasCode(error, 'MESSAGE_TOO_LARGE', 'AGGREGATE_FAILED', 'INVALID_ARGUMENT')) throw error
      const reason = `the turn cannot be stored: ${locatedMessage(error)}. Start fewer or smaller steps and commands at once`
      return await this.#append(input, stopped(reason), key)
    }
  }

  async #append(input: TurnInput, result: TurnResult, key: string | undefined): Promise<boolean> {
    const { record } = this.log
    const sealedWith = record.isErased ? undefined : (record.key ?? key)
    const step: Reacted = {
      ...turnStep(record, input, result),
      ...(sealedWith !== undefined && { sealedWith }),
    }
    const turn = step.turn as Turn
    const isStored = await this.log.append({ ...step, turn })
    const isReplayed = this.#scope.code.replaysEachTurn && turn.number < replayedTurns
    if (isStored && result.type === 'waiting' && !isReplayed) this.#function.recorded(turn.number)
    else this.discard()
    if (isStored && result.type === 'ended') this.#scope.onEnd(result.state, turn.timeMs - record.startedMs)
    return isStored
  }
}
