// One disk is slow for long, as before it dies, and nothing else is wrong: others must lead instead of its node, for as long as that lasts.
import { peerIdOf } from '../../core/replica-id.ts'
import type { Dice } from './seeded-random.ts'
import { healthyDisk, simulatedPace } from './simulated-disk.ts'
import type { SimulatedNode } from './simulated-node.ts'
import type { Story } from './story.ts'

/** Without faults, each partition is led by the node that is preferred. */
export const placedMsMax = 60_000
/** From the first slow sync: until it is enough of them, with some seconds to tell and to hand over. */
export const othersLeadMsMax = 20_000
/** They do for so long at least. */
export const staysMs = 10_000
/** Failed offers of leadership are repeated within a minute. */
export const leadsAgainMsMax = simulatedPace.goodMsMin + 70_000

export interface SlowDiskPhase {
  /** The node does not lead what it should, as all is well; null: it does. */
  whatItLacks(): string | null
  slowDown(): void
  /** What the node leads though others could, or that it says nothing of its disk; null: neither. */
  whatIsWrong(): string | null
  /** The disk is as good as new. */
  repair(): void
}

/** Undefined: no partition has a second replica, and so no other leader. */
export function chooseSlowDisk(init: {
  readonly dice: Dice
  readonly story: Story
  /** Whether the latest status of the node reports a problem with this health check. */
  readonly reports: (node: SimulatedNode, check: string) => boolean
  readonly partitions: readonly number[]
  readonly nodes: readonly SimulatedNode[]
}): SlowDiskPhase | undefined {
  const { dice, story, partitions } = init
  const wantedAt = ({ peerId, parts }: SimulatedNode): readonly number[] =>
    partitions.filter(partition => {
      const voters = parts?.state().wanted.get(partition)?.voters.map(peerIdOf) ?? []
      return voters.length > 1 && voters[0] === peerId
    })
  const candidates = init.nodes.filter(node => wantedAt(node).length > 0)
  if (candidates.length === 0) return undefined
  const node = dice.pick(candidates)
  const { peerId, disk } = node
  const leads = (partition: number): boolean => node.parts?.engine.status(partition)?.role === 'leader'
  const [syncMsMin, syncMsMax] = dice.pick([
    [300, 3000],
    [300, 400],
    [1000, 10_000],
  ] as const)
  return {
    whatItLacks() {
      const missing = wantedAt(node).filter(partition => !leads(partition))
      return missing.length === 0 ? null : `${peerId} does not lead partition ${missing.join(', ')}`
    },
    slowDown() {
      story.tell(`the disk of ${peerId} takes ${syncMsMin} to ${syncMsMax} ms from now on`)
      disk.health = { ...disk.health, syncMsMin, syncMsMax }
    },
    whatIsWrong() {
      const led = partitions.filter(leads)
      if (led.length > 0) return `${peerId} leads partition ${led.join(', ')}`
      const isTold = init.reports(node, 'disk-speed')
      return isTold ? null : `${peerId} does not say that its disk is slow`
    },
    repair() {
      story.tell(`the disk of ${peerId} is good again`)
      const { syncMsMin: best, syncMsMax: worst } = healthyDisk
      disk.health = { ...disk.health, syncMsMin: best, syncMsMax: worst }
    },
  }
}
