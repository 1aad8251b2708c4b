// Turns hints into the truth: knows how far every partition is, and hands out committed events in order, each once,
// from the local replica or, without one, from what gossip brought or a replica elsewhere.

import type { Cancel, Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import type { SubscriptionFilter } from '../core/event-filter.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import { type EntryRef, type StoredEvent, toStoredEvents } from '../core/record.ts'
import { isForReaders } from '../core/system-types.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { Entry } from '../raft/entry.ts'
import { mustGoOn } from '../store/event-page.ts'
import { readElsewhere } from '../store/read-elsewhere.ts'
import { decodeRecord } from '../store/record-codec.ts'
import type { Truncation } from '../store/shared-log.ts'
import type { LocalStore } from '../store/store.ts'
import { oncePerTurn } from '../time/waiting.ts'
import { decodeEntries, encodeEntries, type TopicMessage } from './topic-message.ts'

const fetchMethod = 'feed.fetch'
const headsMethod = 'feed.heads'
/** A lost last message is noticed after this long. */
const watchdogMs = 1000
const fetchTimeoutMs = 5000
/** A local replica that is behind is waited for this long, then another is asked. */
const catchUpMs = 500
/** Bytes of entries in one answer to a fetch. */
const fetchBytesMax = 1024 * 1024
/** Events in an answer to a fetch with a filter. */
const fetchEventsMax = 100
/** Entries that the store looks through at once for what a filter lets pass: about a millisecond. */
const filteredEntriesMax = 2000

export interface FeedInit {
  readonly store: LocalStore
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  /** Every data partition. */
  readonly partitions: () => readonly number[]
  /** True when this node holds a replica that follows the log. */
  readonly isLocal: (partition: number) => boolean
  /** Peers that should hold a replica, the likely leader first. */
  readonly replicasOf: (partition: number) => readonly string[]
  /** Throws unless it is one. */
  readonly checkMember: (peerId: string) => void
  readonly isConnected: (peerId: string) => boolean
  /** Who leads a partition, as far as this node knows: told to nodes without a replica together with the heads. */
  readonly leaderOf: (partition: number) => KnownLeader
  readonly onLeader: (partition: number, known: KnownLeader) => void
}

interface KnownLeader {
  /** Peer id. */
  readonly leader: string | null
  readonly term: number
}

export interface Feed {
  heads(): ReadonlyMap<number, number>
  onAdvance(listener: () => void): () => void
  /** How far the local replica's log is committed; 0 without one. */
  readableThrough(partition: number): number
  /**
   * With `filter`, events that it keeps out may be left out, as far as the store can tell them apart at little cost.
   * On a shared store the answer names the entry at `throughIndex`. With the next read it is compared, which throws
   * HISTORY_TRUNCATED when the store has lost it.
   */
  read(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly limit: number
      readonly last?: EntryRef | undefined
      readonly filter?: SubscriptionFilter | undefined
      /** With what glyn-node stores for itself, which readers are not given else. Not on a shared store. */
      readonly withOwn?: boolean | undefined
    },
    options: { readonly signal: AbortSignal },
  ): Promise<{
    readonly events: readonly StoredEvent[]
    readonly throughIndex: number
    readonly last?: EntryRef
  }>
  /** Only on a shared store: asks it for its last indexes. */
  refresh?(): Promise<ReadonlyMap<number, number>>
  /** Only on a shared store: it lost entries. Returns how to stop listening. */
  onTruncated?(listener: (truncation: Truncation) => void): () => void
  /** The partition is committed through this index, also where the replica here is still behind. */
  updateHead(partition: number, index: number): void
  /** The local replica has committed through this index. */
  committed(partition: number, index: number): void
  /** A message of the topic, from a member. */
  receive(message: TopicMessage): void
  start(): void
  stop(): void
}

