// Finds out which values aggregates hold and whether they are reserved. It only reads, and asks the aggregates' leaders.

import { indexIn, type RegisterEntry } from '../../aggregates/claim-holders.ts'
import { claimAggregate } from '../../aggregates/claims.ts'
import { definitionName } from '../../aggregates/code-calls.ts'
import type { LoadedState } from '../../aggregates/journal.ts'
import { createLeaderReads, type LeaderReadNeeds } from '../../aggregates/leader-reads.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { heldBy, isAmong } from '../../core/aggregate/claims.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { LocalStore } from '../../store/store.ts'
import { type CodeGuard, unguarded } from '../../time/code-guard.ts'

/** The sample size. If one aggregate in ten is unreserved, a sample rarely misses that. */
const sampleSize = 32
/** The part of the sample that is chosen by id, because long stretches of a log may lack the type. */
const byIdMax = 16
/** The number of positions per partition at which the rest is sampled, to cover old and new aggregates. */
const samplePointsMax = 4
const askTimeoutMs = 5000

export interface ClaimLookupNeeds extends LeaderReadNeeds {
  readonly store: Pick<LocalStore, 'aggregates'>
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly codeGuard?: CodeGuard
  readonly dataPartitions: () => readonly number[]
  readonly registersOf: (claim: string) => Promise<readonly string[]>
}

export interface ClaimLookup {
  load(key: AggregateKey): Promise<Pick<LoadedState, 'sequence' | 'state'>>
  /** Returns the aggregate's claims as its leader sees them. An ended aggregate holds none. */
  heldNow(definition: AnyAggregate, key: AggregateKey): Promise<readonly string[]>
  /** Returns some aggregates of the type. */
  sample(type: string): Promise<readonly AggregateKey[]>
  /**
   * Returns one of the aggregates that holds an unreserved value, if any does. With `mustBeNamed`, a register that names
   * only other aggregates does not count.
   */
  findUnreserved(
    definition: AnyAggregate,
    keys: readonly AggregateKey[],
    options: { readonly mustBeNamed: boolean },
  ): Promise<AggregateKey | undefined>
}

export function createClaimLookup(needs: ClaimLookupNeeds, signal: AbortSignal): ClaimLookup {
  const { feed, codeGuard = unguarded } = needs
  const reads = createLeaderReads(needs)
  const load = (key: AggregateKey) => reads.load(key, { timeoutMs: askTimeoutMs, signal })

  /** Samples the first aggregates by id, and others from the start, the middle and the end of each partition. */
  async function sample(type: string): Promise<readonly AggregateKey[]> {
    const heads = feed.heads()
    const byId = needs.store.aggregates({ type, limit: byIdMax })
    const found = new Map<string, AggregateKey>(byId.map(({ id }) => [id, { type, id }]))
    for (let round = 0; round < samplePointsMax; round += 1)
      for (const partition of needs.dataPartitions()) {
        const head = heads.get(partition)
        if (head === undefined)
          throw new GlynError('UNAVAILABLE', `the head of partition ${partition} is not known yet`)
        const afterIndex = Math.floor((head * ((partition + round) % samplePointsMax)) / samplePointsMax)
        const range = { afterIndex, limit: 1, filter: { aggregateTypes: [type] } }
        const { events } = await feed.read(partition, range, { signal })
        const first = events.find(({ aggregateType }) => aggregateType === type)
        if (first !== undefined) found.set(first.aggregateId, { type, id: first.aggregateId })
        if (found.size === sampleSize) return [...found.values()]
      }
    return [...found.values()]
  }

  async function heldNow(definition: AnyAggregate, key: AggregateKey): Promise<readonly string[]> {
    const { hasEnded, ...loaded } = await load(key)
    const call = {
      definition: definitionName(key.type),
      id: key.id,
      input: 'claims',
      dataId: String(loaded.sequence),
    }
    return hasEnded === true
      ? []
      : codeGuard.run(
          () => call,
          () => heldBy(definition, { id: key.id, ...loaded }),
        )
  }

  async function isReserved(
    definition: AnyAggregate,
    key: AggregateKey,
    mustBeNamed: boolean,
  ): Promise<boolean> {
    const covers = (entry: RegisterEntry | null): boolean =>
      entry !== null && (!mustBeNamed || entry.overflow !== undefined || indexIn(entry, key) >= 0)
    try {
      for (const claim of await heldNow(definition, key)) {
        const registers = await needs.registersOf(claim)
        const entries = await Promise.all(registers.map(id => load({ type: claimAggregate.type, id })))
        if (entries.some(({ state }) => covers(state as RegisterEntry | null))) continue
        // The value may have changed hands since the first read.
        if (isAmong(await heldNow(definition, key), claim)) return false
      }
    } catch (error) {
      // A broken aggregate is no evidence either way, and its error is reported when it is loaded.
      if (!hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) throw error
    }
    return true
  }

  return {
    load,
    heldNow,
    sample,
    async findUnreserved(definition, keys, { mustBeNamed }) {
      const answers = await Promise.all(keys.map(key => isReserved(definition, key, mustBeNamed)))
      return keys[answers.indexOf(false)]
    },
  }
}
