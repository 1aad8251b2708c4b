// A cluster on virtual time that takes payments and archives them, for the tests of the archive writer.
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { archiveAsBackup } from '../../../src/features/archive/restore/read-archive.ts'
import { planLoss } from '../../../src/features/backup/plan-loss.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { defineHandler } from '../../../src/index.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import type { World } from '../../support/virtual-cluster.ts'

export const till = defineAggregate({
  type: 'till',
  emptyState: {},
  handle: (_state, _command: { type: 'Pay'; data: object }) => ({ type: 'Paid', data: {} }),
  apply: state => state,
})

/** With a handler, restore points have to write checkpoints, also on a node that is stopping. */
const receipts = defineHandler({ name: 'receipts', filter: { aggregates: [till] }, handle() {} })

export const location = 's3://archive'
export const withArchive = { aggregates: [till], handlers: [receipts], archive: location }

export async function pay(node: GlynNode, count = 1): Promise<void> {
  for (let number = 0; number < count; number += 1)
    await node.execute('till', `t-${number}`, { type: 'Pay', data: {} })
}

/** Makes one payment in each of this many rounds of the archive. */
export async function payInRounds(world: World, node: GlynNode, rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round += 1) {
    await pay(node)
    await world.advance(10_500)
  }
}

export async function startThree(world: World, options: Partial<NodeOptions> = {}): Promise<GlynNode[]> {
  const nodes: GlynNode[] = []
  for (const name of ['a', 'b', 'c']) nodes.push(await world.start(name, { ...withArchive, ...options }))
  for (const node of nodes) await world.untilVoters(node, 3)
  await world.advance(30_000)
  return nodes
}

export function nodeNamed(world: World, name: string): GlynNode {
  const node = world.nodes().find(({ peerId }) => peerId === name)
  if (node === undefined) throw new Error(`node ${name} is not running`)
  return node
}

/** The name of the node that leads the controller. */
export const writerName = async (world: World): Promise<string> =>
  (await world.nodes()[0]?.status())?.partitions[0]?.leader ?? ''

/** The names of the objects that hold increments. */
export const incrementNames = (world: World): string[] =>
  world
    .bucket(location)
    .names()
    .filter(name => !name.includes('/check/'))

/** Restores the archive onto a new disk, and returns the number of events. */
export const restoredEvents = async (world: World): Promise<number> =>
  (await world.restore(`restored-${world.clock.now()}`, { archive: location })).events

/** Restores the archive as `restore --skip-damaged` does, and starts a node on the result. */
export async function startSalvaged(world: World): Promise<GlynNode> {
  const { signal } = new AbortController()
  const store = world.bucket(location).open('salvaged', world.clock)
  const read = () => archiveAsBackup(store, { atMs: null, signal, skipsDamage: true })
  await fillStore(read(), location, {
    store: world.diskOf('salvaged').store,
    peerId: 'salvaged',
    clusterId: '01900000-0000-7000-8000-000000000000',
    timeMs: world.clock.wallTime(),
    signal,
    planLoss: () => planLoss(read(), location, { signal }),
  })
  return await world.start('salvaged', { aggregates: [till] })
}
