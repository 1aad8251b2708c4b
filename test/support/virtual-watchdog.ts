// A watchdog for nodes on virtual time. Application code calls `loop()` or `takes(ms)`, which pause its node for as long as
// the real call would block it.
import type { ReplacePorts } from '../../src/testing/cluster/virtual-world.ts'
import type { World } from './virtual-cluster.ts'

export interface Stall {
  readonly node: string
  readonly ms: number
  readonly isStopped: boolean
}

let spend: ((ms: number) => void) | undefined

/** Throws outside of a watched call, so that a test notices code without a limit. */
export function takes(ms: number): void {
  if (spend === undefined) throw new Error('this call is not watched')
  spend(ms)
}

export const loop = (): void => takes(Number.POSITIVE_INFINITY)

export const watched =
  (world: World, node: string, stalls: Stall[]): ReplacePorts =>
  () => ({
    startWatchdog() {
      let ranMs = 0
      let isStopped = false
      function stall(ms: number): void {
        stalls.push({ node, ms, isStopped })
        const process = world.processOf(node)
        process.pause()
        world.clock.after(ms, () => process.resume())
      }
      return {
        enter(work) {
          work()
          const hasReturned = !isStopped
          isStopped = false
          return hasReturned
        },
        begin(limitMs) {
          ranMs = 0
          spend = ms => {
            ranMs = Math.min(ms, limitMs)
            isStopped = ms > limitMs
            if (isStopped) throw new Error('terminated')
          }
        },
        end() {
          spend = undefined
          if (ranMs > 0) stall(ranMs)
          if (isStopped) throw new Error('terminated')
          return ranMs
        },
        close: async () => {},
      }
    },
  })
