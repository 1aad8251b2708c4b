// Events that are gone: each replica tells its store of every committed event that says so. That event is the only truth. How far the log was
// looked through is kept now and then; after a crash the same is told again.
import type { Clock } from '../../core/clock.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Log } from '../../core/log.ts'
import { removedEventType } from '../../core/system-types.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { RaftEngine } from '../../partition/raft-engine.ts'
import { readElsewhere } from '../../store/read-elsewhere.ts'
import { removalsOf, removingTypes } from '../../store/removed-events.ts'
import type { LocalStore } from '../../store/store.ts'
import { createOneAtATime, nextTurn, pause, repeat } from '../../time/waiting.ts'

const lookMethod = 'removals.look'
/** Replicas that did not hear of a removal find it after this long. */
const lookEveryMs = 60_000
/** After a start: a node that was away, or is new, has heard of none, and catches up meanwhile. */
const earlyLooksMs = [1000, 2000, 4000, 8000, 12_000, 16_000, 24_000, 32_000, 45_000]
/** A replica hears of a removal a moment before it is committed there. */
const commitMsMax = 5000
const commitLookMs = 20
/** One look stops the node for some milliseconds. */
const entriesPerLook = 5000
/** The store takes some tens at a time. */
const marksAtOnce = 50
/** So many entries are looked through again after a restart at most. */
const unkeptEntriesMax = 50_000

interface Place {
  readonly index: number
  /** Of the entry there: it counts in no other history. */
  readonly hash: string
}

interface LookRequest {
  readonly partition: number
  readonly index: number
  /** Only the entry at `index` is urgent. Releases up to 0.4.0 ignore this and scan up to their commit index. */
  readonly isSingle?: boolean
}

export interface RemovalMarks {
  /** Resolves when the events that are gone through this entry are gone on every replica that answers; on the others it will be so soon. */
  tell(partition: number, index: number): Promise<void>
  /** The same for the removal in this one entry. It does not wait for a scan of the entries before it, which takes seconds on a busy node. */
  tellEntry(partition: number, index: number): Promise<void>
  /** Tells the store of all that is committed, and resolves with the index that it has come to. */
  look(partition: number): Promise<number>
  start(): void
  stop(): void
}

const settingOf = (partition: number): string => `removals/${partition}`

