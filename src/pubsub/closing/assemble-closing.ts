// Connects the stamp clock and the closed heads of a node to its engine, its feed and the other members.

import type { Stamper } from '../../aggregates/raft-journal.ts'
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { Clock } from '../../core/clock.ts'
import { levelForStamps } from '../../core/level.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import type { StampClock } from '../../time/stamp-clock.ts'
import { oncePerTurn } from '../../time/waiting.ts'
import type { ClosedHeads } from '../closed-heads.ts'
import type { Feed } from '../feed.ts'
import { createCloseAnswers } from './close-answers.ts'
import type { CloseRequest } from './close-protocol.ts'
import { type ClosingRounds, createClosingRounds } from './closing-rounds.ts'
import { createMemberReports } from './member-reports.ts'
import { ProposalLedger } from './proposal-ledger.ts'
import { withSingleLogHeads } from './single-log-heads.ts'

/** Whatever the wall clock says, stamps stay safe integers for more than a century. */
const wallUsMax = 2 ** 52
const spreadTimeoutMs = 5000

export interface Closing {
  readonly closedHeads: ClosedHeads
  readonly stamper: Stamper
  /** Must be called before the partition's new leadership proposes anything. */
  roleChanged(partition: number, role: { readonly canServe: boolean }): void
  /** Another node has appended entries, which the feed does not have yet. */
  appended(partition: number, index: number): void
  /** Must be called after each change of the cluster state. It starts the stamp clock once the level allows. */
  stateChanged(options: { readonly leadsController: boolean }): void
  stop(): void
}

export function assembleClosing(init: {
  readonly feed: Feed
  readonly engine: PartitionEngine
  readonly store: Pick<LocalStore, 'highestStamp'>
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly stamps: StampClock
  readonly clock: Clock
}): Closing {
  const { feed, engine, store, stamps, clock, state } = init
  const { self } = init.members
  let fullMembers: ReadonlySet<string> = new Set()
  let hasLevel = false
  const isAlone = (): boolean => fullMembers.size === 1 && fullMembers.has(self)

  const ledger = new ProposalLedger(clock, feed.readableThrough)
  const answers = createCloseAnswers({ engine, ledger, stamps, clock })
  const reports = createMemberReports({
    close: init.members.method('order.close', 'open-in-outage', (request: CloseRequest, from) => {
      rounds.proposed(request.proposed)
      return answers.answer(request, from)
    }),
    lastProposed: () => ledger.lastStamp(),
    fullMembers: () => fullMembers,
    quorumOf: engine.quorumOf,
    stamps,
    clock,
    // Raft's own notification may be waiting for a frame, and a reader needs the commits of all partitions.
    onCommitted: (partition, commit) => engine.learnCommit?.(partition, commit),
    onAnswer: () => rounds.review(),
  })
  const rounds: ClosingRounds = withSingleLogHeads(
    createClosingRounds({ feed, reports, stamps, clock, isAlone, settledEnds: () => ledger.settledEnds() }),
    { feed, engine, clock },
  )
  const reviewSoon = oncePerTurn(clock, answers.review)
  engine.stampBound.onRaised(answers.review)
  feed.onAdvance(() => {
    answers.review()
    rounds.feedAdvanced()
  })

  // Until the other leaders have followed a jump, their entries would sort before earlier ones of this node.
  const spread = init.members.method<number, void>('order.clock', 'open-in-outage', reading =>
    stamps.observe(reading),
  )
  stamps.observe(store.highestStamp())
  stamps.onJump(
    oncePerTurn(clock, () => {
      void spread.onAll(stamps.reading(), { peerIds: [...fullMembers], timeoutMs: spreadTimeoutMs })
    }),
  )

  return {
    closedHeads: rounds,
    stamper: {
      next: stamps.next,
      hold(partition) {
        const release = ledger.hold(partition, stamps.reading())
        return () => {
          release()
          reviewSoon()
        }
      },
      proposed(partition, firstIndex, lastIndex, stamp) {
        stamps.observe(stamp)
        ledger.proposed(partition, firstIndex, lastIndex, stamp)
        rounds.proposed(stamp ?? 0)
      },
    },
    roleChanged(partition, { canServe }) {
      reviewSoon()
      if (!canServe) return ledger.resign(partition)
      // Entries that come from a database bring no reading with them.
      stamps.observe(store.highestStamp())
      ledger.lead(partition, {
        sinceStamp: stamps.reading(),
        lastIndex: engine.status(partition)?.lastIndex ?? 0,
      })
    },
    appended: rounds.appended,
    stateChanged({ leadsController }) {
      fullMembers = new Set(members(state()).flatMap(({ role, peerId }) => (role === 'full' ? [peerId] : [])))
      if (hasLevel || state().level < levelForStamps) return
      hasLevel = true
      // Stamps near the time take less space. Only the first clock of a cluster starts there, and the others follow it.
      const isFirst = isAlone() || (leadsController && (fullMembers.size === 0 || stamps.reading() === 0))
      const wallUs = Math.min(wallUsMax, Math.floor(clock.wallTime() * 1000))
      stamps.observe(Math.max(1, isFirst ? wallUs : 0))
    },
    stop: rounds.stop,
  }
}