/** Undefined when no replica can be read now, or a key is not here: `onFailure` learns why, and the caller comes back later. */
export async function unlessPassing<Result>(
  read: () => Promise<Result>,
  {
    signal,
    onFailure,
  }: { readonly signal: AbortSignal; readonly onFailure?: ((error: unknown) => void) | undefined },
): Promise<Result | undefined> {
  try {
    return await read()
  } catch (error) {
    const isPassing = hasCode(
      error,
      'UNAVAILABLE',
      'TIMEOUT',
      'PEER_UNREACHABLE',
      'OUTCOME_UNKNOWN',
      'KEY_UNAVAILABLE',
    )
    if (!signal.aborted && !isPassing) throw error
    onFailure?.(error)
    return undefined
  }
}

/** See {@link unlessPassing}. */
export async function readPage(
  feed: Pick<Feed, 'read'>,
  place: {
    readonly partition: number
    readonly afterIndex: number
    readonly limit: number
    readonly filter?: SubscriptionFilter | undefined
    readonly signal: AbortSignal
  },
  onFailure?: (error: unknown) => void,
): Promise<Awaited<ReturnType<Feed['read']>> | undefined> {
  const { partition, signal, ...range } = place
  return await unlessPassing(() => feed.read(partition, range, { signal }), { signal, onFailure })
}

