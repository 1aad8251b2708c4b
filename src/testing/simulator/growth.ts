// A cluster grows and shrinks, nothing breaks, and clients go on: each time all replicas must get to their places.
import { placeableNodes } from '../../cluster/cluster-state.ts'
import type { Dice } from './seeded-random.ts'
import type { RunningNode, SimulatedNode } from './simulated-node.ts'
import type { Story } from './story.ts'
import type { VirtualTime } from './virtual-time.ts'

/** What the cluster becomes. */
export interface GrowthStep {
  /** So many nodes that hold replicas. */
  readonly nodes: number
  /** So many voters per partition; as before when left out. */
  readonly replicas?: number
}

const startMsMax = 3000

export interface Growth {
  /** Begins to make the cluster what the step says. */
  begin(step: GrowthStep): void
  /** What the members have not heard of yet; null when all know who belongs to the cluster. */
  whatIsUnknown(): string | null
}

export function createGrowth(init: {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly story: Story
  /** Those that belong to the cluster, or will. */
  readonly nodes: () => readonly SimulatedNode[]
  readonly addNode: (role: 'full') => SimulatedNode
  readonly start: (node: SimulatedNode) => void
  readonly violated: (text: string) => void
}): Growth {
  const { time, dice, story } = init
  const holders = (): readonly SimulatedNode[] => init.nodes().filter(({ role }) => role === 'full')
  let wanted: GrowthStep = { nodes: 0 }
  /** Calls that are not answered yet. */
  let underWay = 0

  function call(node: SimulatedNode, what: string, action: (running: RunningNode) => Promise<unknown>): void {
    underWay += 1
    node.call(action).then(
      () => (underWay -= 1),
      (error: unknown) => {
        underWay -= 1
        // It ends when it has left.
        if (!node.isGone) init.violated(`${node.peerId}: ${what}: ${String(error)}`)
      },
    )
  }

  function grow(count: number): void {
    // At the same moment, or one while another one copies.
    const withinMs = dice.pick([0, startMsMax])
    for (const node of Array.from({ length: count }, () => init.addNode('full')))
      time.after(dice.between(0, withinMs), () => init.start(node))
  }

  function shrink(count: number): void {
    const staying = [...holders()]
    for (let left = count; left > 0; left -= 1) {
      const [node] = staying.splice(dice.integer(0, staying.length - 1), 1)
      if (node === undefined) return
      story.tell(`${node.peerId} is told to leave`)
      call(node, 'it cannot leave', ({ api }) => api.leave())
    }
  }

  function changeReplicas(replicas: number): void {
    const [node] = holders()
    if (node === undefined) return
    story.tell(`partitions shall have ${replicas} replicas`)
    call(node, 'the replicas cannot be changed', ({ api }) => api.changeSettings({ replicas }))
  }

  return {
    begin(step) {
      wanted = step
      const more = step.nodes - holders().length
      if (step.replicas !== undefined) changeReplicas(step.replicas)
      if (more > 0) grow(more)
      else shrink(-more)
    },
    whatIsUnknown() {
      if (underWay > 0) return `${underWay} calls are not answered`
      for (const { peerId, parts } of init.nodes()) {
        const state = parts?.state()
        const known = state === undefined ? 0 : placeableNodes(state).length
        if (known !== wanted.nodes) return `${peerId} knows ${known} nodes, not ${wanted.nodes}`
        const { replicas } = wanted
        if (replicas !== undefined && state?.settings?.replicas !== replicas)
          return `${peerId} wants ${state?.settings?.replicas} replicas, not ${replicas}`
      }
      return null
    },
  }
}
