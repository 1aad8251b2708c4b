// Whether a process was told of everything that is stored: the leaders of all partitions say how far it is. A timer for a date asks, before it
// fires: what the process has not heard of yet may cancel it.
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { Reactions } from '../../reaction/reactions.ts'
import type { Router } from '../../registry/router.ts'
import { pause } from '../../time/waiting.ts'

const method = 'reactions.told'
const timeoutMs = 10_000
const askAgainMs = 100

type Told = NonNullable<ReturnType<Reactions['toldOf']>>

export function createToldProcess(init: {
  readonly rpc: Rpc
  readonly router: Router
  readonly clock: Clock
  readonly checkMember: (peerId: string) => void
  readonly dataPartitions: () => readonly number[]
  readonly reactions: () => Pick<Reactions, 'toldOf'>
}): (process: string, signal: AbortSignal) => Promise<void> {
  const { rpc, router, clock, dataPartitions } = init

  function here(process: string, partition: number): Told {
    const told = init.reactions().toldOf(process, partition)
    if (told !== undefined) return told
    const text = `it is not known yet how far process ${process} is on partition ${partition}`
    throw new GlynError('UNAVAILABLE', text)
  }

  rpc.serve(method, (from, body) => {
    init.checkMember(from)
    const { process, partition } = decodeJson<{ readonly process: string; readonly partition: number }>(body)
    return Promise.resolve(encodeJson(here(process, partition)))
  })

  async function there(peerId: string, given: object, attemptMs: number): Promise<Told> {
    try {
      return decodeJson<Told>(await rpc.request(peerId, method, encodeJson(given), { timeoutMs: attemptMs }))
    } catch (error) {
      // An earlier release cannot say it, and would let the timer fire.
      if (!hasCode(error, 'INVALID_ARGUMENT')) throw error
      return { position: 0, commitIndex: 0 }
    }
  }

  /** Rejects as every call to a leader, and when the signal is aborted. */
  return async (process, signal) => {
    const waitFor = async (partition: number): Promise<void> => {
      let throughIndex: number | undefined
      for (;;) {
        const { position, commitIndex } = await router.route({
          ...{ partition, timeoutMs, signal },
          here: () => Promise.resolve(here(process, partition)),
          there: (peerId, attempt) => there(peerId, { process, partition }, attempt.timeoutMs),
        })
        throughIndex ??= commitIndex
        if (position >= throughIndex) return
        await pause(clock, askAgainMs, signal)
        signal.throwIfAborted()
      }
    }
    await Promise.all(dataPartitions().map(waitFor))
  }
}