export function createFeed(init: FeedInit): Feed {
  const { store, rpc, clock, log } = init
  /** Committed in the local replica. */
  const local = new Map<number, number>()
  /** Heard from others. */
  const remoteHeads = new Map<number, number>()
  /** What readers were told. It never goes back, also when a partition becomes local and its replica still catches up. */
  const told = new Map<number, number>()
  const recent = new RecentEntries()
  const listeners = new Set<() => void>()
  const tellListeners = oncePerTurn(clock, () => {
    for (const listener of [...listeners]) listener()
  })
  const notice = (): void => {
    if (listeners.size > 0) tellListeners()
  }
  let cancelWatchdog: Cancel = () => {}
  let watched = 0

  function updateRemoteHead(partition: number, index: number): void {
    if (index <= (remoteHeads.get(partition) ?? 0)) return
    remoteHeads.set(partition, index)
    if (!init.isLocal(partition)) notice()
  }

  function headOf(partition: number): number {
    const here = local.get(partition) ?? 0
    const head = init.isLocal(partition) ? here : Math.max(here, remoteHeads.get(partition) ?? 0)
    const before = told.get(partition) ?? 0
    if (head > before) told.set(partition, head)
    return Math.max(head, before)
  }

  /** Resolves when the local replica has committed beyond `afterIndex`, or soon after, or when the signal is aborted. */
  function whenLocal(partition: number, afterIndex: number, signal: AbortSignal): Promise<void> {
    return new Promise<void>(resolve => {
      const end = (): void => {
        listeners.delete(look)
        cancel()
        signal.removeEventListener('abort', end)
        resolve()
      }
      const look = (): void => {
        if ((local.get(partition) ?? 0) > afterIndex) end()
      }
      const cancel = clock.after(catchUpMs, end)
      listeners.add(look)
      signal.addEventListener('abort', end)
    })
  }

  function readLocal(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly limit: number
      readonly filter?: SubscriptionFilter | undefined
      readonly withOwn?: boolean | undefined
    },
  ): Page {
    const committed = local.get(partition) ?? 0
    const { filter } = range
    // The events of one aggregate have an index.
    const isQuick = filter === undefined || filter.aggregateId !== undefined
    const throughIndex = isQuick ? committed : Math.min(committed, range.afterIndex + filteredEntriesMax)
    const { afterIndex } = range
    if (throughIndex <= afterIndex) return { events: [], throughIndex: afterIndex }
    const page = mustGoOn(store.readPartition(partition, { ...range, throughIndex }), {
      partition,
      afterIndex,
    })
    const events = range.withOwn === true ? page.events : page.events.filter(isForReaders)
    return { events, throughIndex: page.throughIndex }
  }

  async function readRemote(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly limit: number
      readonly filter?: SubscriptionFilter | undefined
      readonly withOwn?: boolean | undefined
    },
    signal: AbortSignal,
  ): Promise<Page> {
    const cached = recent.after(partition, range.afterIndex)
    if (cached.length > 0) return toPage(partition, cached, range)
    const { afterIndex, filter, withOwn } = range
    const request: FetchRequest = { partition, afterIndex, filter, withOwn }
    const body = encodeJson(request)
    let last: unknown
    for (const peerId of init.replicasOf(partition)) {
      if (!init.isConnected(peerId)) continue
      signal.throwIfAborted()
      try {
        const answer = await rpc.request(peerId, fetchMethod, body, { timeoutMs: fetchTimeoutMs, signal })
        const { entries } = decodeEntries(answer)
        if (entries.length > 0) return toPage(partition, entries, range)
      } catch (error) {
        last = error
      }
    }
    const why = last instanceof Error ? `: ${last.message}` : ''
    throw new GlynError(
      'UNAVAILABLE',
      `no replica of partition ${partition} could be read after ${range.afterIndex}${why}`,
      {
        cause: last,
      },
    )
  }

  /** Those that the filter lets pass, and the last one that was looked at, which tells how far the answer goes. */
  function chosenEntries(
    partition: number,
    range: Pick<FetchRequest, 'afterIndex' | 'withOwn'> & { readonly filter: SubscriptionFilter },
  ): readonly Entry[] {
    const page = readLocal(partition, { ...range, limit: fetchEventsMax })
    const log = store.log(partition)
    const entries: Entry[] = []
    let bytes = 0
    for (const index of new Set([...page.events.map(event => event.index), page.throughIndex])) {
      if (bytes >= fetchBytesMax) break
      const [entry] = log.entries(index, index, fetchBytesMax)
      if (entry === undefined) break
      entries.push(entry)
      bytes += entry.payload.length
    }
    return entries
  }

  rpc.serve(fetchMethod, async (from, body) => {
    init.checkMember(from)
    const { partition, afterIndex, filter, withOwn } = decodeJson<FetchRequest>(body)
    const throughIndex = init.isLocal(partition) ? (local.get(partition) ?? 0) : 0
    if (afterIndex >= throughIndex) return encodeEntries({ partition, entries: [] })
    const entries = await readElsewhere(store, () =>
      filter === undefined
        ? store.log(partition).entries(afterIndex + 1, throughIndex, fetchBytesMax)
        : chosenEntries(partition, { afterIndex, filter, withOwn }),
    )
    return encodeEntries({ partition, entries })
  })

  rpc.serve(headsMethod, from => {
    init.checkMember(from)
    const heads = init
      .partitions()
      .filter(init.isLocal)
      .map((partition): HeadRow => {
        const { leader, term } = init.leaderOf(partition)
        return [partition, local.get(partition) ?? 0, leader, term]
      })
    return encodeJson(heads)
  })

  /** Asks one replica holder a second how far it is, in turn; only for partitions that are not held here. */
  function watch(): void {
    const remote = init.partitions().filter(partition => !init.isLocal(partition))
    const peers = [...new Set(remote.flatMap(partition => init.replicasOf(partition)))].filter(
      init.isConnected,
    )
    const peer = peers[watched++ % Math.max(1, peers.length)]
    if (peer === undefined) return
    rpc.request(peer, headsMethod, new Uint8Array(), { timeoutMs: fetchTimeoutMs }).then(
      answer => {
        for (const row of decodeJson<HeadRow[]>(answer)) {
          const [partition, index, leader, term] = row
          updateRemoteHead(partition, index)
          if (leader !== null) init.onLeader(partition, { leader, term })
        }
      },
      (error: unknown) => log.debug({ peer, error: String(error) }, 'feed: a peer did not say how far it is'),
    )
  }

  function scheduleWatchdog(): void {
    cancelWatchdog = clock.after(watchdogMs, () => {
      watch()
      notice()
      scheduleWatchdog()
    })
  }

  return {
    heads: () => new Map(init.partitions().map(partition => [partition, headOf(partition)])),
    onAdvance(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    readableThrough: partition => local.get(partition) ?? 0,
    async read(partition, range, { signal }) {
      if (range.afterIndex >= headOf(partition)) return { events: [], throughIndex: range.afterIndex }
      const hasIt = (): boolean => (local.get(partition) ?? 0) > range.afterIndex
      if (!hasIt() && init.isLocal(partition)) await whenLocal(partition, range.afterIndex, signal)
      return hasIt()
        ? await readElsewhere(store, () => readLocal(partition, range))
        : await readRemote(partition, range, signal)
    },
    updateHead(partition, index) {
      told.set(partition, Math.max(index, told.get(partition) ?? 0))
      notice()
    },
    committed(partition, index) {
      local.set(partition, index)
      store.committed?.(partition, index)
      notice()
    },
    receive(message) {
      for (const { partition, index } of message.heads) updateRemoteHead(partition, index)
      for (const { partition, entries } of message.groups)
        if (!init.isLocal(partition)) recent.add(partition, entries)
    },
    start: scheduleWatchdog,
    stop() {
      cancelWatchdog()
      listeners.clear()
    },
  }
}

