// Keeps effects after their causes in the global order. A reader acts on an event only after a cut (an ordering
// barrier) has covered it, so anything committed later falls into a later cut. The wait is bounded: if cuts stop, work
// continues without them and `status` reports that. From `levelForStamps` on, only commands with `after` wait.
import type { CallOptions } from '../../cluster/member-calls.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Reach } from '../../core/history/event-order.ts'
import type { Position, Positions } from '../../core/history/position.ts'
import type { Log } from '../../core/log.ts'
import { pause, withDeadline } from '../../time/waiting.ts'
import type { ReachRequest } from './cut-writer.ts'
import type { Unordered } from './health-checks.ts'

/** How long handlers and processes wait for a cut. */
const patienceMs = 2000
/**
 * How long a command waits on its aggregate's leader before it fails with the reason. It is then retried until its own
 * deadline.
 */
const commandMsMax = 250
/** The timeout of a request to the cut writer. After it, the reason for the delay is known. */
const askMsMax = 1500
const retryDelayMs = 50

export interface CutWaits {
  /**
   * Resolves when a cut covers the event at this position, when cuts have stopped, or when the signal aborts. Returns
   * undefined if no wait is needed or the global order is disabled.
   */
  whenReached(position: Position, signal: AbortSignal): Promise<void> | undefined
  /**
   * Waits for cuts on behalf of a command that must follow these positions. It never proceeds without them, and rejects
   * with QUERY_LAGGING after a short time.
   */
  whenAllReached(awaited: Positions): Promise<void> | undefined
  /** Returns null while effects follow their causes. */
  unordered(): Unordered | null
  stop(): void
}

interface Wait extends Position {
  readonly fromMs: number
  /** True if the wait must not proceed without a cut. */
  readonly isStrict: boolean
  end(): void
}

/** The events of one partition that were processed without a cut. */
interface UnorderedRange {
  readonly sinceMs: number
  /** The first such index since cuts stopped. */
  from: number
  through: number
  /** While true, waits are skipped. The next cut resets it. */
  isBypassed: boolean
}

