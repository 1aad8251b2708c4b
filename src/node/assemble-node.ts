// Introduces the parts of a node to each other. Nothing here decides; every line says who hears of what. What starts and
// stops when is in `parts-lifecycle.ts`.

import type { AggregateHost } from '../aggregates/aggregate-host.ts'
import { createGroupedTypes } from '../aggregates/grouped-types.ts'
import { createQuarantine } from '../aggregates/quarantine.ts'
import { checkPartition, createRemoteAggregates, serveAggregates } from '../aggregates/remote-aggregates.ts'
import { serveAppends } from '../aggregates/remote-appends.ts'
import { assembleCluster } from '../cluster/assemble-cluster.ts'
import { createChangeLog } from '../cluster/change-log.ts'
import { createClusterLookup } from '../cluster/cluster-lookup.ts'
import type { ClusterState } from '../cluster/cluster-state.ts'
import { createClusterView } from '../cluster/cluster-view.ts'
import { createContacts } from '../cluster/contacts.ts'
import { createIsolationWarning } from '../cluster/isolation-warning.ts'
import { createMemberCalls } from '../cluster/member-calls.ts'
import { createMemberContacts } from '../cluster/member-contacts.ts'
import { createPlacementRecords } from '../cluster/placement-records.ts'
import type { AggregateKey } from '../core/command.ts'
import { GlynError } from '../core/errors.ts'
import { createRestorePoints } from '../features/backup/restore-points.ts'
import { createClaimRegisters } from '../features/claims/claim-registers.ts'
import { createClaimReservations } from '../features/claims/claim-reservations.ts'
import { assembleErasure } from '../features/erasure/assemble-erasure.ts'
import { createEventOrder, type EventOrder } from '../features/ordering/event-order.ts'
import { createRemovalMarks } from '../features/retention/removal-marks.ts'
import { createDetours } from '../mesh/detours.ts'
import { assemblePubsub } from '../pubsub/assemble-pubsub.ts'
import { createLogCopy } from '../readers/log-copy.ts'
import { assembleReactions } from '../readers/reactions/assemble-reactions.ts'
import { createReactionLeadership } from '../readers/reactions/reaction-leadership.ts'
import { createEventUpcaster } from '../readers/upcast-events.ts'
import { createLeaderTable } from '../registry/leader-table.ts'
import { createLeaderWait } from '../registry/leader-wait.ts'
import { createRouter } from '../registry/router.ts'
import { createLocalPartitions } from '../replication/local-partitions.ts'
import { createRaftEngine, type RaftEngine } from '../replication/raft-engine.ts'
import { createMemoryKeyStore } from '../store/memory/memory-key-store.ts'
import { assembleHost, guardHost } from './assemble-host.ts'
import { createGroupListeners } from './group-listeners.ts'
import type { NodeParts, NodePartsInit } from './node-parts.ts'
import { lifecycleOf } from './parts-lifecycle.ts'

