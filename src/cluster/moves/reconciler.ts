// Moves the groups that this node leads towards the controller's desired placement, one committed step at a time.

import type { Cancel, Clock } from '../../core/clock.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import type { GroupStatus } from '../../core/partitions/group-status.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import type { Placement } from '../../core/partitions/placement.ts'
import { peerIdOf, type ReplicaId } from '../../core/partitions/replica-id.ts'
import { routine } from '../../core/text/terminal-hints.ts'
import type { ConfigurationChange } from '../../raft/raft.ts'
import type { PartitionGroup } from '../../replication/partition-engine.ts'
import type { RaftEngine } from '../../replication/raft-engine.ts'
import { pause } from '../../time/waiting.ts'
import { type ClusterState, members, replicaIdOfNode } from '../cluster-state.ts'
import type { ControllerLog } from '../controller/controller-log.ts'
import { createWarmingUpPeers } from '../fitness/warming-up-peers.ts'
import { controllerPlacement, placementChanges } from '../placement/wanted-placement.ts'
import { codeGapOf, fullMembers } from '../versions/process-versions.ts'
import { type CopyLimits, copyingOf, copyLimits } from './copying.ts'
import { createMoveWatch, type StalledMove, type WaitingStep } from './move-watch.ts'
import { type NextChange, nextChange, type ReplicaNodes } from './next-change.ts'

const roundMs = 100
/** The delay after a round that changed a group. The next step may be possible as soon as this one commits. */
const nextStepMs = 20
/**
 * The number of leadership transfers per round is limited to this minimum or this share of the groups led here,
 * whichever is greater.
 */
const transfersPerRoundMin = 4
const transfersPerRoundShare = 1 / 16
/**
 * A group accepts no proposals during a leadership transfer. If the target does not take over, for example because of a
 * stalled disk or a one-way link, the transfer is retried with exponential backoff.
 */
const transferRetryMsMin = 2000
const transferRetryMsMax = 60_000
/** A transfer counts as successful, and its backoff is reset, once the target has led for this long. */
const takenMs = 5000
const submitTimeoutMs = 5000
/**
 * A replica that trails another by at most this many entries is an equally good transferee, because they are in flight.
 */
const inFlightEntriesMax = 100

export interface ReconcilerInit {
  readonly clock: Clock
  readonly log: Log
  readonly controller: ControllerLog
  readonly partitions: () => readonly number[]
  readonly group: (partition: number) => PartitionGroup | undefined
  /** Without Raft, a configuration follows the placement in one step, and only leaderships move. */
  readonly raft: Pick<RaftEngine, 'group'> | undefined
  /** Increases with every role change on this node, and with some other changes. */
  readonly revision: () => number
  /** Returns a new object after every role change on this node. */
  readonly leaderOf: (partition: number) => { readonly leader: string | null } | undefined
  readonly touch: (partition: number) => void
  readonly isConnected: (peerId: string) => boolean
  /** Whether the peer responds to this node or to another member. */
  readonly isThere: (peerId: string) => boolean
  /** A node gets no leadership for this long after it has connected. */
  readonly settlingMs: number
  /**
   * False if clients that are redirected to the peer cannot dial it. It then gets no leadership while another node can
   * lead. If it is this node, it transfers its leaderships.
   */
  readonly isDialable: (peerId: string) => boolean
  /**
   * False if the peer's disk or CPU is slow. The peer is then treated like one that cannot be dialled. Defaults to true.
   */
  readonly isFast?: (peerId: string) => boolean
  /** The number of working members to which the peer has no direct link. Peers with fewer are better leaders. Defaults to 0. */
  readonly lossesOf?: (peerId: string) => number
  /** Whether the peer has announced that it is stopping. It then gets nothing, even if it is preferred. */
  readonly isStopping: (peerId: string) => boolean
  /**
   * Notifies the other members that this node is stopping. Resolves when they have answered, or after a short timeout.
   */
  readonly sayGoodbye: () => Promise<void>
  readonly self: ReplicaId
  /** Called with peer ids before the voters change. If it returns false, it is called again in a later round. */
  readonly mayChange?: (
    partition: number,
    voters: { readonly now: readonly string[]; readonly next: readonly string[] },
  ) => boolean
  /** Called just before a learner gets a vote. If it returns false, it is called again in a later round. */
  readonly mayPromote?: (partition: number, learner: ReplicaId) => boolean
  /** Tests and simulations use smaller limits. */
  readonly copyLimits?: CopyLimits | undefined
}

