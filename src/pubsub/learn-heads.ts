// Fetches the head of each partition from its leader at startup. Without that, `now` would mean the beginning wherever
// this node has no replica or a new one, and an empty query would seem caught up.

import type { Clock } from '../core/clock.ts'
import { isGlynError } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { pause, within } from '../time/waiting.ts'
import type { Feed } from './feed.ts'

/** The longest time that startup waits for a partition without a quorum. */
const waitMsMax = 3000
const retryDelayMs = 1000

export interface HeadSources {
  readonly feed: Pick<Feed, 'updateHead'>
  /** Asks the leader of a partition for its head. */
  readonly logCopy: { head(partition: number, signal: AbortSignal): Promise<number> }
  dataPartitions(): readonly number[]
}

export interface LearnedHeads {
  /** The number of partitions whose head is still unknown. Their leaders are asked until they answer. */
  unknown(): number
  stop(): void
}

/** Resolves when all leaders have answered, or after three seconds. Throws errors that are not retryable. */
export async function learnHeads(
  parts: HeadSources,
  {
    clock,
    log,
    signal,
  }: { readonly clock: Clock; readonly log: Log; readonly signal?: AbortSignal | undefined },
): Promise<LearnedHeads> {
  const unknown = new Set(parts.dataPartitions())
  const ending = new AbortController()
  const end = (): void => ending.abort(signal?.reason)
  signal?.addEventListener('abort', end)

  async function learn(partition: number): Promise<void> {
    while (!ending.signal.aborted) {
      try {
        parts.feed.updateHead(partition, await parts.logCopy.head(partition, ending.signal))
        unknown.delete(partition)
        return
      } catch (error) {
        if (!isGlynError(error) || !error.retryable) throw error
        log.debug({ partition, error: String(error) }, 'node: the head of a partition is not known yet')
        await pause(clock, retryDelayMs, ending.signal)
      }
    }
  }

  const learning = Promise.all([...unknown].map(learn))
  try {
    await within(clock, waitMsMax, learning)
    signal?.throwIfAborted()
  } catch (error) {
    ending.abort()
    throw error
  } finally {
    signal?.removeEventListener('abort', end)
  }
  learning.catch((error: unknown) =>
    log.warn(
      { error: String(error), fault: faultOf(error) },
      'node: the heads of the partitions could not be requested',
    ),
  )
  return { unknown: () => unknown.size, stop: () => ending.abort() }
}
