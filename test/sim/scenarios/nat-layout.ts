// Puts the nodes of a simulation behind NAT routers, and checks that they work there. The first node stays public. The
// routers are removed at the end, so that the usual checks cover the change to direct links.

import { findPending } from '../../../src/testing/simulator/checks/convergence.ts'
import { convergenceMsMax } from '../../../src/testing/simulator/phases/phases.ts'
import type { Scenario } from '../../../src/testing/simulator/scenario.ts'
import { findBusyClients, type Simulation } from '../../../src/testing/simulator/simulation.ts'
import { withRelays } from '../../support/memory-relays.ts'

export function natLayout({ run, cluster: { fleet, phases }, workload }: Simulation): Scenario {
  const { mesh } = run.network
  const dice = run.init.dice.apart('nat')
  const placed = new Set<string>()
  let isRemoved = false
  mesh.setDialling(withRelays)

  function place(peerId: string): void {
    if (isRemoved || placed.has(peerId) || peerId === fleet.nodes[0]?.peerId) return
    placed.add(peerId)
    if (dice.chance(0.15)) return
    const nat = { site: dice.pick(['office', 'home', 'lab']), isForwarded: dice.chance(0.1) }
    mesh.hide(peerId, nat)
    run.trace.record(
      `${peerId} is behind the NAT of the ${nat.site}${nat.isForwarded ? ', with a forwarded port' : ''}`,
    )
  }

  /** Without the public node, the sites may be separated for good. No member dials a removed node, so it may not know of its removal. */
  function hasPublicNode(): boolean {
    const present = fleet.present()
    const [first] = present
    if (first === undefined || first !== fleet.nodes[0]) return false
    return !present.some(
      ({ parts }) => parts?.controller.state().nodes.get(first.peerId)?.state === 'removed',
    )
  }

  function findWrongLink(): string | null {
    for (const { peerId: a, parts } of fleet.present())
      for (const { peerId: b } of fleet.present()) {
        if (a === b) continue
        if (parts?.contacts.of(b).isConnected !== true) return `${a} is not connected to ${b}`
        const isRelayed = parts.memberContacts
          .relayedLinks()
          .some(({ link }) => link.includes(a) && link.includes(b))
        if (isRelayed && mesh.mayDial(a, b)) return `${a} could dial ${b}, but uses a relay`
      }
    return null
  }

  const { createMesh } = mesh
  mesh.createMesh = init => {
    if (init?.peerId !== undefined) place(init.peerId)
    return createMesh(init)
  }

  return {
    async afterFaults() {
      await phases.converge(
        convergenceMsMax,
        'the cluster converges behind NAT',
        () => (hasPublicNode() ? (findWrongLink() ?? findBusyClients(workload)) : null),
        init => (hasPublicNode() ? findPending(init) : null),
      )
      isRemoved = true
      for (const peerId of placed) mesh.hide(peerId, null)
      run.trace.record('every node can be dialled')
    },
  }
}
