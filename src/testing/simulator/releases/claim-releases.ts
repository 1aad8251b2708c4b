// Deploys releases whose claims differ: none at first, then a `claims` that finds nothing, and then the real rule behind the
// same `claims`. Aggregates may come to share a value until the last release runs everywhere and its pass has ended.
import { claimAggregate } from '../../../aggregates/claims.ts'
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { unnotedPrefix } from '../../../features/claims/index.ts'
import type { AggregateHistory } from '../checks/commit-oracle.ts'
import type { SimulationRun } from '../simulation-run.ts'
import type { Fleet } from '../world/fleet.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import { createRollouts } from './rollouts.ts'

export interface ClaimReleases {
  /** Returns the aggregates that a node loads. Call it once for each start. */
  load(peerId: string): readonly AnyAggregate[]
  start(): void
  committed(history: AggregateHistory): void
  /** Describes why a command may still take a value that another aggregate holds, or returns null. */
  findUnfinished(): string | null
}

/** The source of `claims` is the same for every rule, and the source of `apply` is not. */
const withRule = (definition: AnyAggregate, rule: NonNullable<AnyAggregate['claims']>): AnyAggregate => ({
  ...definition,
  claims: (state, id) => rule(state, id),
})

const releases: readonly ((definition: AnyAggregate) => AnyAggregate)[] = [
  ({ claims: _claims, claimsOnce: _claimsOnce, ...definition }) => definition,
  definition => ({
    ...withRule(definition, () => []),
    apply: (state, event) => definition.apply(state, event),
  }),
  definition => withRule(definition, definition.claims ?? (() => [])),
]

const hasNotedItsCode = ({ state, disk }: SimulatedNode): boolean =>
  state === 'ready' &&
  [...disk.durable.settings()].every(([name, code]) => !name.startsWith(unnotedPrefix) || code === '')

export function createClaimReleases({ init, time, trace }: SimulationRun, fleet: () => Fleet): ClaimReleases {
  const { plan, aggregates } = init
  const types = aggregates.filter(({ claims }) => claims !== undefined).length
  if (plan.claimReleases !== true || types === 0)
    return { load: () => aggregates, start() {}, committed() {}, findUnfinished: () => null }

  // A rollout only needs one distinct list for each release.
  const lists = releases.map((): readonly never[] => [])
  const rollouts = createRollouts({
    releases: lists,
    time,
    trace,
    fleet,
    dice: init.dice.apart('claim releases'),
  })
  /** For each marker, whether it has no pass due or under way. */
  const markers = new Map<string, boolean>()
  let isSettled = false

  return {
    load(peerId) {
      const release = releases[lists.indexOf(rollouts.load(peerId) as never[])]
      return aggregates.map(one => (one.claims === undefined || release === undefined ? one : release(one)))
    },
    start: () => rollouts.start(0.6 * plan.faultsMs),
    committed({ key, states }) {
      const state = states.at(-1) as {
        readonly type?: string
        readonly code?: string
        readonly dueAt?: number
      }
      if (key.type === claimAggregate.type && state.type === key.type)
        markers.set(key.id, state.code !== undefined && state.dueAt === undefined)
    },
    findUnfinished() {
      const deploying = rollouts.findUnfinished()
      if (deploying !== null) return deploying
      const isNoted = fleet().present().every(hasNotedItsCode)
      isSettled ||= isNoted && markers.size >= types && [...markers.values()].every(Boolean)
      return isSettled ? null : 'a reservation pass has not ended'
    },
  }
}
