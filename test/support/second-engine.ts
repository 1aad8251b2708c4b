// Runs tests that were written for Raft on the log engine, with a Store. `ENGINE=database node FILE` does that for one file.
import { readClusterSettings } from '../../src/cluster/node-settings.ts'
import type { VirtualWorld } from '../../src/testing/cluster/virtual-world.ts'
import { keysStore } from './virtual-database.ts'
import { createVirtualStore, type VirtualStore } from './virtual-store.ts'

export const isSecondEngineRun = (): boolean => process.env['ENGINE'] === 'database'

/** These tests expect a member to stay one until `replaceAfterMs`, if they set it. The tests in `test/log-engine` cover its removal. */
const neverRemoved = { removedBeats: Number.POSITIVE_INFINITY, stoppedBeats: Number.POSITIVE_INFINITY }

/**
 * Returns a `start` that gives each cluster a database of its own. A node with a `store` option
 * keeps it, and a restored directory forms a Raft cluster, as it does in production.
 */
export function startInsteadOfRaft(world: VirtualWorld): VirtualWorld['start'] {
  const databases: VirtualStore[] = []
  const databaseOfNode = new Map<string, VirtualStore | undefined>()

  function databaseFor(name: string, bootstrap: readonly string[] | undefined): VirtualStore | undefined {
    const disk = world.findDisk(name)
    const nodes = world.nodes()
    const contact = nodes.find(
      node => bootstrap === undefined || node.addresses().some(one => bootstrap.includes(one)),
    )
    const clusterId = (disk && readClusterSettings(disk.store)?.clusterId) ?? contact?.clusterId
    if (clusterId !== undefined) return databases.find(database => database.clusterId() === clusterId)
    // Nodes that start together form one cluster.
    const forming = [...world.machines].find(([, { node }]) => node === undefined)
    const shared = forming && databaseOfNode.get(forming[0])
    if (shared !== undefined) return shared
    databases.push(createVirtualStore(world.clock))
    return databases.at(-1)
  }

  return (name, options = {}, tuning = {}, replacePorts = undefined) => {
    const database = options.store === undefined ? databaseFor(name, options.bootstrap) : undefined
    databaseOfNode.set(name, database)
    if (database === undefined) return world.start(name, options, tuning, replacePorts)
    const { replicas: _, expect: __, replaceAfterMs, ...allowed } = options
    // A test that covers days slows the ticks of Raft, and the heartbeats must follow.
    const pace = options.timing === undefined ? {} : { heartbeatMs: 2.5 * options.timing.tickMs }
    const removal = replaceAfterMs ? { ...neverRemoved, removedBeats: replaceAfterMs / 250 } : neverRemoved
    const limits = { logTiming: { ...removal, ...pace }, ...tuning.limits }
    const own = { ...allowed, store: database.storeFor(name), keysStore, bootstrap: [] }
    return world.start(name, own, { ...tuning, limits }, database.portsFor(name, replacePorts))
  }
}