export interface Reconciler {
  start(): void
  /**
   * Stops reconciling, and transfers every leadership to a reachable voter, if possible the preferred one. Resolves
   * with the number of leaderships to transfer, and the number that were left at the deadline.
   */
  handOver(options: { readonly timeoutMs: number }): Promise<{ readonly led: number; readonly left: number }>
  /** Returns the moves of groups led here that have made no progress for a minute, longest first. */
  stalled(): readonly StalledMove[]
  stop(): void
}

/** A group that this node leads and that differs from its desired placement. */
interface Moving {
  readonly partition: number
  readonly raft: PartitionGroup
  readonly status: GroupStatus
  readonly wanted: Placement
}

interface Offer {
  readonly to: ReplicaId
  readonly againAt: number
  readonly delayMs: number
  /** Since when the target has been observed to lead. Null while it does not. */
  readonly ledSince: number | null
}

export function createReconciler(init: ReconcilerInit): Reconciler {
  const { clock, log, controller, lossesOf = () => 0 } = init
  const warmingUp = createWarmingUpPeers(init)
  const moves = createMoveWatch(init)
  let cancel: Cancel = () => {}
  let isStopped = false
  let isPlacing = false
  /** The last leadership offer of each partition that has not succeeded yet. An offer outlives changes of term. */
  const offers = new Map<number, Offer>()
  /**
   * The groups that matched their placement, with the leadership at that time. Only a new leadership or cluster state
   * can change that, so these groups cost almost nothing per round.
   */
  const settled = new Map<number, ReturnType<ReconcilerInit['leaderOf']>>()
  let lastState: ClusterState | undefined
  /** The revision at which the last scan found every group settled. No scan is needed until the revision changes. */
  let settledRevision = -1
  let wantedOf = wantedIn(controller.state())
  let codeGaps = codeGapsIn(controller.state())
  let wasFit = true

  const codeGapOfReplica = (id: ReplicaId): number => codeGaps.get(peerIdOf(id)) ?? 0

  const isFit = (id: ReplicaId): boolean => {
    const peerId = peerIdOf(id)
    return init.isDialable(peerId) && init.isFast?.(peerId) !== false
  }

  const isReachable = (id: ReplicaId): boolean => {
    const peerId = peerIdOf(id)
    return id === init.self || (init.isConnected(peerId) && !init.isStopping(peerId))
  }

  const nodes: ReplicaNodes = {
    isReachable,
    isDown: id =>
      id !== init.self &&
      (controller.state().nodes.get(peerIdOf(id))?.state === 'removed' || !init.isThere(peerIdOf(id))),
    mayVote(id) {
      const node = controller.state().nodes.get(peerIdOf(id))
      return node?.role === 'full' && node.state === 'active'
    },
    isFit,
    lossesOf: id => lossesOf(peerIdOf(id)),
    codeGapOf: codeGapOfReplica,
  }

  /** Counts the groups that this node leads, and returns those that differ from their placement. */
  function scan(state: ClusterState): { readonly led: number; readonly moving: readonly Moving[] } {
    const isCutOff = lossesOf(peerIdOf(init.self)) > 0
    const isFitNow = isFit(init.self)
    if (state !== lastState || isFitNow !== wasFit || isCutOff) {
      wasFit = isFitNow
      settled.clear()
      settledRevision = -1
      lastState = state
      wantedOf = wantedIn(state)
      codeGaps = codeGapsIn(state)
    }
    const revision = init.revision()
    if (revision === settledRevision) return nothingMoves
    settledRevision = offers.size === 0 ? revision : -1
    const lacksCode = codeGapOfReplica(init.self) > Math.min(...codeGaps.values())
    const moving: Moving[] = []
    let led = 0
    for (const partition of init.partitions()) {
      const known = init.leaderOf(partition)
      const isLedHere = known?.leader === peerIdOf(init.self)
      if (isLedHere) led += 1
      else moves.forget(partition)
      if ((!isLedHere || known === settled.get(partition)) && !offers.has(partition)) continue
      settledRevision = -1
      const raft = init.group(partition)
      if (raft === undefined) continue
      const status = raft.status()
      watchOffer(partition, status.leader)
      if (status.role !== 'leader' || !status.canServe || status.transferTarget !== null) continue
      const wanted = wantedOf(partition)
      if (wanted === undefined) continue
      if (isFitNow && !isCutOff && !lacksCode && matchesPlacement(status, wanted)) {
        settled.set(partition, known)
        moves.forget(partition)
      } else moving.push({ partition, raft, status, wanted })
    }
    return { led, moving }
  }

  /** Returns whether the round changed a group. */
  function round(): boolean {
    let hasChanged = false
    const state = controller.state()
    warmingUp.watch(state.nodes.keys())
    if (controller.isLeader()) maybePlace(state)
    const { led, moving } = scan(state)
    const copying = copyingOf(moving, init.copyLimits ?? copyLimits)
    const transfersMax = Math.max(transfersPerRoundMin, Math.ceil(transfersPerRoundShare * led))
    let transfers = 0

    /** Tries to take the step. Returns what blocks it, or null if it was taken as far as this node knows. */
    function tryStep(
      { partition, raft, status }: Moving,
      next: Exclude<NextChange, { readonly type: 'done' }>,
    ): WaitingStep['waitsFor'] | null {
      if (next.type === 'wait') return next.waitsFor
      if (next.type === 'transfer') {
        const mayOfferNow = transfers < transfersMax && mayOffer(partition, next.to)
        if (mayOfferNow && !warmingUp.has(peerIdOf(next.to)) && raft.transferLeadership(next.to)) {
          transfers += 1
          rememberOffer(partition, next.to)
          init.touch(partition)
          log.debug(
            { partition, to: peerIdOf(next.to) },
            'cluster: transferring leadership to the preferred node',
          )
        }
        // Even a transfer that has started may still fail.
        return 'takeover'
      }
      const { change } = next
      const isNew = change.type === 'add-learner'
      // The controller is exempt from the copy limits, because a node cannot start without its log.
      const needsCapacity = isNew && partition !== controllerPartition
      if (needsCapacity && !copying.hasCapacity(change.id, status)) return 'room'
      if (!isNew && init.mayChange?.(partition, votersAfter(status.configuration.voters, change)) === false)
        return 'keys'
      // Between a demotion and the promotion, the partition tolerates no failure, so that wait comes first.
      const nextVoter = change.type === 'promote' ? change.id : next.successor
      if (nextVoter !== undefined && init.mayPromote?.(partition, nextVoter) === false) return 'copy'
      if (init.raft?.group(partition)?.changeConfiguration(change).type !== 'appended') return 'commit'
      hasChanged = true
      if (isNew) copying.add(change.id, status)
      init.touch(partition)
      log.debug({ partition, change: change.type, replica: peerIdOf(change.id) }, 'cluster: moving a replica')
      return null
    }

    for (const group of moving) {
      const { partition, status, wanted } = group
      const next = nextChange(status, wanted, nodes)
      const waitsFor = next.type === 'done' ? null : tryStep(group, next)
      if (next.type === 'done' || waitsFor === null) moves.forget(partition)
      else {
        const step = stepOf(next)
        moves.waits(partition, { ...step, waitsFor, entriesLeft: copying.entriesLeft(step.id) })
      }
    }
    return hasChanged
  }

  function scheduleRound(delayMs: number): void {
    cancel = clock.after(delayMs, () => scheduleRound(round() ? nextStepMs : roundMs), 'poll')
  }

  function mayOffer(partition: number, to: ReplicaId): boolean {
    const last = offers.get(partition)
    return last === undefined || last.to !== to || clock.now() >= last.againAt
  }

  function rememberOffer(partition: number, to: ReplicaId): void {
    const last = offers.get(partition)
    const delayMs = last?.to === to ? Math.min(2 * last.delayMs, transferRetryMsMax) : transferRetryMsMin
    offers.set(partition, { to, againAt: clock.now() + delayMs, delayMs, ledSince: null })
  }

  /** Forgets the offer once the target has led for a while, or has disconnected and so will return as a new process. */
  function watchOffer(partition: number, leader: ReplicaId | null): void {
    const offer = offers.get(partition)
    if (offer === undefined) return
    const ledSince = leader === offer.to ? (offer.ledSince ?? clock.now()) : null
    const isTaken = ledSince !== null && clock.now() - ledSince >= takenMs
    if (isTaken || !isReachable(offer.to)) offers.delete(partition)
    else if (ledSince !== offer.ledSince) offers.set(partition, { ...offer, ledSince })
  }

  /**
   * The last state that needed no placement change. It is cached because states are immutable and there are ten rounds
   * per second.
   */
  let placed: ClusterState | undefined

  function maybePlace(state: ClusterState): void {
    if (isPlacing || state === placed) return
    const wanted = placementChanges(state)
    const changed = Object.keys(wanted).length
    if (changed === 0) {
      placed = state
      return
    }
    isPlacing = true
    log.info({ partitions: changed, nodes: state.nodes.size, ...routine }, 'controller: new placement')
    controller
      .submit({ type: 'place', wanted }, { timeoutMs: submitTimeoutMs })
      .catch((error: unknown) =>
        log.warn(
          { error: String(error), fault: faultOf(error) },
          'controller: the placement was not recorded; retrying',
        ),
      )
      .finally(() => {
        isPlacing = false
      })
  }

  /** The replicas that were already asked to take over each partition, oldest first. */
  const asked = new Map<number, readonly ReplicaId[]>()

  function handOverRound(): number {
    let left = 0
    for (const partition of init.partitions()) {
      const raft = init.group(partition)
      const status = raft?.status()
      if (raft === undefined || status?.role !== 'leader') continue
      const others = status.progress.filter(({ id, voter }) => id !== init.self && voter && isReachable(id))
      if (others.length === 0) continue
      left += 1
      // After a pause of this process, no follower is active until the next heartbeats are answered.
      const active = others.filter(other => other.active)
      const transferee = transfereeOf(active, {
        preference: wantedOf(partition)?.voters ?? [],
        asked: asked.get(partition),
        isNew: id => warmingUp.has(peerIdOf(id)),
        isFit,
        codeGapOf: codeGapOfReplica,
      })
      if (transferee === undefined || status.transferTarget !== null) continue
      if (!raft.transferLeadership(transferee.id)) continue
      asked.set(partition, [...(asked.get(partition) ?? []), transferee.id])
      init.touch(partition)
    }
    return left
  }

  return {
    start() {
      scheduleRound(roundMs)
    },
    async handOver({ timeoutMs }) {
      cancel()
      const deadline = clock.now() + timeoutMs
      // Otherwise the partitions that prefer this node would be transferred straight back.
      await init.sayGoodbye()
      const led = handOverRound()
      let left = led
      while (left > 0 && !isStopped && clock.now() < deadline) {
        await pause(clock, 20)
        left = handOverRound()
      }
      return { led, left }
    },
    stalled: () =>
      moves.stalled().filter(({ partition }) => init.leaderOf(partition)?.leader === peerIdOf(init.self)),
    stop() {
      isStopped = true
      cancel()
    },
  }
}

