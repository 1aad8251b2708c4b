// Drives all Raft groups of one node. It carries out each turn's effects in order: persist, send, commit, reply. A turn
// uses one transaction for all groups and one frame per peer.

import { InvariantError } from '../core/assert.ts'
import type { Clock, Random } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { controllerPartition } from '../core/partitions/partition-of.ts'
import { peerIdOf, type ReplicaId, replicaId } from '../core/partitions/replica-id.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { bootstrapEntry } from '../raft/bootstrap-entry.ts'
import type { Configuration } from '../raft/configuration.ts'
import type { RaftMessage } from '../raft/message.ts'
import { majorityOf } from '../raft/quorum.ts'
import type { Raft, RaftOptions, RaftStatus, Ready } from '../raft/raft.ts'
import { caughtUpEntriesMaxDefault } from '../raft/replication.ts'
import { hashEntry } from '../store/hash-entry.ts'
import type { LocalStore, PartitionWrite, RecoveredPartition, Snapshot } from '../store/store.ts'
import type { StampClock } from '../time/stamp-clock.ts'
import { createBulkCopies } from './bulk-copies.ts'
import { createCommitIndexNotifier } from './commit-notifier.ts'
import type { CopyPace } from './copy-pace.ts'
import { createDroppedLogs } from './dropped-logs.ts'
import { createLateHeartbeats } from './late-heartbeats.ts'
import { createNodeHeartbeats } from './node-heartbeats.ts'
import { createPacedCopies } from './paced-copies.ts'
import type { PartitionEngine } from './partition-engine.ts'
import { raftAdvice } from './raft-advice.ts'
import type { PartitionMessage } from './raft-frame.ts'
import { createRaftGroups, type GroupListener, type RaftGroup } from './raft-groups.ts'
import { createRaftTicker } from './raft-ticker.ts'
import { createRaftInbox, createRaftOutbox } from './raft-transport.ts'
import { createRaftWrites, type RaftWrites } from './raft-writes.ts'
import { createRoleHistory } from './role-history.ts'
import { createStaleDirectoryWatch } from './stale-directory.ts'
import { createStoredStampBound } from './stored-stamp-bound.ts'
import { createTurnPace } from './turn-pace.ts'

export type { GroupListener } from './raft-groups.ts'

export interface RaftTiming {
  readonly tickMs: number
  readonly electionTicks: number
  readonly heartbeatTicks: number
}

/**
 * If a leader freezes, writes resume after 0.8–1.6 s of silence, a pre-vote and a vote. If it dies, they resume much
 * sooner; see `Raft.leaderDisconnected`.
 */
export const defaultTiming: RaftTiming = { tickMs: 100, electionTicks: 8, heartbeatTicks: 1 }

/** A smaller burst is not worth two writes. */
const earlyTouchesMin = 8
/** With 100 ms ticks, other members learn of a write within ten seconds. */
const witnessTicks = 100
/** The decay per proposal. The peak halves after about 700 proposals. */
const inFlightDecay = 0.999

export interface RaftEngineInit {
  readonly peerId: string
  readonly store: LocalStore
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly stamps: StampClock
  readonly random: Random
  readonly log: Log
  readonly timing: RaftTiming
  /** As in {@link RaftOptions}. */
  readonly caughtUpEntriesMax?: number | undefined
  readonly copyPace: CopyPace
  readonly clusterId: () => string
  /** Checked before a group is created for a partition that a leader writes to. */
  readonly isPartition: (partition: number) => boolean
  /** Frames from removed or unknown nodes are dropped, because they must not raise a term (rule R17). */
  readonly maySpeak?: (peerId: string) => boolean
  /** Returns the peer ids of the other members. */
  readonly members: () => readonly string[]
  /** Returns the replica ids of the other members. */
  readonly memberReplicas: () => readonly ReplicaId[]
  /** Whether every partition has a reachable leader other than this peer. */
  readonly isLedWithout: (peerId: string) => boolean
  /** Called when an invariant is violated. The node must stop and report it. */
  readonly onFatal: (error: Error) => void
  /**
   * Called when the store fails permanently or is stale (STORE_OUTDATED). The engine then writes, acknowledges and
   * votes no more. It still talks to other replicas, so that leaderships can be transferred before the node stops.
   */
  readonly onStoreFailed: (error: Error) => void
  /** Called when entries of a data partition arrive from its leader, before they are committed. */
  readonly onAppended: (partition: number, index: number) => void
  /** Returns a node's name for log messages. */
  readonly nameOf?: (peerId: string) => string
  /** Called when a group is opened, before it takes its first step. */
  readonly listenerOf: (partition: number) => GroupListener
}

/** A group with a write in a batch, and the messages to send once the write is durable. */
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

