// A caller outside the cluster that uses the API of any ready node.
import type { GlynNode } from '../../../api/glyn-node.ts'
import { GlynError, isGlynError } from '../../../core/errors.ts'
import { convergenceMsMax, type Phases } from '../phases/phases.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import type { VirtualTime } from '../world/virtual-time.ts'

/** Resolves with null on success, or else with what is still wrong. */
type Step = (api: GlynNode) => Promise<string | null>

export interface OperatorInit {
  readonly time: VirtualTime
  readonly dice: Dice
  /** The nodes that are ready. */
  readonly nodes: () => readonly SimulatedNode[]
  readonly phases: () => Pick<Phases, 'converge'>
  readonly violated: (text: string) => void
  readonly isViolated: () => boolean
}

export interface Operator {
  pause(ms: number): Promise<void>
  /** Calls a random node. Throws UNAVAILABLE if no node is ready. */
  call<T>(action: (api: GlynNode) => Promise<T>): Promise<T>
  /** Runs the step once and never rejects. A `GlynError` becomes the result; any other error is a violation. */
  attempt(what: string, step: Step): Promise<string | null>
  /** Lets time run and repeats the step until it succeeds. Taking too long is a violation. */
  until(what: string, step: Step): Promise<void>
}

export function createOperator(init: OperatorInit): Operator {
  const { time, dice } = init
  const pause = (ms: number): Promise<void> => new Promise(resolve => time.after(ms, resolve))

  async function call<T>(action: (api: GlynNode) => Promise<T>): Promise<T> {
    await pause(dice.between(0.1, 1))
    const nodes = init.nodes()
    if (nodes.length === 0) throw new GlynError('UNAVAILABLE', 'no node is ready')
    return await dice.pick(nodes).call(({ api }) => action(api))
  }

  const attempt: Operator['attempt'] = (what, step) =>
    call(step).catch((error: unknown) => {
      if (!isGlynError(error)) init.violated(`${what} failed: ${String(error)}`)
      return String(error)
    })

  async function until(what: string, step: Step): Promise<void> {
    if (init.isViolated()) return
    let wrong: string | null = 'there is no answer'
    let isRunning = false
    const poll = (): string | null => {
      if (wrong === null || isRunning) return wrong
      isRunning = true
      void attempt(what, step).then(result => {
        wrong = result
        isRunning = false
      })
      return wrong
    }
    await init.phases().converge(convergenceMsMax, what, poll, () => null)
  }

  return { pause, call, attempt, until }
}
