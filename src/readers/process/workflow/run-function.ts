// The node's handle on the execution of one run, which lives where the workflow's code is.
import { messageOf } from '../../../core/errors.ts'
import { faultOf } from '../../../core/failures/faults.ts'
import type { StepSettings } from './create-flow.ts'
import type { PlayedTurn, Progress } from './execution.ts'
import { upcastTurn } from './replayed-turns.ts'
import type { RunScope } from './run-scope.ts'
import type { Turn } from './turns.ts'

/** A long record is sent in parts, so that the thread serves other runs in between. */
const turnsPerRequest = 1000

export class RunFunction {
  readonly #scope: RunScope
  readonly #id: string
  #execution: number | undefined
  /** The number of recorded turns that the execution has played. It is undefined during a replay. */
  #played: number | undefined
  /** The settings of the steps that the execution waits for. */
  readonly #settings = new Map<string, StepSettings>()

  constructor(scope: RunScope, id: string) {
    this.#scope = scope
    this.#id = id
  }

  /** Returns the execution whose steps may be called. */
  current = (): number | undefined => (this.#played === undefined ? undefined : this.#execution)

  hasPlayed = (turns: number): boolean => this.#played === turns

  settingsOf = (name: string): StepSettings | undefined => this.#settings.get(name)

  onLost = (execution: number): void => {
    if (execution === this.#execution) this.discard()
  }

  discard(): void {
    if (this.#execution !== undefined) this.#scope.code.discard(this.#execution)
    this.#execution = undefined
    this.#played = undefined
    this.#settings.clear()
  }

  /** Call it once the turn that `play` or `replay` has led to is stored. */
  recorded(turns: number): void {
    if (this.#execution !== undefined) this.#played = turns
  }

  /** Begins a new execution. Returns undefined if the thread was replaced meanwhile. */
  async replay(turns: readonly Turn[]): Promise<Progress | undefined> {
    this.discard()
    for (let from = 0; ; from += turnsPerRequest) {
      const hasMore = from + turnsPerRequest < turns.length
      const progress = await this.#send(turns.slice(from, from + turnsPerRequest), {
        isFirst: from === 0,
        hasMore,
      })
      if (progress === 'more') continue
      if (progress?.type === 'waiting') this.recorded(turns.at(-1)?.number ?? 0)
      return progress
    }
  }

  /** Plays a new turn. Returns undefined if the execution is lost, so that the function must be replayed first. */
  async play(number: number, turn: PlayedTurn): Promise<Progress | undefined> {
    if (number === 1) this.discard()
    const progress = await this.#send([turn], { isFirst: number === 1, hasMore: false })
    for (const { name } of turn.answers) this.#settings.delete(name)
    return progress === 'more' ? undefined : progress
  }

  async #send(
    turns: readonly PlayedTurn[],
    { isFirst, hasMore }: { readonly isFirst: boolean; readonly hasMore: boolean },
  ): Promise<Progress | 'more' | undefined> {
    const { code, environment, signal } = this.#scope
    let upcast: readonly PlayedTurn[]
    try {
      upcast = turns.map(turn => upcastTurn(turn, environment.definitionOf))
    } catch (error) {
      return { type: 'stopped', reason: messageOf(error) }
    }
    if (isFirst) this.#execution = code.nextExecution()
    const execution = this.#execution
    if (execution === undefined) return undefined
    const task = { execution, begins: isFirst ? this.#id : undefined, turns: upcast, hasMore }
    const progress = await code.play(task, signal).catch((error: unknown) => {
      if (faultOf(error) !== 'timeout') throw error
      return { type: 'stopped', reason: `the function is in an endless loop: ${messageOf(error)}` } as const
    })
    if (progress === null || execution !== this.#execution) return void this.discard()
    if (progress !== 'more' && progress.type === 'waiting') {
      for (const [name, settings] of progress.settings) this.#settings.set(name, settings)
      for (const { name, settings } of progress.requests) if (settings) this.#settings.set(name, settings)
    }
    return progress
  }
}
