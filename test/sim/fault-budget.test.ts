// The simulator destroys no disk whose loss only `recover` could repair.
import t from 'tap'
import { createNemesis } from '../../src/testing/simulator/faults/nemesis.ts'
import { createFleet } from '../../src/testing/simulator/world/fleet.ts'
import { createDice } from '../../src/testing/simulator/world/seeded-random.ts'
import { createVirtualTime } from '../../src/testing/simulator/world/virtual-time.ts'

const two = ['a', 'b']
const three = ['a', 'b', 'c']
const entryOf = (peers: string[]) => ({ configuration: { voters: peers.map(peer => `${peer}/disk`) } })

/** Without `inMemory`, the node is down. */
const nodeOf = (peerId: string, voters: { onDisk: string[][]; inMemory?: string[] }) => ({
  peerId,
  crash() {},
  disk: { durable: { recover: () => [{ partition: 1, configurations: voters.onDisk.map(entryOf) }] } },
  parts: voters.inMemory && { engine: { status: () => entryOf(voters.inMemory) } },
})

/** Tries repeatedly to destroy the disk of `b`, while only `a` knows of a change of the voters. */
function loseDisk(votersOnA: Parameters<typeof nodeOf>[1], database?: object) {
  const [time, dice, trace] = [createVirtualTime(), createDice(1), { record() {} }]
  const fleet = createFleet({ world: { time, trace, database }, dice, prefix: 'node' })
  const b = nodeOf('b', { onDisk: [three] })
  fleet.nodes.push(nodeOf('a', votersOnA), b)
  const victims = { nodes: () => [b], lose: fleet.lose, addNode() {}, start() {} }
  createNemesis({ ...victims, time, dice, trace, kinds: ['lost-disk'], paceMs: 100 }).start()
  return { time, isLost: () => !fleet.present().includes(b) }
}

t.test('one of two voters keeps its disk until the successor is promoted', async t => {
  const onDisk = [three, two]
  const { time, isLost } = loseDisk({ onDisk })
  await time.run(() => time.now() > 1000)
  t.notOk(isLost())
  onDisk.push(['a', 'b', 'd'])
  await time.run(() => time.now() > 2000)
  t.ok(isLost())
})

t.test('a demotion counts before it is durable, and a promotion only afterwards', async t => {
  t.notOk(loseDisk({ onDisk: [three], inMemory: two }).isLost())
  t.notOk(loseDisk({ onDisk: [two], inMemory: three }).isLost())
})

t.test('the demoted voter may lose its disk', async t => {
  t.ok(loseDisk({ onDisk: [three, ['a', 'c']] }).isLost())
})

t.test('any disk may be lost if a database commits the log', async t => {
  t.ok(loseDisk({ onDisk: [two] }, {}).isLost())
})