export interface RaftEngine extends PartitionEngine {
  group(partition: number): Raft | undefined
  status(partition: number): RaftStatus | undefined
  /** Forms a cluster: writes the first entry of new groups in one transaction and opens them. */
  bootstrap(
    groups: readonly { readonly partition: number; readonly configuration: Configuration }[],
    settings: Readonly<Record<string, string>>,
  ): Promise<void>
  /**
   * Deactivates a replica that has moved away, until a leader writes to it again. A silent replica is always safe, and
   * it keeps all its state.
   */
  deactivate(partition: number): void
  /**
   * Gradually deletes an inactive replica's log, once all replicas of its partition are elsewhere. Returns false if the
   * replica is no longer inactive.
   */
  dropLog(partition: number): boolean
}

export function createRaftEngine(init: RaftEngineInit): RaftEngine {
  const { peerId, store, mesh, clock, stamps, log, timing, clusterId, maySpeak = () => true } = init
  const { storageId } = store
  const id = replicaId({ peerId, storageId })
  const droppedLogs = createDroppedLogs({ store, clock })
  const groups = createRaftGroups({
    id,
    store,
    droppedLogs,
    random: init.random,
    log,
    options: raftOptionsOf(init),
    isPartition: init.isPartition,
    listenerOf: init.listenerOf,
  })
  const { awake } = groups
  /** The groups that may have work for the next turn. */
  const dirty = new Set<RaftGroup>()
  let snapshots: Snapshot[] = []
  /** The notifications that the next turn delivers to listeners. */
  let notices: { readonly group: RaftGroup; readonly ready: Ready }[] = []
  /** The number of proposals in this turn, and the recent peak of proposals in flight. */
  let touches = 0
  let inFlightPeak = 0
  let isStopped = false
  let isStoreFailed = false
  let stopping: Promise<void> | undefined
  let revision = 0
  const hasPeers = (): boolean => mesh.connectedPeers().length > 0
  const turns = createTurnPace({ clock, hasPeers, turn: () => guard(turn) })
  const history = createRoleHistory({ clock, log, nameOf: init.nameOf ?? (one => one) })
  const inbox = createRaftInbox({
    mesh,
    clock,
    log,
    peerId,
    storageId,
    clusterId,
    maySpeak: from => maySpeak(from) && staleDirectory.hasAgreed(from),
    take({ messages, greeting, stamp, awaited }, from, channel) {
      stamps.observe(stamp)
      guard(() => {
        if (channel === 'raft') lateHeartbeats.received(from, messages)
        for (const message of messages) outbox.received(message)
        heartbeats.received(from, greeting)
        step(messages)
        const group = awaited && awake.get(awaited.partition)
        if (awaited === undefined || group === undefined) return
        commitNotifier.expedite(group, from, awaited.index)
        schedule(group)
      })
    },
  })
  const staleDirectory = createStaleDirectoryWatch({
    ...init,
    maySpeak,
    notifyMs: witnessTicks * timing.tickMs,
    onFailed: failStore,
  })
  const outbox = createRaftOutbox({ mesh, clock, clusterId, storageId, stamps, timing })
  const heartbeats = createNodeHeartbeats({
    self: id,
    mesh,
    electionTicks: timing.electionTicks,
    members: init.memberReplicas,
    greet(to, greeting) {
      outbox.greet(to, greeting)
      turns.schedule()
    },
    schedule,
  })
  const lateHeartbeats = createLateHeartbeats({
    mesh,
    groupOf: partition => awake.get(partition),
    heartbeats,
    repeat(peer, messages) {
      init.rpc.slowLinks.measure(peer)
      if (maySpeak(peer)) step(messages)
    },
  })
  const stampBound = createStoredStampBound({
    store,
    stamps,
    isAlone: () => init.members().length === 0,
    writeSettings(settings) {
      if (!isStopped && !isStoreFailed) disk.write({ partitions: [], snapshots: [], settings }, [])
    },
  })
  const disk: RaftWrites<Writer> = createRaftWrites({
    store: stampBound,
    clock,
    log,
    onDurable: writers => guard(() => written(writers)),
    onFailed: failStore,
  })
  const commitNotifier = createCommitIndexNotifier({ clock, outbox, guard, schedule })
  const bulkCopies = createBulkCopies({
    peerId,
    rpc: init.rpc,
    store,
    clock,
    log,
    maySpeak,
    guard,
    schedule,
    nearMax: init.caughtUpEntriesMax ?? caughtUpEntriesMaxDefault,
    isConnected: peer => mesh.isConnected(peer),
    groupOf: partition => awake.get(partition),
    pace: init.copyPace,
  })
  const copies = createPacedCopies({ clock, pace: init.copyPace, guard, schedule })
  const ticker = createRaftTicker({
    clock,
    log,
    timing,
    peerId,
    groups: awake,
    writeMsAt: disk.waitedMs,
    heartbeats: {
      tick(ticksLost) {
        if (outbox.tick(ticksLost)) turns.schedule()
        lateHeartbeats.tick()
        heartbeats.tick(ticksLost)
      },
    },
    guard,
    schedule,
    sendNow: gather,
  })
  // An idle node would otherwise look healthy until its next write.
  void store.whenFailed?.().then(failStore)

  function fail(error: unknown): void {
    if (isStopped) return
    isStopped = true
    ticker.stop()
    turns.stop()
    init.onFatal(error instanceof Error ? error : new Error(String(error)))
  }

  /** Pending writes never finish now. Consensus tolerates that as it would a very slow disk. */
  function failStore(error: unknown): void {
    if (error instanceof InvariantError || !(error instanceof Error)) {
      fail(error)
      return
    }
    if (isStopped || isStoreFailed) return
    isStoreFailed = true
    init.onStoreFailed(error)
  }

  /** Runs consensus code. A violated invariant there is fatal to the node. */
  function guard(action: () => void): void {
    if (isStopped) return
    try {
      action()
    } catch (error) {
      if (hasCode(error, 'STORE_OUTDATED')) staleDirectory.refuse(error.message)
      else fail(error)
    }
  }

  function schedule(group: RaftGroup): void {
    dirty.add(group)
    turns.schedule()
  }

  function turn(): void {
    touches = 0
    gather()
    const due = notices
    notices = []
    for (const { group, ready } of due) notify(group, ready)
  }

  /**
   * Collects the groups' ready work, sends messages and starts the writes, so followers write in parallel with this
   * node. It notifies no listeners, because it may run inside a caller's call.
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
      // Whoever caches terms must see a new one before its vote leaves.
      if (ready.role !== null) revision += 1
      outbox.post(group.partition, ready.messages)
      if (ready.hasNewCommitIndex) commitNotifier.notifySoon(group)
      copies.follow(group)
      if (ready.persist !== null) {
        const { hardState, truncateFrom, entries, messages } = ready.persist
        writes.push({ partition: group.partition, hardState, truncateFrom, entries })
        writers.push({ group, messages })
      }
      if (ready.committed !== null || ready.role !== null || ready.reads.length > 0)
        notices.push({ group, ready })
    }
    commitNotifier.piggyback()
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
    staleDirectory.wrote()
  }

  /** Sends the messages that had to wait for the write to be durable. */
  function written(writers: readonly Writer[]): void {
    for (const { group, messages } of writers) {
      group.raft.persisted()
      outbox.post(group.partition, messages)
      dirty.add(group)
    }
    // An already scheduled turn takes this work along, because fewer frames and writes help a busy node (measured: 5 %
    // more commands).
    turns.runEarly()
  }

  /**
   * While the disk is idle, writes the first half of a burst without waiting for the rest, so that deciding and writing
   * overlap instead of alternating. A node with peers has other work meanwhile and does better with fewer, fuller
   * frames and writes (measured: 15 % more commands).
   */
  function maybeGatherEarly(inFlight: number): void {
    touches += 1
    inFlightPeak = Math.max(inFlight, inFlightPeak * inFlightDecay)
    const early = Math.max(earlyTouchesMin, Math.ceil(inFlightPeak / 2))
    if (disk.count() === 0 && touches >= early && !hasPeers()) guard(gather)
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
      if (group === undefined || bulkCopies.replaces(group, message)) continue
      group.raft.step(message)
      schedule(group)
      if (message.type === 'append' && message.entries.length > 0 && partition !== controllerPartition)
        init.onAppended(partition, message.previousIndex + message.entries.length)
    }
  }

  function disconnected(peer: string): void {
    lateHeartbeats.forget(peer)
    for (const group of awake.values()) if (group.known.leader === peer) group.raft.leaderDisconnected()
  }

  function deleteLog(recovered: RecoveredPartition): void {
    droppedLogs.drop(recovered).catch(failStore)
  }

  function stop(): Promise<void> {
    stampBound.release()
    isStopped = true
    droppedLogs.stop()
    bulkCopies.stop()
    copies.stop()
    staleDirectory.stop()
    ticker.stop()
    turns.stop()
    history.stop()
    return disk.ended()
  }

  return {
    id,
    start() {
      for (const recovered of store.recover()) {
        if (droppedLogs.isUnusable(recovered)) deleteLog(recovered)
        else schedule(groups.open(recovered))
      }
      staleDirectory.start()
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
    quorumOf: majorityOf,
    advice: raftAdvice,
    stampBound,
    touch(partition, { inFlight } = { inFlight: 0 }) {
      const group = awake.get(partition)
      if (group === undefined) return
      turns.proposed(inFlight)
      schedule(group)
      if (inFlight > 0) maybeGatherEarly(inFlight)
    },
    learnCommit(partition, commit) {
      const group = awake.get(partition)
      guard(() => {
        if (group?.raft.learnCommit(commit) === true) schedule(group)
      })
    },
    awaitCommit(commit, options) {
      const leader = awake.get(commit.partition)?.raft.status().leader ?? id
      if (leader === id) return
      outbox.awaitCommit(leader, commit, options)
      if (options.needsFrame) turns.schedule()
    },
    deactivate(partition) {
      const group = groups.deactivate(partition)
      if (group === undefined) return
      revision += 1
      group.configuration = undefined
      dirty.delete(group)
      heartbeats.forget(group)
    },
    dropLog(partition) {
      if (bulkCopies.isInProgress(partition)) return false
      if (!groups.drop(partition)) return false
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
