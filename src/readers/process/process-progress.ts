// Waits until a process manager has received all stored events, according to the partition leaders. A timer for a date
// waits for that before it fires, because an undelivered event may cancel it.
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { Router } from '../../registry/router.ts'
import { pause } from '../../time/waiting.ts'
import type { Reactions } from '../reactions/reactions.ts'

const method = 'reactions.told'
const timeoutMs = 10_000
const pollIntervalMs = 100

type ProcessProgress = NonNullable<ReturnType<Reactions['progressOf']>>

export function createProcessProgressWait(init: {
  readonly rpc: Rpc
  readonly router: Router
  readonly clock: Clock
  readonly checkMember: (peerId: string) => void
  readonly dataPartitions: () => readonly number[]
  readonly reactions: () => Pick<Reactions, 'progressOf'>
}): (process: string, signal: AbortSignal) => Promise<void> {
  const { rpc, router, clock, dataPartitions } = init

  function localProgress(process: string, partition: number): ProcessProgress {
    const progress = init.reactions().progressOf(process, partition)
    if (progress !== undefined) return progress
    const text = `it is not known yet how far process ${process} is on partition ${partition}`
    throw new GlynError('UNAVAILABLE', text)
  }

  rpc.serve(method, (from, body) => {
    init.checkMember(from)
    const { process, partition } = decodeJson<{ readonly process: string; readonly partition: number }>(body)
    return Promise.resolve(encodeJson(localProgress(process, partition)))
  })

  async function remoteProgress(
    peerId: string,
    request: object,
    attemptMs: number,
  ): Promise<ProcessProgress> {
    try {
      return decodeJson<ProcessProgress>(
        await rpc.request(peerId, method, encodeJson(request), { timeoutMs: attemptMs }),
      )
    } catch (error) {
      // An earlier release cannot report its progress, and would let the timer fire anyway.
      if (!hasCode(error, 'INVALID_ARGUMENT')) throw error
      return { position: 0, commitIndex: 0 }
    }
  }

  /** Rejects like any call to a leader, and when the signal is aborted. */
  return async (process, signal) => {
    const waitFor = async (partition: number): Promise<void> => {
      let throughIndex: number | undefined
      for (;;) {
        const { position, commitIndex } = await router.route({
          partition,
          timeoutMs,
          signal,
          here: () => Promise.resolve(localProgress(process, partition)),
          there: (peerId, attempt) => remoteProgress(peerId, { process, partition }, attempt.timeoutMs),
        })
        throughIndex ??= commitIndex
        if (position >= throughIndex) return
        await pause(clock, pollIntervalMs, signal)
        signal.throwIfAborted()
      }
    }
    await Promise.all(dataPartitions().map(waitFor))
  }
}
