// Injects the faults of the database one after another, independently of those of the nodes and the mesh.

import type { Trace } from '../trace.ts'
import type { Fleet } from '../world/fleet.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { VirtualTime } from '../world/virtual-time.ts'
import type { DatabaseFaultKind } from './database-plan.ts'
import type { LinkFault } from './simulated-connections.ts'

const wipesMax = 2
const superviseMs = 1000

export interface DatabaseFaults {
  start(): void
  heal(): void
}

export function createDatabaseFaults(init: {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly trace: Trace
  readonly kinds: readonly DatabaseFaultKind[]
  /** The average time between two faults. */
  readonly paceMs: number
  readonly active: Set<LinkFault>
  readonly fleet: () => Pick<Fleet, 'present' | 'start'>
  readonly wipe: () => void
}): DatabaseFaults {
  const { time, dice, trace, active, fleet } = init
  // No cluster resumes after that fault, so it has a phase of its own.
  const kinds = init.kinds.filter(kind => kind !== 'lost-commits')
  let isOver = false
  let wipes = 0

  function inject(what: string, effect: LinkFault['effect'], whom: 'some' | 'all'): void {
    const nodes = fleet().present()
    const chosen = dice.pick(nodes)
    const victims = nodes.filter(node => node === chosen || dice.chance(0.3)).map(({ peerId }) => peerId)
    const text = `${what} for ${whom === 'all' ? 'all nodes' : victims.join(', ')}`
    const fault: LinkFault = { effect, strikes: peerId => whom === 'all' || victims.includes(peerId) }
    trace.record(text)
    active.add(fault)
    time.after(dice.between(100, dice.chance(0.3) ? 6000 : 1500), () => {
      if (active.delete(fault)) trace.record(`no longer: ${text}`)
    })
  }

  const anyone = (): 'some' | 'all' => dice.pick(['some', 'all'] as const)
  const cut = (whom: 'some' | 'all'): void => {
    const type = dice.pick(['closed', 'silent'] as const)
    inject(`the database is ${type}`, { type }, whom)
  }
  const faults: Readonly<Record<(typeof kinds)[number], () => void>> = {
    'blocked-commits': () => inject('commits are blocked', { type: 'silent', only: 'commit' }, anyone()),
    'slow-statements'() {
      const delayMsMax = dice.pick([20, 200, 2000])
      inject(`statements and replies take up to ${delayMsMax} ms`, { type: 'slow', delayMsMax }, anyone())
    },
    'lost-replies': () =>
      inject('replies are lost', { type: 'lost-replies', chance: dice.pick([0.02, 0.2, 1]) }, anyone()),
    'late-statements': () =>
      inject('statements arrive late', { type: 'late', chance: dice.pick([0.02, 0.2, 1]) }, anyone()),
    'cut-off': () => cut('some'),
    outage: () => cut('all'),
    refusal: () => inject('the database refuses statements', { type: 'refused' }, anyone()),
    wipe() {
      wipes += 1
      if (wipes <= wipesMax) init.wipe()
    },
  }

  function injectNext(): void {
    if (isOver) return
    faults[dice.pick(kinds)]()
    time.after(dice.between(0, 2 * init.paceMs), injectNext)
  }

  /** A node exits when it learns of its removal, or if it starts while the database refuses it. */
  function supervise(): void {
    if (isOver) return
    for (const node of fleet().present()) if (node.state === 'failed') fleet().start(node)
    time.after(superviseMs, supervise)
  }

  return {
    start() {
      supervise()
      if (kinds.length > 0) time.after(dice.between(0, init.paceMs), injectNext)
    },
    heal() {
      isOver = true
      active.clear()
    },
  }
}
