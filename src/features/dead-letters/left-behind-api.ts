// Manages the state left behind by handlers and processes whose files were deleted. Any node serves it by asking all
// partition leaders.

import { sendCommand } from '../../aggregates/remote-aggregates.ts'
import { createCommandId } from '../../api/command-id.ts'
import type { LeftBehind, LeftBehindApi } from '../../api/left-behind-api.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import { GlynError } from '../../core/errors.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import { type RefusedCommands, refusedKey } from '../../readers/dead-letters/refused-commands.ts'
import type { AggregateApi } from '../commands/aggregate-api.ts'
import type { ConsumerLeaders } from '../consumers/consumer-leaders.ts'

const settleTimeoutMs = 10_000

export function createLeftBehindApi({
  leaders,
  parts,
  aggregates,
  canPark,
  createCommandId: createId = createCommandId,
}: {
  readonly leaders: Pick<ConsumerLeaders, 'askAll'>
  readonly parts: Pick<NodeParts, 'router' | 'host' | 'remote' | 'partitionOf'>
  readonly aggregates: Pick<AggregateApi, 'loadAggregate'>
  /** False while older members do not support this feature. */
  readonly canPark: () => boolean
  /** Defaults to random ids. */
  readonly createCommandId?: () => string
}): LeftBehindApi {
  async function ask(given: Parameters<typeof leaders.askAll<'leftBehind'>>[1], options: ReadOptions) {
    if (!canPark())
      throw new GlynError(
        'UNAVAILABLE',
        'what was left behind has to wait until all members run 0.4.0, and the level of the cluster has risen',
      )
    const found = await leaders.askAll('leftBehind', given, options)
    const owned = new Set(found.flatMap(one => one.owned))
    const all = Map.groupBy(
      found.flatMap(({ left }) => left).filter(({ kind, name }) => !owned.has(`${kind} ${name}`)),
      ({ kind, name }) => `${kind} ${name}`,
    )
    return [...all.keys()].sort().flatMap((key): readonly LeftBehind[] => {
      const [first, ...others] = all.get(key) ?? []
      return first === undefined ? [] : [others.reduce(add, first)]
    })
  }

  /** Validates the target before any partition is changed. */
  async function find(kind: LeftBehind['kind'], name: string, options: ReadOptions): Promise<LeftBehind> {
    const all = await ask({ action: 'list' }, options)
    const found = all.find(one => one.kind === kind && one.name === name)
    if (found !== undefined) return found
    const allowed = all.map(one => `${one.kind} ${one.name}`)
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `${kind} ${JSON.stringify(name)} has left nothing behind, or has a file; left behind: ${allowed.join(', ') || 'nothing'}`,
      { details: { allowed } },
    )
  }

  async function settleRefused(name: string): Promise<void> {
    const aggregate = refusedKey(name)
    const { state } = await aggregates.loadAggregate(aggregate.type, aggregate.id, {})
    const { host, ...others } = parts
    for (const entry of Object.keys(state as RefusedCommands))
      await sendCommand(
        { ...others, host: () => host },
        {
          aggregate,
          command: { type: 'Settle', data: { entry } },
          commandId: createId(),
          metadata: {},
        },
        { timeoutMs: settleTimeoutMs, signal: undefined },
      )
  }

  return {
    list: (options = {}) => ask({ action: 'list' }, options),
    async drop(kind, name, options = {}) {
      const found = await find(kind, name, options)
      await ask({ action: 'drop', kind, name }, options)
      if (kind === 'process') await settleRefused(name)
      return found
    },
    async handOver(kind, name, { to }, options = {}) {
      const found = await find(kind, name, options)
      const [given] = await ask({ action: 'hand-over', kind, name, to }, options)
      return given ?? { ...found, timers: 0, parked: 0 }
    },
  }
}

const add = (sum: LeftBehind, one: LeftBehind): LeftBehind => ({
  ...sum,
  timers: sum.timers + one.timers,
  parked: sum.parked + one.parked,
})
