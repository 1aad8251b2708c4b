// Switches between the placement strategies again and again, so that faults meet replicas that are moving.
import { hasCode, isGlynError } from '../../../core/errors.ts'
import type { Trace } from '../trace.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import type { VirtualTime } from '../world/virtual-time.ts'

const pauseMsMax = 4000

export function startPlacementSwitches(init: {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly trace: Trace
  /** The nodes that serve. */
  readonly nodes: () => readonly SimulatedNode[]
  readonly violated: (text: string) => void
  readonly isOver: () => boolean
}): void {
  const { time, dice, trace } = init

  function switchOnce(): void {
    if (init.isOver()) return
    time.after(dice.between(0, pauseMsMax), switchOnce)
    if (init.nodes().length === 0) return
    const node = dice.pick(init.nodes())
    const placement = node.parts?.state().strategy === 'ring' ? 'hash' : 'ring'
    node
      .call(({ api }) => api.changeSettings({ placement }))
      .then(
        () => trace.record(`the placement is switched to ${placement}`),
        (error: unknown) => {
          const isOfFault = (isGlynError(error) && error.retryable) || hasCode(error, 'MEMBER_REMOVED')
          if (!isOfFault) init.violated(`${node.peerId}: the placement cannot be switched: ${String(error)}`)
        },
      )
  }

  switchOnce()
}
