// The driver of all Raft groups of one node. It carries out the effects of a turn in their order: persist, send,
// commit, reply — with one transaction for all groups that have work, and one frame per peer and turn.
import { InvariantError } from '../core/assert.ts'
import type { Clock, Random } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf, type ReplicaId, replicaId } from '../core/replica-id.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { bootstrapEntry } from '../raft/bootstrap-entry.ts'
import type { Configuration } from '../raft/configuration.ts'
import type { RaftMessage } from '../raft/message.ts'
import type { Raft, RaftOptions, RaftStatus, Ready } from '../raft/raft.ts'
import { caughtUpEntriesMaxDefault } from '../raft/replication.ts'
import { hashEntry } from '../store/hash-entry.ts'
import type { LocalStore, PartitionWrite, RecoveredPartition, Snapshot } from '../store/store.ts'
import { createBlockTransfer } from './block-transfer.ts'
import { createCommitNews } from './commit-news.ts'
import { createGivenUpLogs } from './given-up-logs.ts'
import { createNodeHeartbeats } from './node-heartbeats.ts'
import { createOlderCopyWatch } from './older-copy.ts'
import { createPacedCopies } from './paced-copies.ts'
import type { PartitionMessage } from './raft-frame.ts'
import { createRaftGroups, type GroupListener, type RaftGroup } from './raft-groups.ts'
import { createRaftTicker } from './raft-ticker.ts'
import { createRaftInbox, createRaftOutbox } from './raft-transport.ts'
import { createRaftWrites } from './raft-writes.ts'
import { createRoleHistory, type RoleRecord } from './role-history.ts'

export type { GroupListener } from './raft-groups.ts'

export interface RaftTiming {
  readonly tickMs: number
  readonly electionTicks: number
  readonly heartbeatTicks: number
}

/** Writes to the partitions of a leader that froze go on after 0.8–1.6 s of silence, a pre-vote and a vote. Of one that died much earlier: {@link Raft.leaderDisconnected}. */
export const defaultTiming: RaftTiming = { tickMs: 100, electionTicks: 8, heartbeatTicks: 1 }

/** A burst that is smaller is not worth two writes. */
const earlyTouchesMin = 8
/** With ticks of 100 ms, ten seconds after a write the others know of it. */
const tellTicks = 100
/** Per proposal: the peak is half forgotten after some seven hundred. */
const inFlightDecay = 0.999

export interface RaftEngineInit {
  readonly peerId: string
  readonly store: LocalStore
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly timing: RaftTiming
  /** As in {@link RaftOptions}. */
  readonly caughtUpEntriesMax?: number | undefined
  readonly clusterId: () => string
  /** Asked before a group is made for a partition that a leader writes to. */
  readonly isPartition: (partition: number) => boolean
  /** Frames of others (removed nodes, strangers) are dropped: they must not raise a term (rule R17). */
  readonly maySpeak?: (peerId: string) => boolean
  /** Peer ids of the others. */
  readonly members: () => readonly string[]
  /** The same. */
  readonly memberReplicas: () => readonly ReplicaId[]
  /** Whether every partition is led by somebody who can be reached, and not by this peer. */
  readonly isLedWithout: (peerId: string) => boolean
  /** A broken invariant: the node must stop and say so. */
  readonly onFatal: (error: Error) => void
  /**
   * The store failed for good, or is an older copy (STORE_OUTDATED). From now on nothing is written, and so nothing
   * acknowledged and nobody voted for; but the engine still speaks with the other replicas, so that leaderships can be
   * handed over before the node stops.
   */
  readonly onStoreFailed: (error: Error) => void
  /** How the log calls a node. */
  readonly nameOf?: (peerId: string) => string
  /** Called when a group is opened, before it takes its first step. */
  readonly listenerOf: (partition: number) => GroupListener
}

