// The closed heads of a node. It runs one round at a time for all readers, and only when a reader wants one.

import type { Clock } from '../../core/clock.ts'
import { Alarm } from '../../time/alarm.ts'
import type { StampClock } from '../../time/stamp-clock.ts'
import { oncePerTurn } from '../../time/waiting.ts'
import { type ClosedHeads, reaches } from '../closed-heads.ts'
import type { Feed } from '../feed.ts'
import { Anticipation } from './anticipation.ts'
import { type MemberReports, retryMs } from './member-reports.ts'
import * as wait from './round-state.ts'

/** While a partition is left out, rounds also run at this interval, to notice its return. */
const probeMs = 500

type Heads = ReadonlyMap<number, number>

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
  const alarm = new Alarm(clock, () => (state.type === 'asking' ? retry(state) : begin(state)))
  const anticipation = new Anticipation(clock)
  /** The anticipated entries since the last attempt began. A round in flight may still turn out to include them. */
  const appended = new Map<number, number>()
  let proposedStamp = 0
  let state = wait.initialState
  let closed: Heads = new Map()
  /** The heads of the feed at the last request. */
  let wanted: Heads = closed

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
    const { type, attempt, leftOut, omitted } = state
    if (type === 'stopped' || (proposedStamp <= attempt.stamp && reaches(closed, appended) && isSatisfied()))
      return
    const ends = init.isAlone() && leftOut.size + omitted.length === 0 ? init.settledEnds() : undefined
    if (ends === undefined || ends.size !== wanted.size) {
      if (type === 'idle') begin(state)
      return
    }
    // A single node needs a round only to limit the wait for a write that hangs.
    publish(ends, wanted)
    if (type === 'asking') return
    if (isSatisfied()) alarm.cancel()
    else alarm.within(retryMs)
  }

  function newAttempt(): wait.Attempt {
    appended.clear()
    return { stamp: stamps.next() ?? 0, known: feed.heads() }
  }

  function begin(before: wait.RoundState): void {
    anticipation.use()
    state = wait.begun(before, newAttempt(), clock.now())
    alarm.within(retryMs)
    review()
  }

  function review(): void {
    const available = [...state.leftOut].flatMap(([one, since]) =>
      reports.isAvailable(one, since) ? one : [],
    )
    state = wait.returned(state, available, state.contact === 'cut-off' && !reaches(closed, feed.heads()))
    if (state.type !== 'asking') return
    const { stamp } = state.attempt
    reports.ask(stamp, { isRetry: false })
    const reported = new Map<number, number>()
    for (const partition of wait.openIn(state)) {
      const end = reports.endOf(partition, stamp)
      if (end !== undefined) reported.set(partition, end)
    }
    state = wait.answered(state, reported, closed)
    if (wait.openIn(state).length === 0) finish(state)
  }

  function finish(round: wait.Asking): void {
    const ends = wait.closedBy(round)
    state = wait.finished(round)
    if (state.omitted.join() !== round.omitted.join()) notifySoon()
    alarm.cancel()
    if (state.leftOut.size > 0) alarm.within(probeMs)
    publish(ends, feed.heads())
    advanceSoon()
  }

  function retry(before: wait.Asking): void {
    const round = wait.waited(before, clock.now())
    if (wait.isExpired(round)) {
      begin(wait.expired(round, stamps.reading()))
      return
    }
    // Otherwise the stamp stays, because a leader that commits slowly would never catch up with new ones.
    state =
      round.isShort || reports.isOutdated(round.attempt.stamp) ? wait.restamped(round, newAttempt()) : round
    alarm.within(retryMs)
    reports.ask(state.attempt.stamp, { isRetry: true })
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
    leftOut: () => state.omitted,
    appended(partition, index) {
      if (!anticipation.isActive || isOpen()) return
      appended.set(partition, index)
      if (state.type !== 'asking') advanceSoon()
    },
    proposed(stamp) {
      const attemptedStamp = state.attempt.stamp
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
      state = { ...state, type: 'stopped' }
      alarm.cancel()
      listeners.clear()
    },
  }
}
