// Waits until a process manager has received all stored events, according to the partition leaders. A timer for a date
// waits for that before it fires, because an undelivered event may cancel it.
import { isUnsupportedMethod, type MemberCalls } from '../../cluster/member-calls.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { pause } from '../../time/waiting.ts'
import type { Reactions } from '../reaction-host/reactions.ts'

const method = 'reactions.told'
const timeoutMs = 10_000
const pollIntervalMs = 100

type ProcessProgress = NonNullable<ReturnType<Reactions['progressOf']>>

interface ProgressRequest {
  /** The original name. */
  readonly process: string
  readonly partition: number
}

/** The returned function rejects like any call to a leader, and when the signal is aborted. */
export function createProcessProgressWait(init: {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly dataPartitions: () => readonly number[]
  readonly reactions: () => Pick<Reactions, 'progressOf'>
}): (process: string, signal: AbortSignal) => Promise<void> {
  const { members, clock, dataPartitions } = init

  const readProgress = members.method<ProgressRequest, ProcessProgress>(method, ({ process, partition }) => {
    const progress = init.reactions().progressOf(process, partition)
    if (progress !== undefined) return progress
    const text = `the progress of process ${process} on partition ${partition} is not known yet`
    throw new GlynError('UNAVAILABLE', text)
  })

  async function askLeader(request: ProgressRequest, signal: AbortSignal): Promise<ProcessProgress> {
    try {
      return await readProgress.onLeader(request.partition, request, { timeoutMs, signal })
    } catch (error) {
      // An earlier release cannot report its progress, and would let the timer fire anyway.
      if (!isUnsupportedMethod(error, method)) throw error
      return { position: 0, commitIndex: 0 }
    }
  }

  async function waitFor(request: ProgressRequest, signal: AbortSignal): Promise<void> {
    let throughIndex: number | undefined
    for (;;) {
      const { position, commitIndex } = await askLeader(request, signal)
      throughIndex ??= commitIndex
      if (position >= throughIndex) return
      await pause(clock, pollIntervalMs, signal)
      signal.throwIfAborted()
    }
  }

  return async (process, signal) => {
    await Promise.all(dataPartitions().map(partition => waitFor({ process, partition }, signal)))
  }
}
