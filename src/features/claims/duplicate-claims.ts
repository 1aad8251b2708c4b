// Tracks the unique values that a pass or an append found with two holders, until commands have resolved them. It also reports
// aggregates that a check has skipped, and a check that keeps commands waiting.
import type { AggregateBinding } from '../../aggregates/aggregate-host.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { Skipped } from './check-progress.ts'
import type { ClaimLookup, ClaimLookupNeeds } from './claim-lookup.ts'
import type { ClaimReserver } from './claim-reserver.ts'
import { codeOf } from './claims-code.ts'
import { type Marker, type Markers, type Pair, type PassResult, pairsMax } from './pass-marker.ts'
import type { TypeCheck } from './type-check.ts'

/** The interval between checks of the known conflicts. */
const recheckIntervalMs = 5000
/** A check that has not ended after this time is reported. */
const overdueMs = 60_000
/** Replaces `foundBy`, so that no single code clears the pairs of several. */
const severalFinders = 'several'

/** Unique values of a type that two aggregates hold. */
export interface DuplicateClaims {
  readonly type: string
  readonly count: number
  /** Some of the conflicting pairs. */
  readonly holders: readonly Pair[]
  readonly skipped?: Skipped | undefined
  readonly overdue?: ReturnType<TypeCheck['waiting']> | undefined
}

export interface DuplicateClaimsNeeds extends Pick<ClaimLookupNeeds, 'partitionOf'> {
  readonly clock: Clock
  readonly log: Log
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly state: () => ClusterState
}

export interface DuplicateTracker {
  /** Returns the latest known conflicts of the types whose marker this node leads, and refreshes them in the background. */
  duplicateClaims(): readonly DuplicateClaims[]
  /** Adds conflicts that an append or `glyn-node claims` has found to the marker. Never rejects. */
  reportDuplicates(aggregate: AggregateKey, others: readonly AggregateKey[]): Promise<void>
  /** Adds conflicts that a pass has found. */
  report(type: string, pairs: readonly Pair[]): Promise<void>
}

