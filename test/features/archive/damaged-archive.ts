// A ledger on virtual time whose archive has one object for each payment, for tests that damage the archive.
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { World } from '../../support/virtual-cluster.ts'

export const archive = 's3://archive'

export const account = defineAggregate({
  type: 'account',
  emptyState: { payments: 0 },
  handle: (_state, command: { type: 'Pay'; data: { text: string } }) => ({
    type: 'Paid',
    data: command.data,
  }),
  apply: ({ payments }) => ({ payments: payments + 1 }),
})

export const ledger = { aggregates: [account], archive, partitions: 1 }

/** Tiny blocks that are offloaded after a second. */
export const offloading = { ...ledger, compressAfter: 0, keepLocalMs: 1000 }
export const smallBlocks = { blocks: { charactersMin: 600 }, newestEntries: 5 }

export const objectsOf = (world: World, location = archive): string[] =>
  world
    .bucket(location)
    .names()
    .filter(name => /\d-\d+(\.\d+)?$/.test(name) && !name.includes('/check/'))

export const repairsOf = (world: World): string[] => objectsOf(world).filter(name => name.includes('.'))

export const statusOf = async (node: GlynNode) => (await node.status({ own: true })).archive

/** The peer id of the member that writes the archive, which is the leader of the controller. */
export const writerOf = async (node: GlynNode): Promise<string> =>
  (await node.status()).partitions[0]?.leader ?? ''

export const problemsOf = async (node: GlynNode): Promise<string> => (await node.status()).problems.join('\n')

/** Makes `count` payments in each of `rounds` restore points. Returns the time and the object of each. */
export async function pay(world: World, node: GlynNode, { rounds = 1, count = 1, id = 'ann' } = {}) {
  const points: { readonly atMs: number; readonly name: string }[] = []
  for (let round = 0; round < rounds; round += 1) {
    for (let payment = 0; payment < count; payment += 1)
      await node.execute('account', id, { type: 'Pay', data: { text: 'rent' } })
    const paidMs = world.clock.wallTime()
    const pointMs = async (): Promise<number> => Date.parse((await node.status()).archive?.restorePoint ?? '')
    await world.until(async () => (await pointMs()) >= paidMs, 'the payments are archived', {
      withinMs: 3_600_000,
      everyMs: 2000,
    })
    points.push({ atMs: await pointMs(), name: objectsOf(world).at(-1) ?? '' })
  }
  return points
}

/** The number of events that a restore to this moment recovers. */
export async function restoredEvents(world: World, atMs: number | null = null): Promise<number> {
  return (await world.restore(`restored-${world.random()}`, { archive, atMs })).events
}

/** Makes further payments until the node has offloaded this many entries. */
export async function untilOffloaded(world: World, node: GlynNode, entries: number): Promise<void> {
  await world.until(
    async () => {
      await pay(world, node, { id: 'busy', count: 10 })
      return ((await statusOf(node))?.left?.entries ?? 0) >= entries
    },
    `${entries} entries are offloaded`,
    { withinMs: 600_000 },
  )
}
