// Issues consistent reads continuously, preferably to paused nodes, whose state may be stale. Clients wait for each
// response before their next request, so they rarely reach a deposed leader at the moment when it resumes.

import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import { isSystemType } from '../../../core/aggregate/system-types.ts'
import { hasCode, isGlynError } from '../../../core/errors.ts'
import type { CommitOracle } from '../checks/commit-oracle.ts'
import type { Ledger } from '../checks/ledger.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import type { VirtualTime } from '../world/virtual-time.ts'

export interface ProberInit {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly oracle: CommitOracle
  readonly ledger: Ledger
  readonly nodes: () => readonly SimulatedNode[]
  readonly violated: (text: string) => void
  readonly isOver: () => boolean
}

const pauseMsMax = 120
const timeoutMs = 1500

export function startProber(init: ProberInit): void {
  const { time, dice, ledger } = init

  function probe(): void {
    if (init.isOver()) return
    time.after(dice.between(1, pauseMsMax), probe)
    const nodes = init.nodes()
    const histories = [...init.oracle.aggregates()].filter(({ key }) => !isSystemType(key.type))
    if (nodes.length === 0 || histories.length === 0) return
    const paused = nodes.filter(node => node.state === 'paused')
    const node = dice.pick(paused.length > 0 && dice.chance(0.5) ? paused : nodes)
    const { key } = dice.pick(histories)
    const asked = ledger.reads(key, node.peerId)
    node
      .call(({ api }) => api.loadAggregate(key.type, key.id, { timeoutMs }))
      .then(
        loaded => ledger.loaded(asked, loaded),
        (error: unknown) => {
          if (isGlynError(error) && (error.retryable || hasCode(error, 'SHUTTING_DOWN', 'MEMBER_REMOVED')))
            return
          init.violated(`a read of ${aggregateName(key)} failed permanently: ${String(error)}`)
        },
      )
  }

  probe()
}
