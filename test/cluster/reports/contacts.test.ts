// A joining node stores the members that it learns about. It needs them until it has the log of the controller.
import t from 'tap'
import {
  readClusterSettings,
  readContacts,
  writeClusterSettings,
} from '../../../src/cluster/node-settings.ts'
import { createMemoryStore } from '../../../src/store/memory/memory-store.ts'
import { announcing, membersOf, required, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const settings = { clusterId: 'c', topic: 'test', scope: 'default', partitions: 1, replicas: 3 }

t.test('the members are stored together with the cluster settings', t =>
  onVirtualTime(t, async world => {
    const store = createMemoryStore()
    t.same(readContacts(store), [])
    await startCluster(world, 2, { partitions: 1 })
    const nodes = [...required(membersOf(world)[0]).parts.state().nodes.values()]
    await writeClusterSettings(store, settings, nodes)
    t.same(readClusterSettings(store), settings)
    t.same(readContacts(store), nodes)
  }),
)

t.test('a node that restarts before it has received the log finds the others through the stored members', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 2, { partitions: 1 })
    const { store } = world.diskOf('node-3')
    // The others cannot dial it, and it receives no Raft message before its crash.
    const undialable = announcing(['/memory/nowhere'])
    world.network.setFate(({ to, channel }) => (to === 'node-3' && channel === 'raft' ? 'lost' : 1))
    void startMember(world, 'node-3', {}, {}, undialable)
    await world.until(() => readClusterSettings(store) !== undefined, 'it has joined')
    world.kill('node-3')
    t.same(
      store.recover().filter(({ lastIndex }) => lastIndex > 0),
      [],
      'it has no log',
    )
    world.network.setFate(() => 1)
    const back = await startMember(world, 'node-3', {}, {}, undialable)
    t.same([...back.parts.state().nodes.keys()], ['node-1', 'node-2', 'node-3'])
    await settle(world)
  }),
)