/** How far a partition is at a replica, and who leads it as far as that replica knows. */
type HeadRow = [partition: number, index: number, leader: string | null, term: number]

interface Page {
  readonly events: readonly StoredEvent[]
  readonly throughIndex: number
}

interface FetchRequest {
  readonly partition: number
  readonly afterIndex: number
  /** Members of 0.1.0 pass over it, and send all. */
  readonly filter?: SubscriptionFilter | undefined
  /** Only asked by those who know that the order of events is on, and so by nobody while a member of 0.3.0 is there. */
  readonly withOwn?: boolean | undefined
}

/** Whole entries until about `limit` events. */
function toPage(
  partition: number,
  entries: readonly Entry[],
  { limit, withOwn = false }: { readonly limit: number; readonly withOwn?: boolean | undefined },
): Page {
  const events: StoredEvent[] = []
  let throughIndex = 0
  for (const { index, kind, payload } of entries) {
    if (events.length >= limit) break
    if (kind === 'command') {
      const found = toStoredEvents(decodeRecord(payload), { partition, index })
      events.push(...(withOwn ? found : found.filter(isForReaders)))
    }
    throughIndex = index
  }
  return { events, throughIndex }
}

// The last entries that gossip brought, of partitions without a local replica: contiguous runs, bounded.

/** Per partition. A reader that is further behind fetches. */
const entriesMax = 1000
const bytesMax = 1024 * 1024

interface Run {
  entries: Entry[]
  bytes: number
}

class RecentEntries {
  readonly #runs = new Map<number, Run>()

  /** Drops what is known already; what does not join on begins a new run. */
  add(partition: number, entries: readonly Entry[]): void {
    const run = this.#runs.get(partition) ?? { entries: [], bytes: 0 }
    this.#runs.set(partition, run)
    for (const entry of entries) {
      const last = run.entries.at(-1)
      if (last !== undefined && entry.index <= last.index) continue
      if (last !== undefined && entry.index !== last.index + 1) {
        run.entries = []
        run.bytes = 0
      }
      run.entries.push(entry)
      run.bytes += entry.payload.length
    }
    while (run.entries.length > entriesMax || (run.bytes > bytesMax && run.entries.length > 1)) {
      run.bytes -= run.entries.shift()?.payload.length ?? 0
    }
  }

  /** The entries that follow `afterIndex` without a gap; empty when the first of them is not here. */
  after(partition: number, afterIndex: number): readonly Entry[] {
    const entries = this.#runs.get(partition)?.entries ?? []
    const first = entries[0]
    if (first === undefined || first.index > afterIndex + 1) return []
    return entries.slice(afterIndex + 1 - first.index)
  }
}
