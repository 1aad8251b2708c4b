// The closed heads of a node. It runs one round at a time for all readers, and only when a reader wants one.

import type { Clock } from '../../core/clock.ts'
import { unavailableWaitMs } from '../../core/history/causal-order.ts'
import { Alarm } from '../../time/alarm.ts'
import type { StampClock } from '../../time/stamp-clock.ts'
import { oncePerTurn } from '../../time/waiting.ts'
import { type ClosedHeads, reaches } from '../closed-heads.ts'
import type { Feed } from '../feed.ts'
import { Anticipation } from './anticipation.ts'
import { type MemberReports, retryMs } from './member-reports.ts'

/** While a partition is left out, rounds also run at this interval, to notice its return. */
const probeMs = 500
/** A longer gap between two retries means that this node was paused, which does not count against the partitions. */
const gapMsMax = 5 * retryMs

/** After a silence of all partitions, the others get at least `returnMs` from the answer of the first. */
const silenceMs = 250
const returnMs = 1000

type Heads = ReadonlyMap<number, number>

/** The part of a round that concerns one stamp. */
interface Attempt {
  readonly stamp: number
  /** The heads of the feed when the stamp was taken. */
  readonly known: Heads
  readonly ends: Map<number, number>
  /** True if a leader has named an end below `overdue`, so that this node's clock must be behind. */
  isShort: boolean
}

interface Round {
  attempt: Attempt
  /** The partitions that an earlier attempt has closed. */
  readonly responsive: Set<number>
  /** False until the first partition has answered. */
  hasContact: boolean
  waitedMs: number
  retriedAtMs: number
}

export interface ClosingRounds extends ClosedHeads {
  /** An entry was appended, and will probably reach the feed soon. */
  appended(partition: number, index: number): void
  /** The same, for an entry of which only the stamp is known. */
  proposed(stamp: number): void
  feedAdvanced(): void
  /** Must be called after each answer of a member. */
  review(): void
  stop(): void
}