export function trackDuplicateClaims(
  needs: DuplicateClaimsNeeds,
  parts: {
    readonly lookup: Pick<ClaimLookup, 'heldNow'>
    readonly markers: Markers
    readonly reserver: Pick<ClaimReserver, 'countConflicts'>
    readonly allChecks: () => readonly (readonly [string, TypeCheck])[]
    readonly signal: AbortSignal
  },
): DuplicateTracker {
  const { clock, log, partitionOf } = needs
  const { lookup, markers, reserver, allChecks, signal } = parts
  const counting = new Set<string>()

  function ownCode(type: string): string | undefined {
    const binding = needs.aggregates.get(type)
    return binding && codeOf(binding)
  }

  /** Code that spells the values differently, as after a rollback, must leave the pairs to the code that found them. */
  const mayClear = (type: string, { foundBy }: PassResult): boolean =>
    foundBy === undefined || foundBy === ownCode(type)

  /** During a rollout, the leaders of the holders may answer with other code. */
  const mayUpdate = (check: TypeCheck): boolean => check.isTrusted() && needs.state().writes.stop === null

  function countAgain(type: string, check: TypeCheck, { dueAt, pairs: before = [] }: PassResult): void {
    if (counting.has(type)) return
    counting.add(type)
    reserver
      .countConflicts(type)
      .then(found =>
        markers.update(type, ({ result }) => {
          if (result.dueAt !== dueAt || !mayUpdate(check)) return undefined
          const isOwn = mayClear(type, result)
          // The count says nothing about pairs that other code has found, or that were reported since it began.
          const uncounted = without(result.pairs ?? [], isOwn ? [...before, ...found.pairs] : found.pairs)
          const kept = uncounted.slice(0, pairsMax - found.pairs.length)
          return {
            count: found.count + kept.length,
            pairs: [...found.pairs, ...kept],
            foundBy:
              isOwn || kept.length === 0
                ? ownCode(type)
                : found.count === 0
                  ? result.foundBy
                  : severalFinders,
            dueAt: undefined,
          }
        }),
      )
      // The next refresh starts another count.
      .catch((error: unknown) =>
        log.debug({ type }, `claims: the count of duplicate values failed: ${String(error)}`),
      )
      .finally(() => counting.delete(type))
  }

  /** Returns the recorded conflicts that are still unresolved. */
  async function findConflicts([type, check]: readonly [string, TypeCheck]): Promise<
    readonly DuplicateClaims[]
  > {
    if (needs.engine.status(partitionOf(await markers.keyOf(type)))?.role !== 'leader') return []
    const marker = await markers.read(type)
    const { count = 0, pairs = [], dueAt, foundBy } = marker.result
    if (dueAt !== undefined && mayUpdate(check)) countAgain(type, check, marker.result)
    const { holders, isComplete } = await pairsAmong(pairs.flat())
    const unrecorded = count - pairs.length
    const change = (fields: PassResult): Promise<void> =>
      markers.update(type, ({ sequence }) =>
        sequence === marker.sequence && mayUpdate(check) ? fields : undefined,
      )
    const mayClearAll = count > 0 && isComplete && mayClear(type, marker.result)
    if (holders.length > 0) {
      if (foundBy !== ownCode(type) && holders.length >= pairs.length)
        await change({ foundBy: ownCode(type) })
    } else if (unrecorded > 0 || (mayClearAll && pairs.length === pairsMax)) {
      // Only another count can name the conflicts that were not recorded.
      if (dueAt === undefined) await change({ dueAt: marker.sequence })
    } else if (mayClearAll) await change({ count: 0, pairs: [] })
    const skipped = check.skipped()
    if (holders.length + unrecorded + skipped.count === 0) return []
    return [{ type, count: holders.length + unrecorded, holders, skipped }]
  }

  /** Pairs the aggregates again, because two of three holders still conflict when their common partner has let go. */
  async function pairsAmong(
    keys: readonly AggregateKey[],
  ): Promise<{ readonly holders: readonly Pair[]; readonly isComplete: boolean }> {
    let isComplete = true
    // An aggregate that cannot be loaded must not hide the conflicts of others.
    const skip = (error: unknown): readonly string[] => {
      if (!hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) throw error
      isComplete = false
      return []
    }
    const distinct = [...new Map(keys.map(key => [aggregateName(key), key])).values()]
    const held = await Promise.all(
      distinct.map(async key => {
        const definition = needs.aggregates.get(key.type)?.definition
        const claims = definition === undefined ? [] : await lookup.heldNow(definition, key).catch(skip)
        return claims.map(claim => ({ key, claim: claim.normalize() }))
      }),
    )
    const holders = [...Map.groupBy(held.flat(), ({ claim }) => claim).values()].flatMap(
      ([first, ...others]) => (first === undefined ? [] : others.map(({ key }): Pair => [first.key, key])),
    )
    return { holders, isComplete }
  }

  let conflicts: readonly DuplicateClaims[] = []
  let nextCheckAtMs = Number.NEGATIVE_INFINITY

  function refreshConflicts(): void {
    if (clock.now() < nextCheckAtMs || signal.aborted) return
    nextCheckAtMs = Number.POSITIVE_INFINITY
    Promise.all(allChecks().map(findConflicts))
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

  async function report(type: string, pairs: readonly Pair[]): Promise<void> {
    if (pairs.length === 0) return
    const reported = reporting.then(() =>
      markers.update(type, marker => withPairs(marker, pairs, ownCode(type))),
    )
    reporting = Promise.allSettled([reported])
    await reported
  }

  function findOverdue([type, check]: readonly [string, TypeCheck]): readonly DuplicateClaims[] {
    const overdue = check.waiting()
    if (check.isTrusted() || clock.wallTime() < overdue.sinceMs + overdueMs) return []
    return [{ type, count: 0, holders: [], overdue }]
  }

  return {
    duplicateClaims() {
      refreshConflicts()
      return [...conflicts, ...allChecks().flatMap(findOverdue)]
    },
    report,
    async reportDuplicates(aggregate, others) {
      const { type } = aggregate
      await report(
        type,
        others.map((other): Pair => [aggregate, other]),
      ).catch((error: unknown) =>
        log.warn(
          { type, error: String(error) },
          `${aggregateName(aggregate)} shares a unique value, which could not be recorded for \`status\`; run \`glyn-node claims ${type}\``,
        ),
      )
    },
  }
}

function without(pairs: readonly Pair[], others: readonly Pair[]): readonly Pair[] {
  const nameOf = (pair: Pair): string => pair.map(aggregateName).sort().join(' ')
  const known = new Set(others.map(nameOf))
  return pairs.filter(pair => !known.has(nameOf(pair)))
}

function withPairs(
  { sequence, result }: Marker,
  found: readonly Pair[],
  code: string | undefined,
): PassResult | undefined {
  const { count = 0, pairs = [], dueAt } = result
  const added = without(found, pairs)
  if (added.length === 0) return undefined
  const foundBy = pairs.length === 0 || result.foundBy === code ? code : severalFinders
  if (pairs.length + added.length <= pairsMax)
    return { count: count + added.length, pairs: [...pairs, ...added], foundBy }
  // A count finds the conflicts that the marker has no room for.
  return dueAt === undefined ? { dueAt: sequence } : undefined
}
