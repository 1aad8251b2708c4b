// Wires up aggregate inspection: the parts that run on the leader, and the API that calls them.

import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import type { InspectionApi } from '../../api/inspection.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { LocalStore } from '../../store/store.ts'
import { createAggregateInspector } from './aggregate-inspector.ts'
import { createInspectionApi } from './inspection-api.ts'
import { createSnapshotRebuilder } from './snapshot-rebuilder.ts'

export function createNodeInspection(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly store: LocalStore
  readonly parts: NodeParts
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly name: string
}): InspectionApi {
  const { mesh, rpc, clock, log, store, parts, aggregates, name } = init
  const { host, engine, quarantine, router, leaderWait } = parts
  return createInspectionApi({
    self: mesh.peerId,
    rpc,
    clock,
    router,
    leaderWait,
    inspector: createAggregateInspector({
      host,
      engine,
      store,
      clock,
      quarantine,
      aggregates,
      cipher: parts.erasure.cipher,
      partitionOf: parts.partitionOf,
      self: mesh.peerId,
      name,
    }),
    rebuilder: createSnapshotRebuilder({
      host,
      engine,
      store,
      clock,
      log,
      aggregates,
      cipher: parts.erasure.cipher,
    }),
    state: parts.state,
    isConnected: parts.memberContacts.isThere,
    partitionOf: parts.partitionOf,
  })
}