function stepOf(next: Exclude<NextChange, { readonly type: 'done' }>): Pick<WaitingStep, 'step' | 'id'> {
  if (next.type === 'wait') return { step: next.step, id: next.id }
  if (next.type === 'transfer') return { step: 'transfer', id: next.to }
  return { step: next.change.type, id: next.change.id }
}

const nothingMoves = { led: 0, moving: [] } as const

interface Candidate {
  readonly id: ReplicaId
  readonly match: number
}

/**
 * Picks the best transferee. In order of priority, it:
 * 1. has been asked the fewest times,
 * 2. has as much of the log as the others, apart from entries in flight,
 * 3. can run the most of the application's code,
 * 4. can be dialled and is not slow,
 * 5. has not just started,
 * 6. is the preferred leader. Any other would transfer the leadership again, and callers would wait twice.
 */
function transfereeOf(
  candidates: readonly Candidate[],
  {
    preference,
    asked = [],
    isNew,
    isFit,
    codeGapOf,
  }: {
    readonly preference: readonly ReplicaId[]
    readonly asked: readonly ReplicaId[] | undefined
    readonly isNew: (id: ReplicaId) => boolean
    readonly isFit: (id: ReplicaId) => boolean
    readonly codeGapOf: (id: ReplicaId) => number
  },
): Candidate | undefined {
  const best = Math.max(...candidates.map(({ match }) => match))
  const timesAsked = ({ id }: Candidate): number => asked.filter(other => other === id).length
  const isBehind = ({ match }: Candidate): boolean => best - match > inFlightEntriesMax
  const rank = ({ id }: Candidate): number =>
    preference.includes(id) ? preference.indexOf(id) : preference.length
  return candidates.toSorted(
    (a, b) =>
      timesAsked(a) - timesAsked(b) ||
      Number(isBehind(a)) - Number(isBehind(b)) ||
      codeGapOf(a.id) - codeGapOf(b.id) ||
      Number(!isFit(a.id)) - Number(!isFit(b.id)) ||
      Number(isNew(a.id)) - Number(isNew(b.id)) ||
      rank(a) - rank(b) ||
      b.match - a.match,
  )[0]
}