export interface RaftEngine {
  readonly id: ReplicaId
  start(): void
  /** Writes the first entry of new groups in one transaction and opens them. */
  bootstrap(
    groups: readonly { readonly partition: number; readonly configuration: Configuration }[],
    settings: Readonly<Record<string, string>>,
  ): Promise<void>
  partitions(): readonly number[]
  /** Undefined when this node has no replica of the partition. */
  group(partition: number): Raft | undefined
  status(partition: number): RaftStatus | undefined
  /** Cheap: what the last change of role said. Undefined when this node has no replica of the partition. */
  leaderOf(partition: number): { readonly leader: string | null; readonly term: number } | undefined
  /** Grows when who leads a partition, or who votes on it or learns it, has changed as far as the replicas here know. */
  revision(): number
  /** The last changes of role here, with their reasons, oldest first. */
  history(partition: number): readonly RoleRecord[]
  /** How often this node has begun to lead since it runs. */
  leaderships(): number
  /** Says that a group was given work from outside (a proposal, a read, a change), so that a turn takes it up. */
  touch(partition: number, options?: { readonly inFlight: number }): void
  /**
   * This node's replica moved away: from now on it does nothing and counts nowhere, until a leader writes to it again.
   * Silence is always safe; nothing of it is forgotten.
   */
  rest(partition: number): void
  /**
   * Deletes the log of a replica that rests, some of it at a time: for one whose partition has all of its replicas elsewhere. False
   * for one that does not rest any more.
   */
  giveUp(partition: number): boolean
  writeSnapshot(snapshot: Snapshot): void
  stop(): Promise<void>
}

/** A group with something in a batch, and what it says once that is durable. */
interface Writer {
  readonly group: RaftGroup
  readonly messages: readonly RaftMessage[]
}

const raftOptionsOf = ({
  timing,
  caughtUpEntriesMax,
}: Pick<RaftEngineInit, 'timing' | 'caughtUpEntriesMax'>): RaftOptions => ({
  electionTicks: timing.electionTicks,
  heartbeatTicks: timing.heartbeatTicks,
  quiesces: true,
  appendBytesMax: 128 * 1024,
  inflightAppendsMax: 64,
  inflightBytesMax: 2 * 1024 * 1024,
  uncommittedBytesMax: 4 * 1024 * 1024,
  pacesCopies: true,
  ...(caughtUpEntriesMax === undefined ? {} : { caughtUpEntriesMax }),
})

