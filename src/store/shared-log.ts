// One node's view of the log of a shared store. The store can lose its newest entries, through a failover to a lagging
// standby or the restore of an older copy. It then reuses their indexes, and a reader that knew only its index would
// skip the new entries. Each read therefore starts with the last entry read and compares it, like Raft's consistency
// check.

import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import { isSystemType } from '../core/aggregate/system-types.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import type { SubscriptionFilter } from '../core/events/event-filter.ts'
import { type EntryRef, entryRefOf, type StoredEvent } from '../core/events/record.ts'
import { limits } from '../core/limits.ts'
import type { Log } from '../core/log.ts'
import { sharingNext } from '../time/waiting.ts'
import { wholeEntries } from './event-page.ts'
import type { SharedStore } from './shared-store.ts'

/** The number of entries remembered per partition. A failover loses a few seconds of them. */
const rememberedMax = 1000
/** The number of lost events that are named in a message, and in the node's log. */
const namedMax = 3
const loggedMax = 100

export interface LogRange {
  readonly afterIndex: number
  /** The approximate number of events. */
  readonly limit: number
  /** The entry at `afterIndex`, if the reader remembers it. */
  readonly last?: EntryRef | undefined
  /** Events that do not match may be omitted. */
  readonly filter?: SubscriptionFilter | undefined
}

export interface LogPage {
  /** Whole entries. Without a filter, there is at least one. */
  readonly rows: readonly StoredEvent[]
  /** The last entry that was scanned. */
  readonly last: EntryRef
}

/** The store lost the newest entries of a partition. */
export interface Truncation {
  readonly partition: number
  /** The last surviving entry, as far as this node can determine. */
  readonly keptIndex: number
  /** The last entry that was lost. */
  readonly lostIndex: number
  /** The lost events that this node had read, as `type/id/sequence`. */
  readonly events: readonly string[]
  /** The wall time at which this node noticed the loss. */
  readonly timeMs: number
  /** The wall time at which this node learned of the last lost entry. The loss happened after it. */
  readonly knownMs: number
}

/** An entry that this node has read. */
export interface ReadEntry extends EntryRef {
  /** The wall time of the read. */
  readonly readMs: number
  /** Its first event, as `type/id/sequence`, or null for a system entry. */
  readonly event: string | null
}

export function describeTruncation({ partition, keptIndex, lostIndex, events }: Truncation): string {
  const more = events.length > namedMax ? ` and ${events.length - namedMax} more` : ''
  const named = events.length === 0 ? '' : `, with ${events.slice(0, namedMax).join(', ')}${more}`
  return `the store lost entries ${keptIndex + 1} to ${lostIndex} of partition ${partition}${named}`
}

export interface SharedLog {
  /** Returns the last index known to this node, or 0 for an empty partition. */
  headOf(partition: number): number
  /** Records that an entry exists at this index. */
  learn(partition: number, index: number): void
  /**
   * Resolves with the store's last indexes at some time after the call, once the loss in every partition that shrank
   * has been handled.
   */
  refresh(): Promise<ReadonlyMap<number, number>>
  /** Like `refresh`, but also checks this partition for a loss if it has not shrunk. */
  verify(partition: number): Promise<number>
  /** Refreshes the last indexes and verifies one partition, a different one on each call. */
  poll(): void
  /**
   * Reads the entries after an index. Throws HISTORY_TRUNCATED if the entry at that index was replaced, UNAVAILABLE if
   * the store returns neither it nor a later one, and any error of the store.
   */
  read(partition: number, range: LogRange): Promise<LogPage>
  /** The last loss that this node noticed. */
  truncationOf(partition: number): Truncation | undefined
  /** Returns the newest entry read in each partition. */
  newestRead(): ReadonlyMap<number, ReadEntry>
}

