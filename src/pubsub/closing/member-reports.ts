// Asks the full members to close a stamp, keeps the last answer of each, and judges from them where a partition is closed.
import type { MemberMethod } from '../../cluster/member-calls.ts'
import type { Clock } from '../../core/clock.ts'
import type { ReplicaId } from '../../core/partitions/replica-id.ts'
import type { ReportedCommit } from '../../raft/raft.ts'
import type { StampClock } from '../../time/stamp-clock.ts'
import { holdMsMax } from './close-answers.ts'
import { applyChanges, type CloseAnswer, type CloseRequest } from './close-protocol.ts'

/** A call that has taken this long may be lost, so another one may overlap it. */
const resendMs = 2 * holdMsMax
/** After a timeout, calls take a detour. A later resend of the round can then reach a leader behind a broken link. */
const timeoutMs = 2000 - 1.5 * resendMs
/** The pause after a failed call, and between the attempts of a round. */
export const retryMs = 50

interface Report extends Pick<CloseAnswer, 'id' | 'reading' | 'stamp' | 'isOutdated' | 'slow'> {
  readonly ends: Map<number, number>
  readonly terms: Map<number, number>
  readonly voters: Map<number, readonly ReplicaId[]>
}

interface Member {
  report: Report | undefined
  askedStamp: number
  /** The member is not asked before this time, because a call is in flight or has just failed. */
  busyUntilMs: number
}

export interface MemberReports {
  /** Asks the members that are not busy. Without `isRetry`, it skips those that were asked for this stamp before. */
  ask(stamp: number, options: { readonly isRetry: boolean }): void
  /** Returns the partition's closed end, judging by the answers for this stamp or later ones. */
  endOf(partition: number, stamp: number): number | undefined
  /** Whether those answers close the partition, or show that waiting would. */
  isAvailable(partition: number, stamp: number): boolean
  /** Whether a leader needs a newer stamp. */
  isOutdated(stamp: number): boolean
}

export function createMemberReports(init: {
  readonly close: Pick<MemberMethod<CloseRequest, CloseAnswer>, 'tryOn'>
  /** The peer ids of the full members, which may include this node. */
  readonly fullMembers: () => ReadonlySet<string>
  readonly lastProposed: () => number
  readonly quorumOf: (voters: number) => number
  readonly stamps: StampClock
  readonly clock: Clock
  /** Called for each new end, which its leader has committed. */
  readonly onCommitted: (partition: number, commit: ReportedCommit) => void
  readonly onAnswer: () => void
}): MemberReports {
  const { clock } = init
  const members = new Map<string, Member>()

  async function call(peerId: string, member: Member, stamp: number): Promise<void> {
    const base = member.report?.reading ?? 0
    const busyUntilMs = clock.now() + resendMs
    member.askedStamp = stamp
    member.busyUntilMs = busyUntilMs
    const reply = await init.close.tryOn(
      peerId,
      { stamp, base, proposed: init.lastProposed() },
      { timeoutMs },
    )
    if (member.busyUntilMs === busyUntilMs)
      member.busyUntilMs = clock.now() + (reply.failure === null ? 0 : retryMs)
    if (reply.failure === null) take(member, reply.answer)
    else if (member.report?.reading === base) member.report = undefined
  }

  function take(member: Member, answer: CloseAnswer): void {
    const { id, reading, stamp, isOutdated, slow } = answer
    init.stamps.observe(reading)
    const before = answer.base === 0 ? undefined : member.report
    // The answers of overlapping calls can overtake each other.
    if (answer.base !== (before?.reading ?? 0)) return
    const ends = applyChanges(answer.ends, before?.ends)
    const terms = applyChanges(answer.terms, before?.terms)
    const voters = applyChanges(answer.voters, before?.voters)
    member.report = { id, reading, stamp, isOutdated, slow, ends, terms, voters }
    for (const [partition, index] of answer.ends) {
      const term = terms.get(partition)
      if (index !== null && term !== undefined) init.onCommitted(partition, { leader: id, term, index })
    }
    init.onAnswer()
  }

  /** Any later leader needs the vote of one of these voters, and that vote will carry a clock beyond the stamp. */
  function isConfirmed(leader: Report, partition: number, stamp: number): boolean {
    const voters = leader.voters.get(partition)
    const term = leader.terms.get(partition)
    if (voters === undefined || term === undefined) return false
    let count = 0
    for (const { report } of members.values()) {
      if (report === undefined || report.stamp < stamp) continue
      if ((report.terms.get(partition) ?? Number.POSITIVE_INFINITY) <= term && voters.includes(report.id))
        count += 1
    }
    return count >= init.quorumOf(voters.length)
  }

  return {
    ask(stamp, { isRetry }) {
      const peerIds = init.fullMembers()
      for (const peerId of members.keys()) if (!peerIds.has(peerId)) members.delete(peerId)
      const nowMs = clock.now()
      for (const peerId of peerIds) {
        const member = members.get(peerId) ?? { report: undefined, askedStamp: 0, busyUntilMs: nowMs }
        members.set(peerId, member)
        if (member.busyUntilMs <= nowMs && (isRetry || member.askedStamp < stamp))
          void call(peerId, member, stamp)
      }
    },
    endOf(partition, stamp) {
      for (const { report } of members.values()) {
        if (report === undefined || report.stamp < stamp || !report.ends.has(partition)) continue
        if (isConfirmed(report, partition, stamp)) return report.ends.get(partition)
      }
      return undefined
    },
    isAvailable: (partition, stamp) =>
      [...members.values()].some(
        ({ report }) =>
          report !== undefined &&
          report.stamp >= stamp &&
          (report.ends.has(partition) || report.slow.includes(partition)) &&
          isConfirmed(report, partition, stamp),
      ),
    isOutdated: stamp =>
      [...members.values()].some(({ report }) => report?.stamp === stamp && report.isOutdated),
  }
}
