// Runs the `slowAnswers` of one query version in an OS process, one question at a time. See README.md.
import type { Cancel, Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { type ErrorText, toError, toOwnErrorText } from '../../../plugin/error-text.ts'
import { hashParts } from '../../../plugin/plugin-parts.ts'
import type { KeptCode } from '../../../plugin/resolve-hook.ts'
import type { ThreadHandle } from '../../../plugin/start-thread.ts'
import type { Output } from '../../../plugin/thread-output.ts'
import { codeDeadlines } from '../../../time/code-deadlines.ts'
import type { AskQueue } from '../host/ask-queue.ts'
import type { SpawnRunner } from '../host/spawn-runner.ts'
import type { QueryLimits } from '../query-limits.ts'
import type { FromRunner, ToRunner } from '../runner-messages.ts'
import type { AskMessage } from '../thread/runner-asks.ts'

export interface SlowAnswersInit {
  readonly spawn: SpawnRunner
  readonly asks: Pick<AskQueue, 'isPending' | 'recall' | 'settle'>
  readonly clock: Clock
  readonly limits: QueryLimits
  label(): string
  postToThread(message: ToRunner): void
  /** Receives the replies of the process, which equal those of the thread. */
  onReply(reply: FromRunner): void
  onOutput(output: Output): void
  /** Reports an answer that has hung or has crashed the process. */
  onAnswer(question: string, error: ErrorText): void
  onStartFailed(error: ErrorText): void
}

/** The code of the version, and its read model. */
export interface ReaderSource {
  readonly kept: KeptCode
  readonly open: Extract<ToRunner, { type: 'open-reader' }>
}

type Phase =
  | { readonly type: 'idle' | 'starting' | 'upkeep' }
  | { readonly type: 'answering'; readonly ask: AskMessage; readonly beganMs: number }

export class SlowAnswers {
  readonly #init: SlowAnswersInit
  #phase: Phase = { type: 'idle' }
  #source: ReaderSource | undefined
  /** Only pending requests stay here, so the limit of the ask queue bounds it. */
  #queue: AskMessage[] = []
  #process: { readonly handle: ThreadHandle<ToRunner>; readonly exited: Promise<void> } | undefined
  /** Resolves when the process that was killed last has released the read model. */
  #exited: Promise<void> | undefined
  #cancelDeadline: Cancel = () => {}
  #startFailure: { readonly error: ErrorText; readonly atMs: number } | undefined

  constructor(init: SlowAnswersInit) {
    this.#init = init
  }

  /** Why the last process did not start. The query's thread answers instead. */
  get startError(): ErrorText | undefined {
    return this.#startFailure?.error
  }

  ask(message: AskMessage): void {
    const { asks, clock, limits, postToThread } = this.#init
    const failedAtMs = this.#startFailure?.atMs ?? Number.NEGATIVE_INFINITY
    if (clock.now() < failedAtMs + limits.loadBackoffMs) postToThread(message)
    else {
      this.#queue = [...this.#queue.filter(({ id }) => asks.isPending(id)), message]
      if (this.#phase.type === 'idle') this.#next()
    }
  }

  /** Call it whenever the thread has opened the read model. Without a source, questions wait for the next call. */
  follow(source: ReaderSource | undefined): void {
    void this.stop()
    this.#source = source
  }

  /** Call it when the thread has reported `upkeep-done`. */
  continue(): void {
    if (this.#phase.type === 'upkeep') this.#next()
  }

  /** Kills the process, and returns its questions to the waiting ones. The next question starts another. */
  stop(): Promise<void> | undefined {
    if (this.#phase.type === 'answering') this.#queue.push(this.#phase.ask)
    for (const { id } of this.#queue.splice(0)) this.#init.asks.recall(id)
    this.#kill()
    this.#enter({ type: 'idle' })
    return this.#exited
  }

  #next(): void {
    const { asks, clock, limits } = this.#init
    this.#queue = this.#queue.filter(({ id }) => asks.isPending(id))
    const [ask] = this.#queue
    if (ask === undefined) {
      this.#enter({ type: 'idle' })
      this.#cancelDeadline = clock.after(limits.slowAnswersIdleMs, () => this.#kill())
    } else if (this.#process === undefined) {
      if (this.#source !== undefined) this.#start(this.#source)
    } else {
      this.#queue.shift()
      this.#enter({ type: 'answering', ask, beganMs: clock.now() })
      this.#failAfter(limits.batchMsMax, `its answer to ${ask.question} did not return`)
      this.#process.handle.post(ask)
    }
  }

  #start(source: ReaderSource): void {
    const { spawn, limits, onOutput } = this.#init
    const exited = Promise.withResolvers<void>()
    const isCurrent = (): boolean => this.#process?.exited === exited.promise
    this.#enter({ type: 'starting' })
    this.#failAfter(limits.loadMsMax, 'it did not start')
    try {
      const handle = spawn(
        {
          onMessage: report => isCurrent() && this.#receive(report, source),
          onOutput,
          onExit: error => {
            exited.resolve()
            if (isCurrent()) this.#fail(error ?? { message: 'its OS process exited', stack: null })
          },
        },
        source.kept,
      )
      this.#process = { handle, exited: exited.promise }
    } catch (error) {
      this.#fail(toOwnErrorText(error))
    }
  }

  #receive(report: FromRunner, { kept, open }: ReaderSource): void {
    const { onReply, postToThread } = this.#init
    const phase = this.#phase
    if (report.type === 'load-failed') this.#fail(report.error)
    else if (report.type === 'loaded') {
      // Kept code reads its included files from the disk.
      if (report.code !== null && hashParts(report.code.parts) === hashParts(kept.parts))
        this.#process?.handle.post(open)
      else this.#fail({ message: 'a file that the query reads has changed since it was loaded', stack: null })
    } else if (report.type === 'reader-opened') {
      this.#startFailure = undefined
      this.#next()
    } else if (phase.type === 'answering') {
      this.#beginUpkeep(phase.beganMs)
      if (report.type === 'answer-deferred') postToThread(phase.ask)
      else onReply(report)
    }
  }

  #fail(error: ErrorText): void {
    const { asks, clock, label, postToThread, onAnswer, onStartFailed } = this.#init
    const phase = this.#phase
    this.#kill()
    if (phase.type === 'answering') {
      this.#beginUpkeep(phase.beganMs)
      onAnswer(phase.ask.question, error)
      const text = `${label()}: ${locatedMessage(toError(error))}`
      asks.settle(phase.ask.id, { error: new GlynError('QUERY_FAILED', text, { fault: error.fault }) })
    } else if (phase.type === 'starting') {
      this.#startFailure = { error, atMs: clock.now() }
      this.#enter({ type: 'idle' })
      onStartFailed(error)
      for (const ask of this.#queue.splice(0)) if (asks.isPending(ask.id)) postToThread(ask)
    }
  }

  /** It needs no deadline: a thread that hangs is restarted, which calls `stop`. */
  #beginUpkeep(beganMs: number): void {
    const answerMs = this.#init.clock.now() - beganMs
    const phase: Phase = { type: 'upkeep' }
    this.#enter(phase)
    const begin = (): unknown =>
      this.#phase === phase && this.#init.postToThread({ type: 'upkeep', answerMs })
    void Promise.resolve(this.#exited).then(begin)
  }

  #failAfter(ms: number, what: string): void {
    this.#cancelDeadline = codeDeadlines(this.#init.clock).after(ms, () =>
      this.#fail({ message: `${what} within ${ms} ms`, stack: null, fault: 'timeout' }),
    )
  }

  #enter(phase: Phase): void {
    this.#cancelDeadline()
    this.#phase = phase
  }

  #kill(): void {
    this.#process?.handle.terminate()
    this.#exited = this.#process?.exited ?? this.#exited
    this.#process = undefined
  }
}
