// Finds out which values aggregates hold under this node's code, and whether they are reserved. It only reads: from the
// local replica if that is recent enough, and otherwise from the leader.

import { actorName, newActor, replayEvent } from '../../aggregates/aggregate-actor.ts'
import { type AggregateBinding, replayPage } from '../../aggregates/aggregate-code.ts'
import { indexIn, type RegisterEntry, remainingHolders } from '../../aggregates/claim-holders.ts'
import { claimAggregate } from '../../aggregates/claims.ts'
import { definitionName } from '../../aggregates/code-calls.ts'
import type { LoadedState } from '../../aggregates/journal.ts'
import { createLeaderReads, type LeaderReadNeeds } from '../../aggregates/leader-reads.ts'
import { createLocalHistory } from '../../aggregates/local-history.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { type Holder, heldBy, isAmong } from '../../core/aggregate/claims.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import type { Feed } from '../../pubsub/feed.ts'
import { requireProgress } from '../../store/event-page.ts'
import { beginnings } from '../../store/removed-events.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { LocalStore } from '../../store/store.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import { type CodeGuard, unguarded } from '../../time/code-guard.ts'

const askTimeoutMs = 5000
const pageEvents = 500
const registerBinding: AggregateBinding = { definition: claimAggregate, definitionId: '' }

export interface ClaimLookupNeeds extends LeaderReadNeeds {
  readonly clock: Clock
  readonly store: LocalStore
  readonly cipher: SubjectCipher
  readonly feed: Pick<Feed, 'heads' | 'read' | 'readableThrough'>
  readonly logCopy: () => { head(partition: number, signal: AbortSignal): Promise<number> }
  readonly codeGuard: CodeGuard
  readonly dataPartitions: () => readonly number[]
  readonly registersOf: (claim: string) => Promise<readonly string[]>
}

export interface ClaimLookup {
  load(key: AggregateKey): Promise<Pick<LoadedState, 'sequence' | 'state'>>
  /** Returns the aggregate's claims as its leader sees them. An ended aggregate holds none. */
  heldNow(definition: AnyAggregate, key: AggregateKey): Promise<readonly string[]>
  /** Returns positions that cover everything acknowledged before the call. */
  heads(): Promise<Positions>
  /** Yields, page by page, the aggregates of the type that a range of the log changes, or removes from a register. */
  changedIn(
    type: string,
    range: { readonly partition: number; readonly afterIndex: number; readonly throughIndex: number },
  ): AsyncGenerator<{ readonly keys: readonly AggregateKey[]; readonly throughIndex: number }>
  /**
   * Returns the aggregate's values whose registers do not name it, or null if this code cannot load it. Both are read at
   * `heads` or later, so a value that is changing hands may be among them.
   */
  unreservedOf(
    binding: AggregateBinding,
    key: AggregateKey,
    heads: Positions,
  ): Promise<readonly string[] | null>
  /** Whether the aggregate still holds one of these values after the leaders have confirmed that it is not reserved. */
  confirm(binding: AggregateBinding, key: AggregateKey, claims: readonly string[]): Promise<boolean>
}

