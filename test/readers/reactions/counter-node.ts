// One node with the counter aggregate on virtual time, for tests that restart it with other handlers and processes.
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { counter } from '../../support/counter.ts'
import type { World } from '../../support/virtual-cluster.ts'

/** Stops the node if it is running, and starts it on the same disk with these options. */
export async function deploy(world: World, options: Partial<NodeOptions> = {}): Promise<GlynNode> {
  await world.stop('a')
  return await world.start('a', { aggregates: [counter], ...options })
}
