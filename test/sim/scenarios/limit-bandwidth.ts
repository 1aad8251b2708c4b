// Limits the bandwidth of the links of one node, or of all links, during the faults.

import type { Scenario } from '../../../src/testing/simulator/scenario.ts'
import type { Simulation } from '../../../src/testing/simulator/simulation.ts'
import { limitLink } from '../../support/limit-link.ts'

export function limitBandwidth({ run, cluster }: Simulation, bytesPerSecond: number): Scenario {
  const { network, trace } = run
  const dice = run.init.dice.apart('bandwidth')
  let all: readonly string[] = []
  let slow: readonly string[] = []

  function limit(rate: number): void {
    network.isLimited = Number.isFinite(rate)
    for (const a of slow)
      for (const b of all) {
        limitLink(network.mesh, a, b, rate)
        limitLink(network.mesh, b, a, rate)
      }
  }

  return {
    beforeFaults() {
      all = cluster.fleet.present().map(({ peerId }) => peerId)
      slow = dice.chance(0.5) ? all : [dice.pick(all)]
      trace.record(`the links of ${slow.join(', ')} carry ${bytesPerSecond} bytes per second`)
      limit(bytesPerSecond)
    },
    heal: () => limit(Number.POSITIVE_INFINITY),
  }
}
