// Whole nodes on the log engine, on virtual time.
import type { Test } from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { members } from '../../src/cluster/cluster-state.ts'
import type { GlynError } from '../../src/core/errors.ts'
import type { Append } from '../../src/log-engine/log-store.ts'
import type { NodeTuning } from '../../src/node/node-tuning.ts'
import type { NodeOptions } from '../../src/options/node-options.ts'
import { counter } from '../support/counter.ts'
import { add } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'
import type { Statement } from '../support/virtual-database.ts'

export const onDatabase = (body: (t: Test, world: World) => Promise<void>) => (t: Test) =>
  onVirtualTime(t, world => body(t, world), { engine: 'database' })

/** Starts a node that runs the `counter` aggregate. Unlike `startMember`, it works after a change of identity. */
export const start = (world: World, name: string, options: Partial<NodeOptions> = {}, tuning?: NodeTuning) =>
  world.start(name, { aggregates: [counter], ...options }, tuning)

export const totalOf = async (node: GlynNode, id: string): Promise<number> =>
  ((await node.loadAggregate('counter', id)).state as { total: number }).total

/** Adds 1 exactly once, however often the command must be sent. */
export async function addOnce(world: World, node: GlynNode, id: string, commandId: string): Promise<void> {
  const isDone = () => node.execute('counter', id, add(1), { commandId }).then(() => true, isRetryable)
  await world.until(isDone, `${commandId} is accepted`)
}

function isRetryable(error: GlynError): false {
  if (!error.retryable) throw error
  return false
}

/** Returns the virtual time that passes until the condition holds. */
export async function timeUntil(world: World, isTrue: () => boolean, what: string): Promise<number> {
  const startedAt = world.clock.now()
  await world.until(isTrue, what, { everyMs: 20 })
  return world.clock.now() - startedAt
}

export const serves = (world: World, name: string, partition: number): boolean =>
  world.partsOf(name).engine.status(partition)?.canServe === true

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
