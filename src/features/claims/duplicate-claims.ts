// Tracks the unique values that a reservation pass found with two holders, until commands have resolved them.
import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { isAmong } from '../../core/aggregate/claims.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { ClaimLookup, ClaimLookupNeeds } from './claim-lookup.ts'
import type { ClaimReserver } from './claim-reserver.ts'
import { isPassUnfinished, markerCommand, markerOf, type Pair, type PassResult } from './pass-marker.ts'

/** The interval between checks of the known conflicts. */
const recheckIntervalMs = 5000

/** Unique values of a type that two aggregates hold. */
export interface DuplicateClaims {
  readonly type: string
  readonly count: number
  /** Some of the conflicting pairs. */
  readonly holders: readonly Pair[]
}

export interface DuplicateClaimsNeeds extends Pick<ClaimLookupNeeds, 'partitionOf' | 'host' | 'registersOf'> {
  readonly clock: Clock
  readonly log: Log
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly engine: Pick<PartitionEngine, 'status'>
}

/** Returns a function that reports the latest known conflicts, and refreshes them in the background. */
export function trackDuplicateClaims(
  needs: DuplicateClaimsNeeds,
  parts: {
    readonly lookup: Pick<ClaimLookup, 'sequenceOf' | 'heldNow'>
    readonly send: ClaimReserver['send']
    /** Starts a new check of the type, which finishes the pass that its marker shows. */
    readonly restartCheck: (definition: AnyAggregate) => void
    readonly signal: AbortSignal
  },
): () => readonly DuplicateClaims[] {
  const { clock, log, partitionOf } = needs
  const { lookup, send, signal } = parts

  /** Returns the conflicts of the last pass that are still unresolved. */
  async function findConflicts(definition: AnyAggregate): Promise<readonly DuplicateClaims[]> {
    const { type } = definition
    const marker = await markerOf(needs.registersOf, type)
    const partition = partitionOf(marker)
    if (needs.engine.status(partition)?.role !== 'leader') return []
    const { state } = await needs.host().load(partition, marker)
    const { count = 0, pairs = [] } = (state ?? {}) as PassResult
    const isUnresolved = await Promise.all(pairs.map(holdSameValue))
    const holders = pairs.filter((_, at) => isUnresolved[at])
    const solved = pairs.length - holders.length
    if (count - solved === 0) return []
    // The remaining conflicts were not recorded, so run another pass.
    if (holders.length === 0) {
      const after = await lookup.sequenceOf(marker)
      if (!isPassUnfinished(after)) await send(marker, markerCommand(marker, after))
      parts.restartCheck(definition)
    }
    return [{ type, count: count - solved, holders }]
  }

  async function holdSameValue(pair: Pair): Promise<boolean> {
    const [one = [], other = []] = await Promise.all(
      pair.map(async key => {
        const definition = needs.aggregates.get(key.type)?.definition
        return definition === undefined ? [] : await lookup.heldNow(definition, key)
      }),
    )
    return one.some(claim => isAmong(other, claim))
  }

  let conflicts: readonly DuplicateClaims[] = []
  let nextCheckAtMs = Number.NEGATIVE_INFINITY

  function refreshConflicts(): void {
    if (clock.now() < nextCheckAtMs || signal.aborted) return
    nextCheckAtMs = Number.POSITIVE_INFINITY
    const definitions = [...needs.aggregates.values()].flatMap(({ definition }) =>
      definition.claims === undefined ? [] : [definition],
    )
    Promise.all(definitions.map(findConflicts))
      .then(
        found => {
          conflicts = found.flat()
        },
        // Keep the previous result until the next check.
        (error: unknown) => log.debug({}, `claims: the check for duplicate values failed: ${String(error)}`),
      )
      .finally(() => {
        nextCheckAtMs = clock.now() + recheckIntervalMs
      })
  }

  return () => {
    refreshConflicts()
    return conflicts
  }
}
