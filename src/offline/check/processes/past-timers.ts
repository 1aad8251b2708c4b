// Keeps samples of instances from the moment at which they had set a named timer. The old code sets such timers until
// the deployment, so the new code must handle them even if none is waiting during the check.
import type { InstanceState, Reacted } from '../../../readers/process/process-aggregate.ts'

export interface PastTimer {
  readonly id: string
  readonly name: string
  /** The instance just after the step that set the timer. */
  readonly instance: InstanceState
  /** The kinds of events that it had received, if the step is from the replay of the old code. Null for a stored step. */
  readonly received: readonly string[] | null
}

const samplesMax = 200

export class PastTimers {
  readonly #samples = new Map<string, PastTimer>()
  readonly #isInCode: (word: string) => boolean

  constructor(isInCode: (word: string) => boolean) {
    this.#isInCode = isInCode
  }

  /** Keeps one sample for each name and kind of input. The parts of a name that are built from data do not count. */
  note({ input, timers = [] }: Reacted, sample: Omit<PastTimer, 'name'>): void {
    const cause = input.type === 'event' ? input.event : input.type
    for (const { name } of timers) {
      if (name.startsWith('#') || this.#samples.size === samplesMax) continue
      const words = name.split(/[^A-Za-z]+/).filter(this.#isInCode)
      const key = JSON.stringify([cause, sample.instance.version, this.#isInCode(name) ? name : words])
      // The code may mutate the state at a later event.
      if (!this.#samples.has(key)) this.#samples.set(key, structuredClone({ ...sample, name }))
    }
  }

  all(): readonly PastTimer[] {
    return [...this.#samples.values()]
  }
}