export function createRaftEngine(init: RaftEngineInit): RaftEngine {
  const { peerId, store, mesh, clock, log, timing, clusterId, maySpeak = () => true } = init
  const { storageId } = store
  const id = replicaId({ peerId, storageId })
  const givenUp = createGivenUpLogs({ store, clock })
  const groups = createRaftGroups({
    id,
    store,
    givenUp,
    random: init.random,
    log,
    options: raftOptionsOf(init),
    isPartition: init.isPartition,
    listenerOf: init.listenerOf,
  })
  const { awake } = groups
  /** Groups that may have something for the next turn. */
  const dirty = new Set<RaftGroup>()
  let snapshots: Snapshot[] = []
  /** What the next turn has to tell. */
  let notices: { readonly group: RaftGroup; readonly ready: Ready }[] = []
  /** Proposals in this turn, and the most that were under way lately. */
  let touches = 0
  let inFlightPeak = 0
  let isTurnScheduled = false
  let isStopped = false
  let isStoreFailed = false
  let stopping: Promise<void> | undefined
  let revision = 0
  const history = createRoleHistory({ clock, log, nameOf: init.nameOf ?? (one => one) })
  const inbox = createRaftInbox({
    mesh,
    clock,
    log,
    peerId,
    storageId,
    clusterId,
    maySpeak: from => maySpeak(from) && olderCopy.hasAgreed(from),
    take({ messages, greeting }, from) {
      guard(() => {
        heartbeats.heard(from, greeting)
        step(messages)
      })
    },
  })
  const olderCopy = createOlderCopyWatch({
    ...init,
    maySpeak,
    tellMs: tellTicks * timing.tickMs,
    onFailed: failStore,
  })
  const outbox = createRaftOutbox({ mesh, clock, clusterId, storageId })
  const heartbeats = createNodeHeartbeats({
    self: id,
    mesh,
    electionTicks: timing.electionTicks,
    members: init.memberReplicas,
    greet(to, greeting) {
      outbox.greet(to, greeting)
      scheduleTurn()
    },
    schedule,
  })
  const disk = createRaftWrites<Writer>({
    store,
    clock,
    log,
    onDurable: writers => guard(() => written(writers)),
    onFailed: failStore,
  })
  const news = createCommitNews({ clock, outbox, guard, schedule })
  const blocks = createBlockTransfer({
    ...{ peerId, rpc: init.rpc, store, clock, log, maySpeak, guard, schedule },
    nearMax: init.caughtUpEntriesMax ?? caughtUpEntriesMaxDefault,
    isConnected: peer => mesh.isConnected(peer),
    isAwake: group => awake.get(group.partition) === group,
  })
  const copies = createPacedCopies({ clock, guard, schedule })
  const ticker = createRaftTicker({
    clock,
    log,
    timing,
    peerId,
    groups: awake,
    writeMsAt: disk.waitedMs,
    heartbeats,
    guard,
    schedule,
  })

  function fail(error: unknown): void {
    if (isStopped) return
    isStopped = true
    ticker.stop()
    init.onFatal(error instanceof Error ? error : new Error(String(error)))
  }

  /** What waits for the disk waits for ever now, which is as if the disk were very slow: consensus is made for that. */
  function failStore(error: unknown): void {
    if (error instanceof InvariantError || !(error instanceof Error)) {
      fail(error)
      return
    }
    if (isStopped || isStoreFailed) return
    isStoreFailed = true
    init.onStoreFailed(error)
  }

  /** Runs consensus code: a broken invariant there ends the node, it is never carried on from. */
  function guard(action: () => void): void {
    if (isStopped) return
    try {
      action()
    } catch (error) {
      if (hasCode(error, 'STORE_OUTDATED')) olderCopy.refuse(error.message)
      else fail(error)
    }
  }

  function schedule(group: RaftGroup): void {
    dirty.add(group)
    scheduleTurn()
  }

  function scheduleTurn(): void {
    if (isTurnScheduled || isStopped) return
    isTurnScheduled = true
    clock.soon(() => guard(turn))
  }

  function turn(): void {
    isTurnScheduled = false
    touches = 0
    gather()
    const told = notices
    notices = []
    for (const { group, ready } of told) notify(group, ready)
  }

  /**
   * Takes what the groups have ready, sends it, and hands the writes over: followers begin to write as early as this node. Tells no
   * listener yet: it may run inside a caller's call.
   */
  function gather(): void {
    const writes: PartitionWrite[] = []
    const writers: Writer[] = []
    const working = [...dirty]
    dirty.clear()
    for (const group of working) {
      heartbeats.follow(group)
      watchConfiguration(group)
      if (!group.raft.hasReady()) continue
      const ready = group.raft.ready()
      outbox.post(group.partition, ready.messages)
      if (ready.hasNewCommitIndex) news.tellSoon(group)
      copies.follow(group)
      if (ready.persist !== null) {
        const { hardState, truncateFrom, entries, messages } = ready.persist
        writes.push({ partition: group.partition, hardState, truncateFrom, entries })
        writers.push({ group, messages })
      }
      if (ready.committed !== null || ready.role !== null || ready.reads.length > 0)
        notices.push({ group, ready })
    }
    news.tellAlong()
    outbox.flush()
    if ((writes.length > 0 || snapshots.length > 0) && !isStoreFailed) persist(writes, writers)
  }

  function watchConfiguration(group: RaftGroup): void {
    const { configuration } = group.raft
    if (group.configuration === configuration) return
    group.configuration = configuration
    revision += 1
  }

  function persist(writes: readonly PartitionWrite[], writers: readonly Writer[]): void {
    const batch = { partitions: writes, snapshots, settings: {} }
    snapshots = []
    disk.write(batch, writers)
    olderCopy.wrote()
  }

  /** What speaks of the write may leave now. */
  function written(writers: readonly Writer[]): void {
    for (const { group, messages } of writers) {
      group.raft.persisted()
      outbox.post(group.partition, messages)
      dirty.add(group)
    }
    // A turn that is due takes it along: to a busy node a frame and a write cost more than what is in them (measured: 5 % more commands).
    if (!isTurnScheduled) turn()
  }

  /**
   * While the disk is idle, the first half of a burst of proposals is written without waiting for the rest: from then on
   * deciding and writing overlap, where callers that wait for each other's batch would take turns. A node with peers
   * has other work meanwhile, and fewer, fuller frames and writes serve it better (measured: 15 % more commands).
   */
  function maybeGatherEarly(inFlight: number): void {
    touches += 1
    inFlightPeak = Math.max(inFlight, inFlightPeak * inFlightDecay)
    const early = Math.max(earlyTouchesMin, Math.ceil(inFlightPeak / 2))
    if (disk.count() === 0 && touches >= early && mesh.connectedPeers().length === 0) guard(gather)
  }

  function notify(group: RaftGroup, ready: Ready): void {
    if (ready.role !== null) {
      const { role, term, leader, canServe, reason } = ready.role
      history.changed(group.partition, ready.role)
      log.debug({ partition: group.partition, role, term, leader, canServe }, `raft: ${reason}`)
      group.known = { leader: leader === null ? null : peerIdOf(leader), term }
      revision += 1
      group.listener.roleChanged(ready.role)
    }
    if (ready.committed !== null) group.listener.committed(ready.committed)
    for (const read of ready.reads) group.listener.read(read)
  }

  function step(messages: readonly PartitionMessage[]): void {
    for (const { partition, message } of messages) {
      const group = groups.receiverOf(partition, message)
      if (group === undefined || blocks.replaces(group, message)) continue
      group.raft.step(message)
      schedule(group)
    }
  }

  function disconnected(peer: string): void {
    for (const group of awake.values()) if (group.known.leader === peer) group.raft.leaderDisconnected()
  }

  function deleteLog(recovered: RecoveredPartition): void {
    givenUp.giveUp(recovered).catch(failStore)
  }

  function stop(): Promise<void> {
    isStopped = true
    givenUp.stop()
    blocks.stop()
    copies.stop()
    olderCopy.stop()
    ticker.stop()
    history.stop()
    return disk.ended()
  }

  return {
    id,
    start() {
      for (const recovered of store.recover()) {
        if (givenUp.isUnusable(recovered)) deleteLog(recovered)
        else schedule(groups.open(recovered))
      }
      olderCopy.start()
      heartbeats.start()
      inbox.start()
      mesh.onPeerChange((peer, isConnected) => {
        if (!isConnected) guard(() => disconnected(peer))
      })
      ticker.start()
    },
    async bootstrap(fresh, settings) {
      const hardState = { term: 1, vote: null, commit: 1 }
      const entries = fresh.map(({ partition, configuration }) => ({
        partition,
        configuration,
        entry: bootstrapEntry({ configuration, hashEntry }),
      }))
      await store.write({
        partitions: entries.map(({ partition, entry }) => ({
          partition,
          hardState,
          truncateFrom: null,
          entries: [entry],
        })),
        snapshots: [],
        settings,
      })
      guard(() => {
        for (const { partition, configuration } of entries) {
          const configurations = [{ index: 1, configuration }]
          const group = groups.open({ partition, hardState, lastIndex: 1, configurations })
          group.raft.campaign()
          schedule(group)
        }
      })
    },
    partitions: () => [...awake.keys()].sort((a, b) => a - b),
    group: partition => awake.get(partition)?.raft,
    status: partition => awake.get(partition)?.raft.status(),
    leaderOf: partition => awake.get(partition)?.known,
    revision: () => revision,
    history: partition => history.of(partition),
    leaderships: history.leaderships,
    touch(partition, { inFlight } = { inFlight: 0 }) {
      const group = awake.get(partition)
      if (group === undefined) return
      schedule(group)
      if (inFlight > 0) maybeGatherEarly(inFlight)
    },
    rest(partition) {
      const group = groups.rest(partition)
      if (group === undefined) return
      revision += 1
      group.configuration = undefined
      dirty.delete(group)
      heartbeats.forget(group)
    },
    giveUp(partition) {
      if (blocks.isUnderWay(partition)) return false
      if (!groups.giveUp(partition)) return false
      const recovered = store.recover().find(one => one.partition === partition)
      if (recovered !== undefined) deleteLog(recovered)
      return true
    },
    writeSnapshot(snapshot) {
      snapshots.push(snapshot)
      const group = awake.get(snapshot.partition)
      if (group !== undefined) schedule(group)
    },
    stop() {
      stopping ??= stop()
      return stopping
    },
  }
}