/** Returns the peer ids of the voters before and after the change. */
function votersAfter(
  voters: readonly ReplicaId[],
  { type, id }: ConfigurationChange,
): { readonly now: readonly string[]; readonly next: readonly string[] } {
  const others = voters.filter(voter => voter !== id)
  const next = type === 'promote' ? [...others, id] : type === 'add-learner' ? voters : others
  return { now: voters.map(peerIdOf), next: next.map(peerIdOf) }
}

/** Whether the group has the desired replicas and is led by the preferred one. */
function matchesPlacement({ id, configuration }: GroupStatus, wanted: Placement): boolean {
  const isSame = (now: readonly ReplicaId[], next: readonly ReplicaId[]): boolean =>
    now.length === next.length && next.every(one => now.includes(one))
  return (
    id === wanted.voters[0] &&
    isSame(configuration.voters, wanted.voters) &&
    isSame(configuration.learners, wanted.learners)
  )
}

const codeGapsIn = (state: ClusterState): ReadonlyMap<string, number> =>
  new Map(fullMembers(state).map(node => [node.peerId, codeGapOf(state, node)]))

/** Returns a lookup of the desired placement, which a round calls for each partition. */
function wantedIn(state: ClusterState): (partition: number) => Placement | undefined {
  // Do not wait for a node that has since been removed.
  const present = new Set(members(state).map(replicaIdOfNode))
  const isPresent = (id: ReplicaId): boolean => present.has(id)
  return partition => {
    if (partition === controllerPartition)
      return state.nodes.size === 0 ? undefined : controllerPlacement(state)
    const wanted = state.wanted.get(partition)
    if (wanted === undefined) return undefined
    return { voters: wanted.voters.filter(isPresent), learners: wanted.learners.filter(isPresent) }
  }
}
