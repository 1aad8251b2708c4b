// How the simulator and the test cluster start a node. This project's own tests replace `start` to check how nodes use
// their ports. Applications cannot fix a violation of those rules, so their tests run without them.
import type { GlynNode } from '../../../api/glyn-node.ts'
import { startNode } from '../../../node/start-node.ts'
import type { VirtualTime } from './virtual-time.ts'

export type VirtualStart = (
  world: { readonly time: VirtualTime; readonly violated: (text: string) => void },
  ...args: Required<Parameters<typeof startNode>>
) => Promise<GlynNode>

export const virtualNodes: { start: VirtualStart } = { start: (_world, ...args) => startNode(...args) }