export function createRemovalMarks(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly store: Pick<
    LocalStore,
    | 'settings'
    | 'write'
    | 'log'
    | 'readPartition'
    | 'readAggregate'
    | 'fetch'
    | 'removeEvents'
    | 'eventKinds'
    | 'archivable'
  >
  readonly engine: Pick<RaftEngine, 'status'>
  readonly dataPartitions: () => readonly number[]
  /** Peer ids of those that have, or get, the log of the partition. */
  readonly replicasOf: (partition: number) => readonly string[]
  /** Throws unless it is one. */
  readonly checkMember: (peerId: string) => void
}): RemovalMarks {
  const { self, rpc, clock, log, store, engine } = init
  const places = new Map<number, number>()
  const kept = new Map<number, number>()
  const turns = createOneAtATime()
  const over = new AbortController()
  let cancel = (): void => {}

  /** Committed, and in the store: a replica hears of a commit before it has written the entry. */
  function readableIndexOf(partition: number): number {
    const { commitIndex = 0, durableIndex = 0 } = engine.status(partition) ?? {}
    return Math.min(commitIndex, durableIndex)
  }

  /** A log that was given up, or another one, is looked through from its beginning. What was left to an archive was looked through before. */
  function placeOf(partition: number): number {
    const known = places.get(partition)
    if (known !== undefined && known <= readableIndexOf(partition)) return known
    const first = store.archivable?.lastArchived(partition)?.lastIndex ?? 0
    const text = store.settings().get(settingOf(partition))
    if (text === undefined) return first
    const { index, hash } = JSON.parse(text) as Place
    const isSame = index > first && index <= readableIndexOf(partition) && hashAt(partition, index) === hash
    return isSame ? index : first
  }

  const hashAt = (partition: number, index: number): string | undefined => {
    const hash = store.log(partition).hash(index)
    return hash === undefined ? undefined : Buffer.from(hash).toString('base64url')
  }

  async function keep(partition: number, index: number): Promise<void> {
    const hash = hashAt(partition, index)
    if (hash === undefined) return
    kept.set(partition, index)
    const place: Place = { index, hash }
    const settings = { [settingOf(partition)]: JSON.stringify(place) }
    await store.write({ partitions: [], snapshots: [], settings })
  }

  /** Marks the removals in one page of the range, and returns where that page ends. */
  async function markPage(partition: number, afterIndex: number, throughIndex: number) {
    const range = { afterIndex, throughIndex, limit: marksAtOnce, filter: { eventTypes: removingTypes } }
    const page = await readElsewhere(store, () => store.readPartition(partition, range))
    const removals = await readElsewhere(store, () => page.events.flatMap(one => removalsOf(one, store)))
    for (let at = 0; at < removals.length; at += marksAtOnce)
      await store.removeEvents(partition, removals.slice(at, at + marksAtOnce))
    return { throughIndex: page.throughIndex, hasRemovals: removals.length > 0 }
  }

  async function lookAt(partition: number): Promise<void> {
    let afterIndex = placeOf(partition)
    let hasRemoved = false
    // The end is fixed now. On a busy node, a scan that followed the commit index might never finish.
    const endIndex = readableIndexOf(partition)
    for (;;) {
      const throughIndex = Math.min(endIndex, readableIndexOf(partition), afterIndex + entriesPerLook)
      if (throughIndex <= afterIndex || over.signal.aborted) break
      const page = await markPage(partition, afterIndex, throughIndex)
      hasRemoved ||= page.hasRemovals
      if (page.throughIndex <= afterIndex) break
      afterIndex = page.throughIndex
      places.set(partition, afterIndex)
      await nextTurn(clock)
    }
    if (hasRemoved || afterIndex - (kept.get(partition) ?? 0) > unkeptEntriesMax)
      await keep(partition, afterIndex)
  }

  async function lookAtAll(): Promise<void> {
    const hasAny = store.eventKinds().some(({ eventType }) => eventType === removedEventType)
    for (const partition of init.dataPartitions()) {
      if (over.signal.aborted) return
      // Nothing that is committed now is such an event.
      if (!hasAny) places.set(partition, readableIndexOf(partition))
      else await lookAt(partition)
    }
  }

  async function lookHere({ partition, index, isSingle }: LookRequest): Promise<void> {
    for (const untilMs = clock.now() + commitMsMax; readableIndexOf(partition) < index; ) {
      if (clock.now() >= untilMs || over.signal.aborted) return
      await pause(clock, commitLookMs, over.signal)
    }
    if (isSingle === true) await markPage(partition, index - 1, index)
    else await turns.run(() => lookAt(partition))
  }

  rpc.serve(lookMethod, async (from, body) => {
    init.checkMember(from)
    await lookHere(decodeJson<LookRequest>(body))
    return encodeJson(null)
  })

  async function tellReplicas(request: LookRequest): Promise<void> {
    const { partition, index } = request
    const telling = init
      .replicasOf(partition)
      .map(peerId =>
        peerId === self
          ? lookHere(request)
          : rpc.request(peerId, lookMethod, encodeJson(request), { timeoutMs: commitMsMax }),
      )
    for (const told of await Promise.allSettled(telling))
      if (told.status === 'rejected')
        log.debug({ partition, index, error: String(told.reason) }, 'removed events: a replica follows later')
  }

  return {
    tell: (partition, index) => tellReplicas({ partition, index }),
    tellEntry: (partition, index) => tellReplicas({ partition, index, isSingle: true }),
    async look(partition) {
      await turns.run(() => lookAt(partition))
      return placeOf(partition)
    },
    start() {
      const look = async (): Promise<void> => {
        try {
          await turns.run(lookAtAll)
        } catch (error) {
          if (over.signal.aborted) return
          const text = 'removed events: the log cannot be looked through; tried again in a minute'
          log.warn({ error: String(error) }, text)
        }
      }
      clock.soon(() => void look())
      const ends = [
        ...earlyLooksMs.map(ms => clock.after(ms, () => void look())),
        repeat(clock, lookEveryMs, look),
      ]
      cancel = () => ends.forEach(end => void end())
    },
    stop() {
      over.abort()
      cancel()
    },
  }
}
