// Node-level heartbeats for quiescent Raft groups. Two nodes exchange one heartbeat, however many groups they share.
//
// Each node has two watchers. It sends them a small frame every other tick, and other nodes one only occasionally, so
// idle traffic does not grow with the cluster. A watcher that stops receiving frames notifies all members, and the
// groups that trusted the silent node wake up. So do groups that trust any node not seen recently, because a whole zone
// may be cut off along with its watchers. Groups whose nodes turn out to be alive become quiescent again.
//
// Each frame announces when the next one is due.
import { peerIdOf, type ReplicaId } from '../core/partitions/replica-id.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { RaftGroup } from './raft-groups.ts'

/** The interval between frames to a watcher. Four intervals fit into the shortest election timeout. */
export const watcherTicks = 2
/** The interval for all other nodes. With 100 ms ticks, no connection appears idle. */
const otherTicks = 16
/** Without a watcher's report, a node counts as silent after this many missed frames. */
const missedFramesMax = 3
const watchersMax = 2

/** The part of a frame that concerns the sending node rather than one of its groups. */
export interface Greeting {
  /** The number of ticks until the next greeting, or 0 if it is unchanged. */
  readonly nextTicks: number
  /** The watched nodes from which the sender receives nothing. */
  readonly silent: readonly ReplicaId[]
}

export interface NodeHeartbeats {
  start(): void
  /** Must be called after a group has worked, because its quiescence may have changed. */
  follow(group: RaftGroup): void
  /** Removes a group that this node no longer hosts. */
  forget(group: RaftGroup): void
  received(id: ReplicaId, greeting: Greeting | undefined): void
  /** Whether quiescent groups trust this node, and its next frame should have arrived. */
  isOverdue(id: ReplicaId): boolean
  /** Must be called once per tick, before the groups tick. Lost ticks make frames due, but make no other node look silent. */
  tick(ticksLost?: number): void
}

interface TrustedNode {
  readonly groups: Set<RaftGroup>
  /** The number of ticks since the node was last seen. */
  silentTicks: number
  /** True if a watcher reported the node as silent and nothing has arrived since. */
  isSuspected: boolean
  /** The interval last announced to the node, or 0 if none was. */
  announcedTicks: number
}

export function createNodeHeartbeats(init: {
  readonly self: ReplicaId
  readonly mesh: Pick<Mesh, 'onPeerChange'>
  readonly electionTicks: number
  /** Returns all other members. */
  readonly members: () => readonly ReplicaId[]
  readonly greet: (id: ReplicaId, greeting: Greeting) => void
  /** Schedules the group for the next turn. */
  readonly schedule: (group: RaftGroup) => void
}): NodeHeartbeats {
  const { self, electionTicks } = init
  /** The nodes that this node's quiescent groups trust. */
  const others = new Map<ReplicaId, TrustedNode>()
  const trustedBy = new Map<RaftGroup, readonly ReplicaId[]>()
  /** The announced interval of each node that supports greetings. */
  const nextTicksOf = new Map<ReplicaId, number>()
  let ticks = 0

  function forget(group: RaftGroup): void {
    for (const id of trustedBy.get(group) ?? []) {
      const other = others.get(id)
      other?.groups.delete(group)
      if (other?.groups.size === 0) others.delete(id)
    }
    trustedBy.delete(group)
  }

  function follow(group: RaftGroup): void {
    const trusted = group.raft.quiescentWith()
    if (trusted === null && !trustedBy.has(group)) return
    forget(group)
    if (trusted === null) return
    trustedBy.set(group, trusted)
    for (const id of trusted) {
      const other = others.get(id)
      if (other === undefined)
        others.set(id, { groups: new Set([group]), silentTicks: 0, isSuspected: false, announcedTicks: 0 })
      else other.groups.add(group)
    }
  }

  /** Wakes the groups that trust the node, as if their leader had been silent for `silentTicks`. */
  function wake(id: ReplicaId, silentTicks: number): void {
    for (const group of [...(others.get(id)?.groups ?? [])]) {
      group.raft.reportUnreachable(id, silentTicks)
      forget(group)
      init.schedule(group)
    }
  }

  const isWatchedHere = (id: ReplicaId): boolean => nextTicksOf.get(id) === watcherTicks

  /** The watchers are this node's successors in the ring of nodes that support greetings. */
  function findWatchers(): readonly ReplicaId[] {
    const ring = [...others.keys()].filter(id => nextTicksOf.has(id)).sort()
    return [...ring.filter(id => id > self), ...ring.filter(id => id < self)].slice(0, watchersMax)
  }

  function reportSilent(id: ReplicaId): void {
    for (const member of init.members()) if (member !== id) init.greet(member, { nextTicks: 0, silent: [id] })
  }

  function handleSilent(id: ReplicaId): void {
    wake(id, electionTicks)
    for (const [other, { silentTicks }] of [...others]) if (silentTicks >= electionTicks) wake(other, 0)
  }

  return {
    start() {
      // A reconnecting peer may have restarted without knowing a leader, or may run another release.
      init.mesh.onPeerChange(peerId => {
        for (const [id, { silentTicks }] of [...others]) {
          if (peerIdOf(id) !== peerId) continue
          const isLate = silentTicks > (nextTicksOf.get(id) ?? 0)
          wake(id, isLate ? Math.min(silentTicks, electionTicks) : 0)
        }
        for (const id of [...nextTicksOf.keys()]) if (peerIdOf(id) === peerId) nextTicksOf.delete(id)
      })
    },
    follow,
    forget,
    isOverdue: id => (others.get(id)?.silentTicks ?? 0) > (nextTicksOf.get(id) ?? watcherTicks),
    received(id, greeting) {
      const other = others.get(id)
      if (other !== undefined) {
        other.silentTicks = 0
        other.isSuspected = false
      }
      if (greeting === undefined) return
      if (greeting.nextTicks > 0) nextTicksOf.set(id, greeting.nextTicks)
      for (const silent of greeting.silent) {
        const suspect = isWatchedHere(silent) ? undefined : others.get(silent)
        if (suspect === undefined) continue
        suspect.isSuspected = true
        suspect.silentTicks = electionTicks - 1
      }
    },
    tick(ticksLost = 0) {
      ticks += 1 + ticksLost
      const hasPassed = (interval: number): boolean => ticks % interval <= ticksLost
      const isDue = hasPassed(watcherTicks)
      const watchers = isDue ? findWatchers() : []
      for (const [id, other] of [...others]) {
        other.silentTicks += 1
        const isWatched = isWatchedHere(id)
        // The report is sent one tick early, so that all nodes time out together.
        if (isWatched && other.silentTicks === electionTicks - 1) reportSilent(id)
        const isExpected = !isWatched && !other.isSuspected
        const silentMax = isExpected ? missedFramesMax * (nextTicksOf.get(id) ?? 0) : 0
        if (other.silentTicks >= Math.max(electionTicks, silentMax)) {
          handleSilent(id)
          continue
        }
        if (!isDue) continue
        const nextTicks = nextTicksOf.has(id) && !watchers.includes(id) ? otherTicks : watcherTicks
        if (other.announcedTicks === nextTicks && !hasPassed(nextTicks)) continue
        other.announcedTicks = nextTicks
        init.greet(id, { nextTicks, silent: [] })
      }
    },
  }
}