export function createClosingRounds(init: {
  readonly feed: Pick<Feed, 'heads' | 'updateHead'>
  readonly reports: MemberReports
  readonly stamps: StampClock
  readonly clock: Clock
  /** Whether this node is the only one that can lead. */
  readonly isAlone: () => boolean
  /** As in `ProposalLedger`. */
  readonly settledEnds: () => Heads
}): ClosingRounds {
  const { feed, reports, stamps, clock } = init
  const listeners = new Set<() => void>()
  /** Each partition that is left out, and the stamp from which an answer shows that it has returned. */
  const leftOut = new Map<number, number>()
  const alarm = new Alarm(clock, () => (round === undefined ? begin() : retry(round)))
  let closed: Heads = new Map()
  /** The partitions that were left out of `closed`. One that returns stays here until a round has included it. */
  let omitted: readonly number[] = []
  /** The heads of the feed at the last request. */
  let wanted: Heads = closed
  /** What the last round knew. Its answers have raised the clock above those entries, so the next round must reach them. */
  let overdue: Heads = closed
  let round: Round | undefined
  const anticipation = new Anticipation(clock)
  /** The anticipated entries since the last attempt began. A round in flight may still turn out to include them. */
  const appended = new Map<number, number>()
  let proposedStamp = 0
  let attemptedStamp = 0
  /**
   * `cut-off` means that every partition is left out. The first sign of a return starts one more wait for all of them,
   * because readers would otherwise receive the backlog partition by partition. It stays `awaited` if that wait fails.
   */
  let contact: 'present' | 'cut-off' | 'awaited' = 'present'
  /** Whether partitions have had a second wait since the last heads were published. */
  let hasRenewed = false
  let isStopped = false

  const isOpen = (): boolean => stamps.reading() === 0
  const notifySoon = oncePerTurn(clock, notify)
  const advanceSoon = oncePerTurn(clock, advance)

  function notify(): void {
    for (const listener of [...listeners]) listener()
  }

  function publish(ends: Heads, known: Heads): void {
    if (closed.size === known.size && reaches(closed, ends)) return
    const next = new Map<number, number>()
    for (const [partition, head] of known) {
      const end = Math.max(ends.get(partition) ?? 0, closed.get(partition) ?? 0)
      next.set(partition, end)
      if (end > head) feed.updateHead(partition, end)
    }
    closed = next
    notifySoon()
  }

  const isSatisfied = (): boolean => closed.size >= wanted.size && reaches(closed, wanted)

  function advance(): void {
    if (isStopped || (proposedStamp <= attemptedStamp && reaches(closed, appended) && isSatisfied())) return
    const ends = init.isAlone() && leftOut.size + omitted.length === 0 ? init.settledEnds() : undefined
    if (ends === undefined || ends.size !== wanted.size) {
      if (round === undefined) begin()
      return
    }
    // A single node needs a round only to limit the wait for a write that hangs.
    publish(ends, wanted)
    if (round !== undefined) return
    if (isSatisfied()) alarm.cancel()
    else alarm.within(retryMs)
  }

  function newAttempt(): Attempt {
    appended.clear()
    attemptedStamp = stamps.next() ?? 0
    return { known: feed.heads(), stamp: attemptedStamp, ends: new Map(), isShort: false }
  }

  function begin(): void {
    anticipation.use()
    round = {
      attempt: newAttempt(),
      responsive: new Set(),
      hasContact: false,
      waitedMs: 0,
      retriedAtMs: clock.now(),
    }
    alarm.within(retryMs)
    review()
  }

  function review(): void {
    for (const [partition, sinceStamp] of leftOut)
      if (reports.isAvailable(partition, sinceStamp)) leftOut.delete(partition)
    if (contact === 'cut-off' && (leftOut.size < omitted.length || !reaches(closed, feed.heads()))) {
      contact = 'awaited'
      leftOut.clear()
    }
    if (round === undefined) return
    const { attempt } = round
    reports.ask(attempt.stamp, { isRetry: false })
    for (const partition of openIn(attempt)) {
      const end = reports.endOf(partition, attempt.stamp)
      if (end === undefined) continue
      if (!round.hasContact) regainContact(round)
      if (Math.max(end, closed.get(partition) ?? 0) < (overdue.get(partition) ?? 0)) attempt.isShort = true
      else attempt.ends.set(partition, end)
    }
    if (openIn(attempt).length === 0) finish(attempt)
  }

  /** If no partition has answered for a while, this node may have been cut off, also from those that it has left out. */
  function regainContact(current: Round): void {
    current.hasContact = true
    if (current.waitedMs < silenceMs) return
    const untilEndMs = unavailableWaitMs - returnMs
    // Only once, because slow commits look the same, and the round must end.
    const recent = hasRenewed ? [] : [...leftOut.keys()].filter(partition => !omitted.includes(partition))
    hasRenewed ||= recent.length > 0
    for (const partition of recent) leftOut.delete(partition)
    current.waitedMs = recent.length > 0 ? untilEndMs : Math.min(current.waitedMs, untilEndMs)
  }

  const openIn = ({ known, ends }: Attempt): readonly number[] =>
    [...known.keys()].filter(partition => !ends.has(partition) && !leftOut.has(partition))

  function finish({ known, ends }: Attempt): void {
    for (const partition of leftOut.keys()) ends.set(partition, known.get(partition) ?? 0)
    round = undefined
    hasRenewed = false
    overdue = known
    if (omitted.length !== leftOut.size || !omitted.every(partition => leftOut.has(partition))) notifySoon()
    omitted = [...leftOut.keys()].sort((a, b) => a - b)
    if (leftOut.size === 0 || leftOut.size < known.size) contact = 'present'
    else if (contact === 'present') contact = 'cut-off'
    alarm.cancel()
    if (leftOut.size > 0) alarm.within(probeMs)
    publish(ends, feed.heads())
    advanceSoon()
  }

  function retry(current: Round): void {
    const { attempt, responsive } = current
    current.waitedMs += Math.min(gapMsMax, clock.now() - current.retriedAtMs)
    current.retriedAtMs = clock.now()
    // The last interval is left for the round without the unavailable partitions.
    if (current.waitedMs >= unavailableWaitMs - retryMs) {
      const open = openIn(attempt)
      const silent = open.filter(partition => !responsive.has(partition))
      for (const partition of silent.length > 0 ? silent : open) leftOut.set(partition, stamps.reading())
      begin()
      return
    }
    // Otherwise the stamp stays, because a leader that commits slowly would never catch up with new ones.
    if (attempt.isShort || reports.isOutdated(attempt.stamp)) {
      for (const partition of attempt.ends.keys()) responsive.add(partition)
      current.attempt = newAttempt()
    }
    alarm.within(retryMs)
    reports.ask(current.attempt.stamp, { isRetry: true })
  }

  function request(): void {
    wanted = feed.heads()
    if (isOpen()) closed = wanted
    else advance()
  }

  return {
    heads() {
      if (isOpen()) closed = feed.heads()
      return closed
    },
    request,
    anticipate: forMs => anticipation.renew(forMs),
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    leftOut: () => omitted,
    appended(partition, index) {
      if (!anticipation.isActive || isOpen()) return
      appended.set(partition, index)
      if (round === undefined) advanceSoon()
    },
    proposed(stamp) {
      if (
        proposedStamp > attemptedStamp ||
        stamp <= attemptedStamp ||
        init.isAlone() ||
        !anticipation.isActive
      )
        return
      proposedStamp = stamp
      advanceSoon()
    },
    feedAdvanced() {
      if (isOpen()) notify()
      else if (anticipation.isActive) request()
      else advance()
    },
    review,
    stop() {
      isStopped = true
      round = undefined
      alarm.cancel()
      listeners.clear()
    },
  }
}
