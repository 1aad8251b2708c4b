// Somebody sets the clocks of the nodes wrong, again and again. It has dice of its own: all else is the same run as with right clocks.
import type { Dice } from './seeded-random.ts'
import type { SimulatedNode } from './simulated-node.ts'
import type { Story } from './story.ts'
import type { VirtualTime } from './virtual-time.ts'

const pauseMsMax = 600
/** A correction, a wrong zone, a wrong year, and right again. */
const offsetsMs = [2000, 3_600_000, 365 * 86_400_000, 0]

/** Returns how to end it: all clocks are set right then. */
export function startClockJumps(init: {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly story: Story
  readonly nodes: () => readonly SimulatedNode[]
}): () => void {
  const { time, dice, story } = init
  let cancel = time.after(0, jump)

  function jump(): void {
    const node = dice.pick(init.nodes())
    const offsetMs = dice.pick(offsetsMs) * dice.pick([1, -1])
    story.tell(`the clock of ${node.peerId} jumps, and is off by ${offsetMs / 1000} s`)
    node.setClockOff(offsetMs)
    cancel = time.after(dice.between(0, pauseMsMax), jump)
  }

  return () => {
    cancel()
    for (const node of init.nodes()) node.setClockOff(0)
  }
}
