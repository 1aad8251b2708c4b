// A node finishes forming its cluster after a crash, and remembers that cluster when it restarts.
import t from 'tap'
import { clusterSettingsRow } from '../../src/cluster/node-settings.ts'
import { silentLog } from '../../src/core/log.ts'
import { createNode } from '../../src/node/create-node.ts'
import type { NodeOptions } from '../../src/options/node-options.ts'
import { bootstrapEntry } from '../../src/raft/bootstrap-entry.ts'
import { hashEntry } from '../../src/store/hash-entry.ts'
import { counter } from '../support/counter.ts'
import { directoryOf } from '../support/directory-of.ts'
import { add, startMember } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const optionsOf = (dataDirectory: string): NodeOptions => ({
  topic: 'test',
  scope: 'default',
  dataDirectory,
  configDirectory: null,
  listen: ['/ip4/127.0.0.1/tcp/0'],
  bootstrap: [],
  partitions: 4,
  replicas: 3,
  role: 'full',
  mdns: false,
  log: silentLog,
  aggregates: [counter],
  timing: { tickMs: 20, electionTicks: 10, heartbeatTicks: 1 },
})

t.test('a node that crashed after the first write of a new cluster finishes forming it', t =>
  onVirtualTime(t, async world => {
    const { store } = world.diskOf('a')
    const configuration = { voters: [`a/${store.storageId}`], learners: [] }
    const settings = { clusterId: 'half-formed', topic: 'test', scope: 'default', partitions: 4, replicas: 3 }
    // This is the first transaction of a new cluster. The crash comes before the first command of the controller.
    await store.write({
      partitions: [0, 1, 2, 3, 4].map(partition => ({
        partition,
        hardState: { term: 1, vote: null, commit: 1 },
        truncateFrom: null,
        entries: [bootstrapEntry({ configuration, hashEntry })],
      })),
      snapshots: [],
      settings: clusterSettingsRow(settings),
    })

    const node = await startMember(world, 'a')
    t.equal(node.clusterId, 'half-formed')
    const { members, partitions } = await node.status()
    t.same(
      members.map(({ peerId, state }) => [peerId, state]),
      [['a', 'active']],
    )
    t.equal(partitions.filter(({ id }) => id > 0).length, 4)
    t.match(await node.execute('counter', 'a', add(3)), { type: 'accepted', sequence: 1 })
  }),
)

t.test(
  'a real data directory keeps the cluster, the identity and the address, and refuses another topic',
  async t => {
    const path = directoryOf(t)
    const first = await createNode(optionsOf(path))
    const { clusterId, peerId } = first
    const [address] = first.addresses()
    await first.execute('counter', 'a', add(3), { commandId: 'once' })
    await first.close()
    await t.rejects(createNode({ ...optionsOf(path), topic: 'orders' }), {
      code: 'CLUSTER_MISMATCH',
      message: /with the topic test, but topic is orders; start it with --topic test/,
    })
    const again = await createNode(optionsOf(path))
    t.teardown(() => again.close())
    t.same([again.clusterId, again.peerId, again.addresses()[0]], [clusterId, peerId, address])
    t.match(await again.loadAggregate('counter', 'a'), { state: { total: 3 }, sequence: 1 })
    t.match(await again.execute('counter', 'a', add(3), { commandId: 'once' }), {
      replayed: true,
      sequence: 1,
    })
  },
)
