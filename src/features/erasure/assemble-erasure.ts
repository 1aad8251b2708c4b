// Derives what erasure needs, such as members, voters and leadership, from the parts of a node.

import type { AggregateBinding, AggregateHost } from '../../aggregates/aggregate-host.ts'
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { LogCopy } from '../../readers/log-copy.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { WhyKept } from '../../store/derived-subjects.ts'
import type { CreateSubjectKey } from '../../store/event-cipher.ts'
import type { KeyStore } from '../../store/key-store.ts'
import type { ExternalKeys } from './database/database-exchange.ts'
import { createErasure, type Erasure } from './erasure.ts'

export interface ErasureNeeds {
  readonly mesh: Pick<Mesh, 'peerId' | 'isConnected'>
  readonly members: Pick<MemberCalls, 'method'>
  readonly keys: KeyStore
  /** Undefined if the members' disks make the keys durable. */
  readonly externalKeys?: ExternalKeys | undefined
  /** Generates encryption keys. The default uses `node:crypto`. */
  readonly createSubjectKey?: CreateSubjectKey | undefined
  readonly writesEarlyEvents?: boolean | undefined
  readonly clock: Clock
  readonly log: Log
  readonly scope: string
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly codeMayChange?: boolean
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly state: () => ClusterState
  readonly dataPartitions: () => readonly number[]
  readonly partitionOf: (aggregate: AggregateKey) => number
  /** Resolves once `partitionOf` is right for this type, or returns undefined if it is already. */
  readonly whenLocated: (type: string) => Promise<void> | undefined
  readonly host: () => Pick<AggregateHost, 'execute' | 'forgetKeysOf'>
  readonly logCopy: () => Pick<LogCopy, 'head' | 'entries'>
  readonly whyKept: WhyKept
}

export function assembleErasure(init: ErasureNeeds): Erasure {
  const { mesh, clock, log, scope, engine, state } = init
  return createErasure({
    self: mesh.peerId,
    scope,
    store: init.keys,
    externalKeys: init.externalKeys,
    createSubjectKey: init.createSubjectKey,
    members: init.members,
    clock,
    log,
    listMembers: () => members(state()).map(({ peerId, name }) => ({ peerId, name })),
    isConnected: peerId => mesh.isConnected(peerId),
    votersOf: partition => engine.status(partition)?.configuration.voters.map(peerIdOf) ?? [],
    voterSets: () =>
      init.dataPartitions().map(partition => {
        const here = engine.status(partition)
        const isReplica =
          here !== undefined &&
          [...here.configuration.voters, ...here.configuration.learners].includes(here.id)
        return (isReplica ? here.configuration : state().wanted.get(partition))?.voters.map(peerIdOf) ?? []
      }),
    partitionOf: init.partitionOf,
    whenLocated: init.whenLocated,
    partitions: init.dataPartitions,
    history: init.logCopy,
    level: () => state().level,
    whyKept: init.whyKept,
    pendingErasures: () => state().pendingErasures,
    writesEarlyEvents: init.writesEarlyEvents,
    leads(partition) {
      const status = engine.status(partition)
      return status?.role === 'leader' && status.canServe
    },
    execute: (partition, command) => init.host().execute(partition, command),
    onForgotten: aggregates => init.host().forgetKeysOf(aggregates),
    hasSubjects:
      init.codeMayChange === true ||
      [...init.aggregates.values()].some(({ definition }) => definition.subject !== undefined),
  })
}