export function assembleNode(given: NodePartsInit): NodeParts {
  const { mesh, store, clock, random, log, settings } = given
  const clusterId = (): string => settings()?.clusterId ?? ''
  let partitions: readonly number[] = []
  // Each command asks for it.
  const dataPartitions = (): readonly number[] => {
    const count = settings()?.partitions ?? 0
    if (partitions.length !== count) partitions = Array.from({ length: count }, (_, place) => place + 1)
    return partitions
  }
  const state = (): ClusterState => cluster.controller.state()

  // Consensus, and what this node knows of the others.
  const rpc = createDetours({
    rpc: given.rpc,
    mesh,
    clock,
    isMember: peerId => lookup.isMember(peerId),
    ways: peerId => memberContacts.reachedBy(peerId),
    onChange: peerId => memberContacts.changed(peerId),
  })
  const init = { ...given, rpc }
  const memberContacts = createMemberContacts({
    mesh,
    rpc: given.rpc,
    clock,
    log,
    state,
    isHeard: rpc.isResponsive,
  })
  const contacts = createContacts({ mesh, clock })
  const engine: RaftEngine = createRaftEngine({
    peerId: mesh.peerId,
    store,
    mesh,
    // Disks bear witness to those that they meet themselves.
    rpc: given.rpc,
    clock,
    random,
    log,
    timing: init.timing,
    caughtUpEntriesMax: init.caughtUpEntriesMax,
    clusterId,
    maySpeak: peerId => cluster.membership.maySpeak(peerId),
    members: () => cluster.membership.others(),
    memberReplicas: () => lookup.otherReplicas(),
    isLedWithout: peerId => lookup.isLedWithout(peerId, dataPartitions()),
    isPartition: partition => partition >= 0 && partition <= (settings()?.partitions ?? -1),
    onFatal: init.onFatal,
    onStoreFailed: error => void cluster.storeFailed(error),
    nameOf: peerId => lookup.nameOf(peerId),
    listenerOf(partition) {
      const listener = listenerOf(partition)
      return init.watch?.(partition, listener) ?? listener
    },
  })
  const table = createLeaderTable({ fromConsensus: partition => engine.leaderOf(partition) })
  const lookup = createClusterLookup({ mesh, clock, engine, table, contacts, memberContacts, state })
  const { isMember, isReachable, replicasOf, missingOf } = lookup
  const locals = createLocalPartitions({ engine, wanted: partition => state().wanted.get(partition) })
  const isLocal = (partition: number): boolean => locals.has(partition)

  // The way to the leaders.
  const leaderWait = createLeaderWait({
    table,
    clock,
    isReplica: partition => engine.leaderOf(partition) !== undefined,
  })
  const router = createRouter({
    self: mesh.peerId,
    table,
    clock,
    random,
    candidates(partition) {
      const all = replicasOf(partition)
      return [...all.filter(isReachable), ...all.filter(peerId => !isReachable(peerId))]
    },
    missing(partition) {
      const found = missingOf(partition)
      if (found !== null) return { text: found.text, details: { missing: found.missing } }
      const obstacle = store.problems().find(({ stopsWrites }) => stopsWrites)
      const isReplica = replicasOf(partition).includes(mesh.peerId)
      return obstacle === undefined || !isReplica ? null : { text: obstacle.text, details: {} }
    },
  })
  const members = createMemberCalls({ self: mesh.peerId, rpc, router, leaderWait, state, log })
  const remote = createRemoteAggregates(rpc)
  const groupedTypes = createGroupedTypes({
    rpc,
    clock,
    router,
    leaderWait,
    store,
    state,
    dataPartitions,
    host: () => host,
    aggregates: init.aggregates,
    controller: () => cluster.controller,
    checkMember: lookup.checkMember,
  })
  const { partitionOf } = groupedTypes
  const known = { engine, lookup, clusterId, state, dataPartitions, partitionOf }
  const records = createPlacementRecords({ ...init, ...known })

  // Events: who reads them, keeps them secret, reacts to them and decides them.
  const pubsub = assemblePubsub({
    ...init,
    ...known,
    table,
    isLocal,
    onSharedHead: (partition, index) => reactions.committed(partition, index),
  })
  const { feed, sharedFeed, publisher, inbox } = pubsub
  const upcaster = createEventUpcaster({ aggregates: init.aggregates, log, mayChange: init.codeMayChange })
  const erasure = assembleErasure({
    ...init,
    ...known,
    keys: init.keys ?? createMemoryKeyStore(),
    host: () => host,
    logCopy: () => logCopy,
  })
  const { cipher } = erasure
  const isPersonal = (type: string): boolean => init.aggregates.get(type)?.definition.subject !== undefined
  const reactions = assembleReactions({
    ...init,
    ...known,
    isPersonal,
    level: () => state().level,
    cipher,
    onForgotten: erasure.onForgotten,
    upcaster,
    router,
    remote,
    feed,
    sharedFeed,
    self: mesh.peerId,
    checkMember: lookup.checkMember,
    isConnected: peerId => mesh.isConnected(peerId),
    host: () => host,
    order: () => order,
  })
  const reactionLeadership = createReactionLeadership({
    self: mesh.peerId,
    clock,
    log,
    engine,
    reactions,
    sharedFeed,
  })
  const quarantine = createQuarantine({ clock, log })
  const claims = createClaimRegisters({
    ...init,
    ...known,
    router,
    remote,
    host: () => host,
    controller: () => cluster.controller,
  })
  const claimReservations = createClaimReservations({
    ...init,
    ...known,
    ...claims,
    engine,
    feed,
    router,
    remote,
    host: () => host,
  })
  const hosting = {
    engine,
    cipher,
    quarantine,
    reactions,
    pubsub,
    claims: { ...claims, ready: claimReservations.ready },
    recordGrouped: groupedTypes.record,
    order: () => order,
    level: () => state().level,
  }
  const host: AggregateHost = guardHost(assembleHost({ ...init, ...hosting }), () =>
    cluster.membership.refusal(),
  )

  // The cluster.
  const cluster = assembleCluster({
    ...init,
    ...known,
    erasure,
    memberContacts,
    onReplicaRetired(partition) {
      locals.invalidate()
      table.changed(partition)
    },
    onLogDropped(partition) {
      if (sharedFeed === undefined) feed.committed(partition, 0)
    },
  })
  const {
    controller,
    membership,
    reconciler,
    leaving,
    catchUp,
    departures,
    leftReplicas,
    levelRaiser,
    memberReplacing,
    slowDisks,
    failure,
  } = cluster
  controller.onChange(() => locals.invalidate())
  const order: EventOrder | undefined =
    sharedFeed === undefined
      ? createEventOrder({
          self: mesh.peerId,
          rpc,
          clock,
          log,
          store,
          feed,
          engine,
          table,
          router,
          controller,
          host: () => host,
          headOf: (partition, signal) => logCopy.head(partition, signal),
          checkMember: lookup.checkMember,
        })
      : undefined
  const { announcer } = records
  controller.onChange(announcer.holdersChanged)
  const listenerOf = createGroupListeners({
    controller,
    table,
    locals,
    host,
    erasure,
    reactions,
    reactionLeadership,
    pubsub,
    announcer,
  })

  // What others ask of this node.
  const served = {
    host,
    leaderWait,
    isMember,
    checkPartition(partition: number, aggregate: AggregateKey) {
      // The others may know of a node that joins before it has heard their answer.
      if (settings() === undefined)
        throw new GlynError('UNAVAILABLE', 'this node is joining a cluster itself')
      checkPartition(partition, aggregate, partitionOf(aggregate))
    },
  }
  serveAggregates(rpc, served)
  serveAppends(rpc, served)
  const logCopy = createLogCopy({
    ...served,
    store,
    self: mesh.peerId,
    rpc,
    clock,
    log,
    engine,
    router,
    checkMember: lookup.checkMember,
    isConnected: peerId => mesh.isConnected(peerId),
    isLocal,
    replicasOf,
  })
  const removalMarks = createRemovalMarks({
    self: mesh.peerId,
    rpc,
    clock,
    log,
    store,
    engine,
    dataPartitions,
    replicasOf,
    checkMember: lookup.checkMember,
  })
  const restorePoints = createRestorePoints({
    self: mesh.peerId,
    rpc,
    clock,
    log,
    host,
    reactions,
    engine,
    table,
    router,
    leaderWait,
    checkMember: lookup.checkMember,
  })

  // What people are told.
  const shutdownReasonOf = (peerId: string): string | null => membership.shutdownReasonOf(peerId)
  const changeLog = createChangeLog({
    clock,
    log,
    view: createClusterView({ ...known, mesh, table, shutdownReasonOf }),
  })
  const isolationWarning = createIsolationWarning({
    clock,
    others: () => membership.others(),
    isConnected: peerId => mesh.isConnected(peerId),
    warn: text => log.warn({}, `cluster: ${text}`),
    ...init.isolationWarning,
  })

  const parts = {
    rpc,
    members,
    memberContacts,
    engine,
    host,
    quarantine,
    upcaster,
    controller,
    membership,
    reconciler,
    leaving,
    catchUp,
    table,
    router,
    leaderWait,
    remote,
    announcer,
    publisher,
    feed,
    sharedFeed,
    order,
    erasure,
    inbox,
    reactions,
    contacts,
    logCopy,
    removalMarks,
    restorePoints,
    state,
    dataPartitions,
    revision: lookup.revision,
    partitionOf,
    isLocal,
    missingOf,
    slowDisks,
    failure,
  }
  return {
    ...parts,
    isolationWarning: () => isolationWarning.text(),
    duplicateClaims: claimReservations.duplicateClaims,
    ...lifecycleOf({
      ...parts,
      mesh,
      claimReservations,
      reactionLeadership,
      departures,
      leftReplicas,
      levelRaiser,
      memberReplacing,
      changeLog,
      isolationWarning,
      topic: init.topic,
      topicGate: pubsub.topicGate,
      recordRules: records.rules,
    }),
  }
}
