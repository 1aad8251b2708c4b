// Refuses a position token from before a regrouping that comes without its history, if this cluster cannot have issued it.
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import type { Positions } from '../core/history/position.ts'
import type { RegroupedSettings } from '../core/history/regrouping.ts'
import { withLinkedSignal } from '../time/linked-signal.ts'
import { pause, withDeadline } from '../time/waiting.ts'
import { reaches } from './closed-heads.ts'
import { type Feed, unlessTransient } from './feed.ts'

/** A node that lags by less than this asks no leader. */
const graceMs = 50
const confirmMsMax = 1000

export interface ConfirmTokenNeeds {
  readonly clock: Clock
  readonly settings: RegroupedSettings
  readonly feed: Pick<Feed, 'heads' | 'onAdvance'>
  /** `head` covers everything that was acknowledged before the call. */
  readonly logCopy: { head(partition: number, signal: AbortSignal): Promise<number> }
}

/**
 * Throws HISTORY_TRUNCATED for an unknown partition, or a position beyond the head that a leader confirms. Resolves as soon
 * as this node has the positions, and also if no leader answers in time, because a lagging node must not refuse a valid token.
 */
export async function confirmToken(
  { clock, settings: { regrouped, partitions }, feed, logCopy }: ConfirmTokenNeeds,
  positions: Positions,
  { timeoutMs = confirmMsMax, signal }: { timeoutMs?: number; signal: AbortSignal | undefined },
): Promise<void> {
  if (regrouped === undefined || reaches(feed.heads(), positions)) return
  const refuse = (partition: number, reason: string): never => {
    throw new GlynError(
      'HISTORY_TRUNCATED',
      `the token has the position ${partition}:${positions.get(partition)}, but ${reason}. It is probably from before the regrouping at ${regrouped.at}, which changed all positions. Use a new token, or send a subscription's history with it`,
    )
  }
  for (const partition of positions.keys())
    if (partition < 1 || partition > partitions) refuse(partition, `the last partition is ${partitions}`)

  async function confirm(late: AbortSignal): Promise<void> {
    await pause(clock, graceMs, late)
    const ahead = [...positions].filter(([partition, index]) => index > (feed.heads().get(partition) ?? 0))
    for (const [partition, index] of ahead) {
      if (late.aborted) return
      const head = await unlessTransient(() => logCopy.head(partition, late), { signal: late })
      if (head !== undefined && index > head) refuse(partition, `that partition ends at ${head}`)
    }
  }
  const reached = new AbortController()
  const stopListening = feed.onAdvance(() => reaches(feed.heads(), positions) && reached.abort())
  await withLinkedSignal([signal, reached.signal], ended =>
    withDeadline(clock, Math.min(timeoutMs, confirmMsMax), confirm, ended),
  ).finally(stopListening)
}