export function createCutWaits(init: {
  readonly clock: Clock
  readonly log: Log
  /** Calls `reach` of the cut writer, on whichever member leads partition 1. */
  readonly askWriter: (request: ReachRequest, options: CallOptions) => Promise<readonly Reach[] | null>
  /** Whether the global order is enabled. */
  readonly isOn: () => boolean
}): CutWaits {
  const { clock, log } = init
  const stopped = new AbortController()
  const reached = new Map<number, number>()
  /** The pending waits, oldest first. */
  const waits = new Set<Wait>()
  const unorderedRanges = new Map<number, UnorderedRange>()
  /** The error of the last request to the writer, or undefined if it succeeded. */
  let why: string | undefined
  /** Set while the request loop is running. */
  let asking: AbortController | undefined
  let cancelTimeout: Cancel | undefined

  const isReached = ({ partition, index }: Position): boolean => index <= (reached.get(partition) ?? 0)
  const isNeeded = (): boolean => waits.size + unorderedRanges.size > 0 && !stopped.signal.aborted

  function wait({ partition, index }: Position, signal: AbortSignal, isStrict = false): Promise<void> {
    return new Promise(resolve => {
      const end = (): void => {
        waits.delete(one)
        signal.removeEventListener('abort', end)
        resolve()
        if (!isNeeded()) asking?.abort()
      }
      const one: Wait = { partition, index, fromMs: clock.now(), isStrict, end }
      waits.add(one)
      signal.addEventListener('abort', end)
      if (signal.aborted) end()
      else if (asking === undefined) void ask()
      scheduleTimeout()
    })
  }

  /** Returns, per partition, the first awaited index and the last index known to be committed. */
  function nextRequest(): ReachRequest {
    const awaited = new Map<number, number>()
    const committed = new Map<number, number>()
    for (const { partition, index, isStrict } of waits) {
      awaited.set(partition, Math.min(index, awaited.get(partition) ?? index))
      // A client can send any token, so its position does not prove a commit.
      if (!isStrict) committed.set(partition, Math.max(index, committed.get(partition) ?? index))
    }
    for (const [partition, { isBypassed, from, through }] of unorderedRanges) {
      const index = isBypassed ? from : through
      awaited.set(partition, Math.min(index, awaited.get(partition) ?? index))
      committed.set(partition, Math.max(through, committed.get(partition) ?? through))
    }
    return { places: [...awaited], committed: [...committed] }
  }

  async function ask(): Promise<void> {
    while (isNeeded()) {
      asking = new AbortController()
      const { signal } = asking
      try {
        const found = await init.askWriter(nextRequest(), { timeoutMs: askMsMax, signal })
        why = undefined
        if (found === null) releaseAll()
        else for (const [partition, index] of found) recordReach(partition, index)
      } catch (error) {
        if (signal.aborted) continue
        why = messageOf(error)
        await pause(clock, retryDelayMs, signal)
      }
    }
    asking = undefined
  }

  /** Releases all waits, because no order exists yet that they could violate. */
  function releaseAll(): void {
    unorderedRanges.clear()
    for (const { end } of [...waits]) end()
  }

  function recordReach(partition: number, index: number): void {
    reached.set(partition, Math.max(index, reached.get(partition) ?? 0))
    for (const one of [...waits]) if (isReached(one)) one.end()
    const range = unorderedRanges.get(partition)
    if (range === undefined) return
    if (index >= range.from) range.isBypassed = false
    if (index < range.through) return
    unorderedRanges.delete(partition)
    const since = new Date(range.sinceMs).toISOString()
    log.info(
      { partition, since },
      `global order: effects follow their causes again, which was not guaranteed since ${since}`,
    )
  }

  /** Schedules a check for when the oldest wait times out. */
  function scheduleTimeout(): void {
    const [oldest] = waits
    if (cancelTimeout !== undefined || oldest === undefined || stopped.signal.aborted) return
    cancelTimeout = clock.after(Math.max(1, oldest.fromMs + patienceMs - clock.now()), () => {
      cancelTimeout = undefined
      const lateMs = clock.now() - patienceMs
      for (const one of [...waits]) if (one.fromMs <= lateMs && !one.isStrict) proceedWithoutCut(one)
      scheduleTimeout()
    })
  }

  /** Proceeds without a cut, along with all other non-strict waits of this partition. */
  function proceedWithoutCut({ partition, index }: Wait): void {
    const range = unorderedRanges.get(partition)
    if (range?.isBypassed !== true) {
      const sinceMs = range?.sinceMs ?? clock.wallTime()
      unorderedRanges.set(partition, {
        sinceMs,
        from: index,
        through: range?.through ?? index,
        isBypassed: true,
      })
      const text = `global order: no ordering barrier has covered event ${partition}:${index} for ${patienceMs / 1000} s. Handlers and process managers continue, so their effects may be ordered before their causes`
      log.warn({ partition, why }, why === undefined ? text : `${text}: ${why}`)
    }
    for (const one of [...waits]) {
      if (one.partition !== partition || one.isStrict) continue
      recordUnordered(one)
      one.end()
    }
  }

  function recordUnordered({ partition, index }: Position): void {
    const range = unorderedRanges.get(partition)
    if (range !== undefined) range.through = Math.max(range.through, index)
  }

  return {
    whenReached(position, signal) {
      if (!init.isOn() || isReached(position)) return undefined
      if (unorderedRanges.get(position.partition)?.isBypassed !== true) return wait(position, signal)
      recordUnordered(position)
      return undefined
    },
    whenAllReached(positions) {
      if (!init.isOn()) return undefined
      const awaited = [...positions].map(([partition, index]) => ({ partition, index }))
      const open = awaited.filter(position => !isReached(position))
      if (open.length === 0) return undefined
      return withDeadline(clock, commandMsMax, async signal => {
        await Promise.all(open.map(position => wait(position, signal, true)))
        const [missing] = open.filter(position => !isReached(position))
        if (missing === undefined || !signal.aborted) return
        const text = `the global order has not reached ${missing.partition}:${missing.index}, which the command must follow`
        throw new GlynError('QUERY_LAGGING', why === undefined ? text : `${text}: ${why}`)
      })
    },
    unordered() {
      const [first, ...others] = [...unorderedRanges.values()].map(({ sinceMs }) => sinceMs)
      if (first === undefined) return null
      return {
        sinceMs: Math.min(first, ...others),
        partitions: [...unorderedRanges.keys()].sort((a, b) => a - b),
        why,
      }
    },
    stop() {
      // Pending waits are not resolved, because that would look like a cut. They end when leadership moves.
      stopped.abort()
      cancelTimeout?.()
      asking?.abort()
    },
  }
}