export function createClaimLookup(needs: ClaimLookupNeeds, signal: AbortSignal): ClaimLookup {
  const { clock, feed, codeGuard } = needs
  const reads = createLeaderReads(needs)
  const histories = {
    application: createLocalHistory(needs),
    // The guard would cost more than the rest of a register's load.
    registers: createLocalHistory({ ...needs, codeGuard: unguarded }),
  }
  const deadline = { timeoutMs: askTimeoutMs, signal }
  const load = (key: AggregateKey) => reads.load(key, deadline)
  const entryOf = async (id: string) =>
    (await load({ type: claimAggregate.type, id })).state as RegisterEntry | null

  function claimsIn(definition: AnyAggregate, holder: Holder): Promise<readonly string[]> {
    const { id, sequence } = holder
    const name = () => ({
      definition: definitionName(definition.type),
      id,
      input: 'claims',
      dataId: String(sequence),
    })
    return codeGuard.queue(() => codeGuard.call(name, () => heldBy(definition, holder)))
  }

  /** Replays the events with this node's code, because the leader may run other code. Without `heads`, it reads the latest. */
  async function replay(binding: AggregateBinding, key: AggregateKey, heads?: Positions): Promise<Holder> {
    const partition = needs.partitionOf(key)
    const history = binding === registerBinding ? histories.registers : histories.application
    const init = { key, ...binding, partition, term: 0 }
    const throughIndex = feed.readableThrough(partition)
    const isLocal = () =>
      feed.readableThrough(partition) >= (heads?.get(partition) ?? Number.POSITIVE_INFINITY)
    let actor: Awaited<ReturnType<typeof history.load>>
    try {
      if (isLocal()) actor = await history.load(init, { throughIndex, isWanted: () => !signal.aborted })
    } catch (error) {
      // The leader fetches the key.
      if (!hasCode(error, 'KEY_UNAVAILABLE')) throw error
    }
    // The replica may have moved away during the load.
    if (actor === undefined || !isLocal()) {
      const remote = newActor(init, undefined)
      for (let isCut = true; isCut;) {
        const range = { fromSequence: remote.committedSequence + 1, limit: Number.MAX_SAFE_INTEGER }
        const page = await reads.loadEvents(key, range, deadline)
        replayPage(codeGuard, binding.definition, page.events, event => replayEvent(remote, event))
        isCut = page.isCut
      }
      actor = remote
    }
    const { committedState: state, committedSequence: sequence, removedSequence } = actor
    return { id: key.id, state, sequence: sequence === removedSequence ? 0 : sequence }
  }

  async function isNamed(key: AggregateKey, claim: string, heads?: Positions): Promise<boolean> {
    for (const id of await needs.registersOf(claim)) {
      const { state } = await replay(registerBinding, { type: claimAggregate.type, id }, heads)
      const entry = state as RegisterEntry | null
      if (entry === null) continue
      if (indexIn(entry, key) >= 0) return true
      const holds = async (holder: AggregateKey) => actorName(holder) === actorName(key)
      if ((await remainingHolders(entry, { holds, entryOf })) !== undefined) return true
    }
    return false
  }

  /** Returns the aggregates that a register named before this event. Other code may have answered that they have let go. */
  async function namedBefore({ aggregateId: id, sequence }: StoredEvent): Promise<readonly AggregateKey[]> {
    const range = { fromSequence: sequence - 1, limit: 1 }
    const { events } = await reads.loadEvents({ type: claimAggregate.type, id }, range, deadline)
    const named: AggregateKey[] = []
    const holds = async (holder: AggregateKey) => named.push(holder) < 0
    for (const { data } of events)
      await remainingHolders(JSON.parse(data) as RegisterEntry, { holds, entryOf })
    return named
  }

  return {
    load,
    async heldNow(definition, key) {
      const { hasEnded, ...loaded } = await load(key)
      return hasEnded === true ? [] : await claimsIn(definition, { id: key.id, ...loaded })
    },
    async heads() {
      const headOf = async (partition: number) =>
        [partition, await needs.logCopy().head(partition, signal)] as const
      return new Map(await Promise.all(needs.dataPartitions().map(headOf)))
    },
    async *changedIn(type, range) {
      const { partition } = range
      const filter = { aggregateTypes: [type, claimAggregate.type] }
      const read = async (afterIndex: number) =>
        requireProgress(
          await feed.read(partition, { afterIndex, limit: pageEvents, filter, withOwn: true }, { signal }),
          {
            partition,
            afterIndex,
          },
        )
      const seen = new Set<string>()
      for await (const page of scanPages(read, { ...range, clock, signal })) {
        const events = page.events.filter(({ index }) => index <= range.throughIndex)
        const replaced = events.filter(one => one.aggregateType === claimAggregate.type && one.sequence > 1)
        const keys = [
          ...(range.afterIndex === 0 ? beginnings(events) : events).map(one => ({
            type: one.aggregateType,
            id: one.aggregateId,
          })),
          ...(await Promise.all(replaced.map(namedBefore))).flat(),
        ].filter(key => key.type === type && !seen.has(key.id) && seen.add(key.id))
        // An aggregate begins only once, so a scan of the whole log needs no memory of earlier pages.
        if (range.afterIndex === 0) seen.clear()
        yield { keys, throughIndex: Math.min(page.throughIndex, range.throughIndex) }
      }
    },
    async unreservedOf(binding, key, heads) {
      try {
        const unreserved = []
        for (const claim of await claimsIn(binding.definition, await replay(binding, key, heads)))
          if (!(await isNamed(key, claim, heads))) unreserved.push(claim)
        return unreserved
      } catch (error) {
        if (hasCode(error, 'AGGREGATE_FAILED')) return null
        throw error
      }
    },
    async confirm(binding, key, claims) {
      for (const claim of claims)
        if (
          !(await isNamed(key, claim)) &&
          isAmong(await claimsIn(binding.definition, await replay(binding, key)), claim)
        )
          return true
      return false
    },
  }
}