export function createSharedLog(init: {
  readonly store: Pick<SharedStore, 'heads' | 'readLog' | 'readStream' | 'sequences'>
  readonly clock: Clock
  readonly log: Log
  /** Returns all data partitions. */
  readonly partitions: () => readonly number[]
  /** Called when a partition has grown. */
  readonly onHead: (partition: number, index: number) => void
  readonly onTruncated: (truncation: Truncation) => void
  /** The value of `newestRead()` from the node's previous run. */
  readonly newestRead: ReadonlyMap<number, ReadEntry>
}): SharedLog {
  const { store, clock, log } = init
  /** The last indexes, and the wall times at which this node learned of them. */
  const heads = new Map<number, { readonly index: number; readonly timeMs: number }>()
  /** The newest entries that were read, in ascending order. */
  const remembered = new Map<number, ReadEntry[]>()
  const truncations = new Map<number, Truncation>()
  const settling = new Map<number, Promise<void>>()
  /** Counts the calls of `poll`. */
  let turn = 0

  for (const [partition, entry] of init.newestRead) {
    heads.set(partition, { index: entry.index, timeMs: entry.readMs })
    remembered.set(partition, [entry])
  }

  const headOf = (partition: number): number => heads.get(partition)?.index ?? 0

  function learn(partition: number, index: number): void {
    if (index <= headOf(partition)) return
    heads.set(partition, { index, timeMs: clock.wallTime() })
    init.onHead(partition, index)
  }

  const refresh = sharingNext(async (): Promise<ReadonlyMap<number, number>> => {
    const before = new Map(heads)
    const found = await store.heads()
    for (const [partition, { index }] of before)
      if ((found.get(partition) ?? 0) < index) await settle(partition)
    for (const [partition, index] of found) learn(partition, index)
    return found
  })

  async function verify(partition: number): Promise<number> {
    const found = await refresh()
    const newest = remembered.get(partition)?.at(-1)
    if (newest !== undefined && !(await isPresent(partition, newest))) await settle(partition)
    return found.get(partition) ?? 0
  }

  async function isPresent(partition: number, { index, hash }: EntryRef): Promise<boolean> {
    const [row] = await store.readLog(partition, { afterIndex: index - 1, limit: 1 })
    return row?.index === index && entryRefOf(row).hash === hash
  }

  /** Handles a suspected loss. Resolves once its extent is known and reported. */
  function settle(partition: number): Promise<void> {
    const known = settling.get(partition)
    if (known !== undefined) return known
    const settled = findLoss(partition).finally(() => settling.delete(partition))
    settling.set(partition, settled)
    return settled
  }

  async function findLoss(partition: number): Promise<void> {
    const known = heads.get(partition) ?? { index: 0, timeMs: 0 }
    const headIndex = (await store.heads()).get(partition) ?? 0
    const entries = remembered.get(partition) ?? []
    // The two histories agree up to some entry and differ after it, so a binary search works.
    let kept = 0
    for (let end = entries.length; kept < end; ) {
      const middle = (kept + end) >> 1
      const entry = entries[middle]
      if (entry !== undefined && (await isPresent(partition, entry))) kept = middle + 1
      else end = middle
    }
    const lost = entries.splice(kept)
    const isShorter = headIndex < known.index
    if (lost.length === 0 && !isShorter) return
    const firstLost = lost[0]?.index ?? Number.POSITIVE_INFINITY
    const truncation = {
      partition,
      // Unread entries before the first lost one may be lost too.
      keptIndex: Math.min(headIndex, lost.length > 0 ? (entries.at(-1)?.index ?? firstLost - 1) : headIndex),
      lostIndex: (isShorter ? undefined : lost.at(-1)?.index) ?? known.index,
      events: lost.flatMap(({ event }) => event ?? []),
      timeMs: clock.wallTime(),
      knownMs: lost.at(-1)?.readMs ?? known.timeMs,
    }
    truncations.set(partition, truncation)
    heads.set(partition, { index: headIndex, timeMs: clock.wallTime() })
    log.error(
      { partition, events: truncation.events.slice(0, loggedMax) },
      `${describeTruncation(truncation)}: it failed over to a standby that lagged, or an older copy was restored`,
    )
    init.onTruncated(truncation)
  }

  /** Remembers the rows, and detects if one has replaced an entry that was read before. */
  async function remember(partition: number, rows: readonly StoredEvent[]): Promise<void> {
    const known = remembered.get(partition) ?? []
    remembered.set(partition, known)
    const newest = known.at(-1)?.index ?? 0
    const again = rows.findLast(({ index }) => index <= newest)
    const before = known.findLast(({ index }) => index === again?.index)
    if (again !== undefined && before !== undefined && before.hash !== entryRefOf(again).hash) {
      await settle(partition)
      throw new GlynError('UNAVAILABLE', `the store has lost entries of partition ${partition}; read again`)
    }
    if (settling.has(partition)) return
    for (const row of rows) {
      if (row.offset !== 0 || row.index <= newest) continue
      const { aggregateType: type, aggregateId: id, sequence } = row
      const event = isSystemType(type) ? null : `${aggregateName({ type, id })}/${sequence}`
      known.push({ ...entryRefOf(row), readMs: clock.wallTime(), event })
    }
    if (known.length > 2 * rememberedMax) known.splice(0, known.length - rememberedMax)
  }

  /**
   * Reads through the aggregate's stream. Only the entries at both ends of the range are compared with earlier reads.
   */
  async function readAggregate(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly limit: number
      readonly filter: SubscriptionFilter
    },
  ): Promise<LogPage> {
    const { afterIndex, limit, filter } = range
    const aggregate = { type: filter.aggregateTypes?.[0] ?? '', id: filter.aggregateId ?? '' }
    // Take the head first, so that the stream read covers everything up to it.
    const head = headOf(partition)
    const read = (fromSequence: number, count: number) =>
      store.readStream(aggregate, { fromSequence, limit: count })
    let fromSequence = filter.fromSequence ?? 1
    let rows = await read(fromSequence, limit + 1)
    if ((rows[0]?.index ?? Number.POSITIVE_INFINITY) <= afterIndex) {
      fromSequence = await firstSequenceAfter(aggregate, { fromSequence, afterIndex })
      rows = await read(fromSequence, limit + 1)
    }
    const { whole, cut } = wholeEntries(rows, limit)
    rows =
      cut === undefined || whole.length > 0
        ? whole
        : (await read(fromSequence, limits.eventsPerCommandMax)).filter(({ index }) => index === cut)
    const lastIndex = Math.max(rows.at(-1)?.index ?? 0, cut === undefined ? head : 0)
    const edges = await Promise.all(
      [afterIndex, lastIndex].map(index =>
        index === 0 ? [] : store.readLog(partition, { afterIndex: index - 1, limit: 1 }),
      ),
    )
    await remember(partition, edges.flat())
    const last = edges[1]?.[0]
    if (last?.index !== lastIndex)
      throw new GlynError(
        'UNAVAILABLE',
        `the store does not show entry ${lastIndex} of partition ${partition}`,
      )
    return { rows, last: entryRefOf(last) }
  }

  /** A binary search works because indexes increase with sequences. */
  async function firstSequenceAfter(
    aggregate: AggregateKey,
    { fromSequence, afterIndex }: { readonly fromSequence: number; readonly afterIndex: number },
  ): Promise<number> {
    const [last = 0] = await store.sequences([aggregate])
    let low = fromSequence
    let high = last + 1
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      const [event] = await store.readStream(aggregate, { fromSequence: middle, limit: 1 })
      if (event !== undefined && event.index > afterIndex) high = middle
      else low = middle + 1
    }
    return low
  }

  return {
    headOf,
    learn,
    refresh,
    verify,
    poll() {
      const partitions = init.partitions()
      turn += 1
      const partition = partitions[turn % partitions.length]
      const pending = partition === undefined ? refresh() : verify(partition)
      pending.catch((error: unknown) =>
        log.debug({ error: String(error) }, 'store: it did not report its heads'),
      )
    },
    async read(partition, { afterIndex, limit, last, filter }) {
      if (filter?.aggregateId !== undefined)
        return await readAggregate(partition, { afterIndex, limit, filter })
      const isBeginning = afterIndex === 0
      let rows = await store.readLog(partition, {
        afterIndex: isBeginning ? 0 : afterIndex - 1,
        limit: isBeginning ? limit : limit + 1,
        filter,
      })
      // The previous entry alone may fill the page.
      if (rows.at(-1)?.index === afterIndex)
        rows = [...rows, ...(await store.readLog(partition, { afterIndex, limit, filter }))]
      const [before] = rows
      await remember(partition, rows)
      // A reader may remember an entry that was lost before this node started.
      if (
        last?.index === afterIndex &&
        before?.index === afterIndex &&
        entryRefOf(before).hash !== last.hash
      ) {
        throw new GlynError(
          'HISTORY_TRUNCATED',
          `the store lost events: entry ${afterIndex} of partition ${partition} has changed since it was read`,
          { details: { partition, index: afterIndex } },
        )
      }
      const after = isBeginning ? rows : rows.filter(({ index }) => index > afterIndex)
      const end = after.at(-1)
      // An empty result would mean that the reader is caught up, but the store has already reported a later head.
      if (end === undefined || (!isBeginning && before?.index !== afterIndex)) {
        const text = `the store has no entries of partition ${partition} after ${afterIndex} yet`
        throw new GlynError('UNAVAILABLE', text)
      }
      learn(partition, end.index)
      return { rows: after, last: entryRefOf(end) }
    },
    truncationOf: partition => truncations.get(partition),
    newestRead: () =>
      new Map(
        [...remembered].flatMap(([partition, entries]) => {
          const newest = entries.at(-1)
          return newest === undefined ? [] : [[partition, newest] as const]
        }),
      ),
  }
}
