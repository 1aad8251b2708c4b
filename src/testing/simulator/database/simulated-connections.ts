// The connections between the nodes and their databases. A statement travels, takes effect at one instant, and its reply
// travels back. Either trip can be slow or fail, and a statement that was sent outlives its deadline and its process.
import { GlynError } from '../../../core/errors.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { SimulatedProcess } from '../world/simulated-process.ts'
import type { VirtualTime } from '../world/virtual-time.ts'

const lateMsMax = 6000

/** A fault of the connections of some nodes. */
export interface LinkFault {
  readonly strikes: (peerId: string) => boolean
  readonly effect:
    | { readonly type: 'slow'; readonly delayMsMax: number }
    /** The share of the statements whose reply is lost, or that arrive after their connection has broken. */
    | { readonly type: 'lost-replies' | 'late'; readonly chance: number }
    /** `closed` fails at once, `silent` only at the deadline, and `refused` with a permanent error. `only` names one method. */
    | { readonly type: 'closed' | 'silent' | 'refused'; readonly only?: string }
}

/** Sees the statements of one connection. */
export interface StatementObserver {
  /** Runs the statement, which takes effect before `execute` returns. */
  execute(method: string, args: readonly unknown[], execute: () => Promise<unknown>): Promise<unknown>
  /** Called before the process receives a result. */
  answered(method: string, args: readonly unknown[], result: unknown): void
}

export interface SimulatedConnections {
  readonly faults: Set<LinkFault>
  /** Wraps a memory adapter, all of whose methods take effect before they return. */
  connect<Database extends { readonly location: string; close(): Promise<void> }>(
    database: Database,
    client: {
      readonly peerId: () => string
      readonly process: SimulatedProcess
      readonly observer?: StatementObserver
    },
  ): Database
}

type Fate =
  | { readonly type: 'answered' | 'reply-lost' | 'late'; readonly delayMs: () => number }
  | { readonly type: 'closed' | 'silent' | 'refused' }

export function createSimulatedConnections(init: {
  readonly time: VirtualTime
  readonly dice: Dice
  /** As with the real adapters, every call settles within a deadline. */
  readonly deadlineMs: number
}): SimulatedConnections {
  const { time, dice, deadlineMs } = init
  const faults = new Set<LinkFault>()

  function drawFate(peerId: string, method: string): Fate {
    let type: 'answered' | 'reply-lost' | 'late' = 'answered'
    let delayMsMax = 1.5
    for (const { effect } of [...faults].filter(({ strikes }) => strikes(peerId))) {
      if ('only' in effect && effect.only !== method) continue
      if (effect.type === 'slow') delayMsMax = Math.max(delayMsMax, effect.delayMsMax)
      else if (!('chance' in effect)) return effect
      else if (dice.chance(effect.chance)) type = effect.type === 'late' ? 'late' : 'reply-lost'
    }
    return { type, delayMs: () => dice.between(0.1, delayMsMax) }
  }

  const connect: SimulatedConnections['connect'] = (database, { peerId, process, observer }) => {
    const unavailable = (why: string): GlynError =>
      new GlynError('UNAVAILABLE', `store ${database.location}: ${why}`)
    const pending = new Set<(error: unknown) => void>()
    let isClosed = false

    const send = (
      method: string,
      run: (...args: unknown[]) => Promise<unknown>,
      given: unknown[],
    ): Promise<unknown> =>
      new Promise((resolve, reject) => {
        if (isClosed) throw unavailable('it is closed')
        // Neither side may see what the other does to its objects later.
        const args = structuredClone(given)
        const cancel = process.clock.after(deadlineMs, () => fail(unavailable('it did not answer in time')))
        const finish = (): boolean => {
          cancel()
          return pending.delete(fail)
        }
        const fail = (error: unknown): void => {
          if (finish()) reject(error)
        }
        const succeed = (result: unknown): void => {
          if (!finish()) return
          observer?.answered(method, args, result)
          resolve(result)
        }
        const reply = (delayMs: number, action: () => void): void =>
          void time.after(delayMs, () => process.deliver(action))
        const breakAfter = (delayMs: number): void =>
          reply(delayMs, () => fail(unavailable('the connection broke')))
        pending.add(fail)

        const fate = drawFate(peerId(), method)
        if (!('delayMs' in fate)) {
          if (fate.type === 'closed') breakAfter(1)
          if (fate.type === 'refused')
            reply(1, () =>
              fail(new GlynError('STORE_READ_ONLY', `store ${database.location}: permission denied`)),
            )
          return
        }
        if (fate.type === 'late') breakAfter(fate.delayMs())
        time.after(fate.type === 'late' ? dice.between(0, lateMsMax) : fate.delayMs(), () => {
          const execute = (): Promise<unknown> => run(...args)
          const result = (observer?.execute(method, args, execute) ?? execute()).then(structuredClone)
          if (fate.type === 'answered')
            result.then(
              value => reply(fate.delayMs(), () => succeed(value)),
              (error: unknown) => reply(fate.delayMs(), () => fail(error)),
            )
          else {
            // The caller never learns the result, whatever it is.
            result.catch(() => {})
            if (fate.type === 'reply-lost' && dice.chance(0.8)) breakAfter(fate.delayMs())
          }
        })
      })

    const methods = Object.entries(database).flatMap(([method, run]: [string, unknown]) =>
      typeof run === 'function'
        ? [[method, (...args: unknown[]) => send(method, run.bind(database), args)]]
        : [],
    )
    return {
      ...database,
      ...Object.fromEntries(methods),
      async close() {
        isClosed = true
        for (const fail of [...pending]) fail(unavailable('it is closed'))
      },
    }
  }

  return { faults, connect }
}
