// Whole nodes on the log engine, on virtual time.
import type { Test } from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { members } from '../../src/cluster/cluster-state.ts'
import type { Append } from '../../src/log-engine/log-store.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'
import type { Statement } from '../support/virtual-database.ts'

export const onDatabase = (body: (t: Test, world: World) => Promise<void>) => (t: Test) =>
  onVirtualTime(t, world => body(t, world), { engine: 'database' })

export const stateOf = async (node: GlynNode, id: string): Promise<unknown> =>
  (await node.loadAggregate('counter', id)).state

/** The peer ids of the members, as this node knows them. */
export const membersAt = (world: World, name: string): string[] =>
  members(world.partsOf(name).state())
    .map(({ peerId }) => peerId)
    .sort()

/** The peer id in each partition's row, beginning with the controller. */
export const leadersIn = (world: World): (string | null)[] =>
  world.database.tables.partitions.map(({ leader }) => leader?.split('/')[0] ?? null)

export const termsIn = (world: World): number[] => world.database.tables.partitions.map(({ term }) => term)

/** Whether the statement commits a command of a data partition. */
export const isCommandCommit = ({ name, args }: Statement): boolean =>
  name === 'commit' &&
  (args[1] as readonly Append[]).some(
    ({ partition, entries }) => partition > 0 && entries.some(({ kind }) => kind === 'command'),
  )
