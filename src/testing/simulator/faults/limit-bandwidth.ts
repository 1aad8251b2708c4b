// Limits the bandwidth of the links of one node, or of all links, as the plan says.

import type { SimulationRun } from '../simulation-run.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'

/** Returns a function that lifts the limits. */
export function limitBandwidth(
  { init, network, trace }: SimulationRun,
  nodes: readonly SimulatedNode[],
): () => void {
  const { plan } = init
  if (plan.bytesPerSecond === undefined) return () => {}
  const dice = init.dice.apart('bandwidth')
  const all = nodes.map(({ peerId }) => peerId)
  const slow = dice.chance(0.5) ? all : [dice.pick(all)]
  const limit = (bytesPerSecond: number): void => {
    network.isLimited = Number.isFinite(bytesPerSecond)
    for (const a of slow)
      for (const b of all) {
        network.mesh.limit(a, b, bytesPerSecond)
        network.mesh.limit(b, a, bytesPerSecond)
      }
  }
  trace.record(`the links of ${slow.join(', ')} carry ${plan.bytesPerSecond} bytes per second`)
  limit(plan.bytesPerSecond)
  return () => limit(Number.POSITIVE_INFINITY)
}
