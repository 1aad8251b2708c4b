// A Store for nodes on virtual time: the store in memory, behind connections that take time.
import type { Clock } from '../../src/core/clock.ts'
import { createRowKeyDatabase } from '../../src/features/erasure/index.ts'
import { createRowLogAdmin } from '../../src/features/log-admin/index.ts'
import { createRowLogStore } from '../../src/log-engine/rows/row-log-store.ts'
import { rowsOf } from '../../src/log-engine/rows/rows.ts'
import { clusterKey } from '../../src/log-engine/rows/state-rows.ts'
import { sharedMemoryStore } from '../../src/store/memory/shared-memory-store.ts'
import type { Store } from '../../src/store/row-store.ts'
import { pause } from '../../src/time/waiting.ts'
import type { VirtualDatabase } from './virtual-database.ts'

export interface VirtualStore extends Pick<VirtualDatabase, 'storeFor' | 'portsFor' | 'forOperator'> {
  /** Undefined until a cluster has been formed. */
  clusterId(): string | undefined
}

const latencyMs = 0.25

/** The log and the keys share the store. `clock` belongs to no node. */
export function createVirtualStore(clock: Clock): VirtualStore {
  const memory = sharedMemoryStore()
  let clusterId: string | undefined

  const write: Store['write'] = async changes => {
    const isWritten = await memory.write(changes)
    const cluster = changes.find(({ key }) => key === clusterKey)?.value
    if (isWritten && cluster) clusterId = JSON.parse(cluster).settings?.clusterId
    return isWritten
  }

  /** The reply goes through the node's clock, so a killed node gets none. */
  function connect(own: Clock) {
    const remote = call => async argument => {
      await pause(clock, latencyMs)
      const result = await call(argument)
      await pause(own, latencyMs)
      return result
    }
    return rowsOf({ ...memory, read: remote(memory.read), write: remote(write) }, own)
  }

  return {
    clusterId: () => clusterId,
    storeFor: () => ({ kind: 'log', open: async ({ clock: own }) => createRowLogStore(connect(own)) }),
    portsFor: (_, replacePorts) => ports => ({
      openKeyDatabase: async () => createRowKeyDatabase(connect(ports.clock)),
      ...replacePorts?.(ports),
    }),
    forOperator: () => ({
      admin: createRowLogAdmin(connect(clock)),
      keys: createRowKeyDatabase(connect(clock)),
    }),
  }
}
