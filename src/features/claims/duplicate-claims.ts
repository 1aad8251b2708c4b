// Tracks the unique values that a reservation pass found with two holders, until commands have resolved them. It also reports
// why there may be more: aggregates that a pass has skipped, and a pass that is overdue.
import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { ClaimLookup, ClaimLookupNeeds } from './claim-lookup.ts'
import {
  type Marker,
  type Markers,
  type Pair,
  type PassResult,
  pairsMax,
  type Skipped,
} from './pass-marker.ts'

/** The interval between checks of the known conflicts. */
const recheckIntervalMs = 5000
/** A pass that has been due for longer than an ordinary rollout is reported. */
const overdueMs = 15 * 60_000

/** Unique values of a type that two aggregates hold. */
export interface DuplicateClaims {
  readonly type: string
  readonly count: number
  /** Some of the conflicting pairs. */
  readonly holders: readonly Pair[]
  readonly skipped?: Skipped | undefined
  readonly overdue?: OverduePass | undefined
}

export interface OverduePass {
  /** Wall-clock time. */
  readonly sinceMs: number
  /** The number of aggregates that it has checked. */
  readonly reserved: number
  /** Undefined if the pass is running. */
  readonly obstacle: string | undefined
}

export interface DuplicateClaimsNeeds extends Pick<ClaimLookupNeeds, 'partitionOf'> {
  readonly clock: Clock
  readonly log: Log
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly engine: Pick<PartitionEngine, 'status'>
}

export interface DuplicateTracker {
  /** Returns the latest known conflicts of the types whose marker this node leads, and refreshes them in the background. */
  duplicateClaims(): readonly DuplicateClaims[]
  /** Adds conflicts that `glyn-node claims` has found to the marker. */
  reportDuplicates(aggregate: AggregateKey, others: readonly AggregateKey[]): Promise<void>
}

export function trackDuplicateClaims(
  needs: DuplicateClaimsNeeds,
  parts: {
    readonly lookup: Pick<ClaimLookup, 'heldNow'>
    readonly markers: Markers
    readonly obstacles: ReadonlyMap<string, string>
    readonly signal: AbortSignal
  },
): DuplicateTracker {
  const { clock, log, partitionOf } = needs
  const { lookup, markers, obstacles, signal } = parts
  const firstSeenAtMs = new Map<string, number>()

  function findOverdue(type: string, result: PassResult): OverduePass | undefined {
    if (!firstSeenAtMs.has(type)) firstSeenAtMs.set(type, clock.wallTime())
    // The marker of a type that has never been checked has no time.
    const { dueAt, cursor, dueSinceMs: sinceMs = firstSeenAtMs.get(type) ?? 0 } = result
    if (dueAt === undefined || clock.wallTime() < sinceMs + overdueMs) return undefined
    return { sinceMs, reserved: cursor?.dueAt === dueAt ? cursor.reserved : 0, obstacle: obstacles.get(type) }
  }

  /** Returns the conflicts of the last pass that are still unresolved. */
  async function findConflicts(type: string): Promise<readonly DuplicateClaims[]> {
    if (needs.engine.status(partitionOf(await markers.keyOf(type)))?.role !== 'leader') return []
    const marker = await markers.read(type)
    const { count = 0, pairs = [], dueAt, skipped } = marker.result
    const holders = await pairsAmong(pairs.flat())
    const unrecorded = count - pairs.length
    if (holders.length === 0 && count > 0 && (unrecorded === 0 || dueAt === undefined))
      // Only another pass can name the conflicts that were not recorded.
      await markers.update(type, ({ sequence }) => {
        if (sequence !== marker.sequence) return undefined
        return unrecorded === 0 ? { count: 0, pairs: [] } : { dueAt: sequence }
      })
    const overdue = findOverdue(type, marker.result)
    if (holders.length + unrecorded === 0 && !skipped?.count && overdue === undefined) return []
    return [{ type, count: holders.length + unrecorded, holders, skipped, overdue }]
  }

  /** Pairs the aggregates again, because two of three holders still conflict when their common partner has let go. */
  async function pairsAmong(keys: readonly AggregateKey[]): Promise<readonly Pair[]> {
    const distinct = [...new Map(keys.map(key => [aggregateName(key), key])).values()]
    const held = await Promise.all(
      distinct.map(async key => {
        const definition = needs.aggregates.get(key.type)?.definition
        const claims = definition === undefined ? [] : await lookup.heldNow(definition, key)
        return claims.map(claim => ({ key, claim: claim.normalize() }))
      }),
    )
    return [...Map.groupBy(held.flat(), ({ claim }) => claim).values()].flatMap(([first, ...others]) =>
      first === undefined ? [] : others.map(({ key }): Pair => [first.key, key]),
    )
  }

  let conflicts: readonly DuplicateClaims[] = []
  let nextCheckAtMs = Number.NEGATIVE_INFINITY

  function refreshConflicts(): void {
    if (clock.now() < nextCheckAtMs || signal.aborted) return
    nextCheckAtMs = Number.POSITIVE_INFINITY
    const types = [...needs.aggregates.values()].flatMap(({ definition }) =>
      definition.claims === undefined ? [] : [definition.type],
    )
    Promise.all(types.map(findConflicts))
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

  /** Reports take turns, because only one of several concurrent changes of a marker succeeds. */
  let reporting: Promise<unknown> = Promise.resolve()

  return {
    duplicateClaims() {
      refreshConflicts()
      return conflicts
    },
    async reportDuplicates(aggregate, others) {
      const found = others.map((other): Pair => [aggregate, other])
      // An unfinished pass refuses the change, and finds the same conflicts itself.
      const reported = reporting.then(() =>
        markers.update(aggregate.type, marker => withPairs(marker, found)),
      )
      reporting = Promise.allSettled([reported])
      await reported
    },
  }
}

export function withPairs({ sequence, result }: Marker, found: readonly Pair[]): PassResult | undefined {
  const { count = 0, pairs = [], dueAt } = result
  const nameOf = (pair: Pair): string => pair.map(aggregateName).sort().join(' ')
  const known = new Set(pairs.map(nameOf))
  const added = found.filter(pair => !known.has(nameOf(pair)))
  if (added.length === 0) return undefined
  if (pairs.length + added.length <= pairsMax)
    return { count: count + added.length, pairs: [...pairs, ...added] }
  // A pass counts the conflicts that the marker has no room for.
  return dueAt === undefined ? { dueAt: sequence } : undefined
}
