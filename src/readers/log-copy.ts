// Reads the raw log entries of any partition for backups, from whichever node holds them. It reads only committed
// entries, verifies their hash chain and falls back to another replica if one is damaged.

import type { AggregateHost } from '../aggregates/aggregate-host.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError, isGlynError } from '../core/errors.ts'
import { HistoryOffloaded, isLostInArchive } from '../core/history-offloaded.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import type { Gap } from '../features/backup/backup-contents.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { decodeEntries, encodeEntries } from '../pubsub/topic-message.ts'
import { type Entry, genesisHash, isKnownHash } from '../raft/entry.ts'
import type { LeaderWait } from '../registry/leader-wait.ts'
import type { Router } from '../registry/router.ts'
import type { RaftEngine } from '../replication/raft-engine.ts'
import { hashEntry } from '../store/hash-entry.ts'
import type { LocalStore } from '../store/store.ts'
import { nextTurn, pause } from '../time/waiting.ts'

const headMethod = 'log.head'
const entriesMethod = 'log.entries'
const lostMethod = 'log.lost'
const headTimeoutMs = 10_000
const fetchTimeoutMs = 5000
/** The page size in bytes. A page fits in one frame and blocks this thread only briefly. */
const pageBytes = 512 * 1024
/** Reading fails after no replica of a partition has been readable for this long. */
const readTimeoutMs = 30_000
const retryMs = 200

export interface LogCopyInit {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly engine: RaftEngine
  readonly store: Pick<LocalStore, 'fetch'>
  readonly host: AggregateHost
  readonly router: Router
  readonly leaderWait: LeaderWait
  /** Throws unless the peer is a member. */
  readonly checkMember: (peerId: string) => void
  readonly isConnected: (peerId: string) => boolean
  /** True when this node holds a replica that follows the log. */
  readonly isLocal: (partition: number) => boolean
  /** Peers that should hold a replica, the likely leader first. */
  readonly replicasOf: (partition: number) => readonly string[]
}

export interface LogCopy {
  /** Returns a committed index that covers everything acknowledged before the call. Throws UNAVAILABLE. */
  head(partition: number, signal: AbortSignal): Promise<number>
  /**
   * Yields pages of the committed entries up to `throughIndex`, verified by the hash chain. Starts after the entry
   * `after`, or at the beginning. Throws UNAVAILABLE if no replica is readable for 30 seconds, and STORE_CORRUPT if all
   * readable ones are damaged. With `onGap`, entries that every replica has offloaded to a damaged part of the archive
   * are reported and skipped.
   */
  entries(
    partition: number,
    throughIndex: number,
    signal: AbortSignal,
    after?: Pick<Entry, 'index' | 'hash'>,
    onGap?: (gap: Gap) => void,
  ): AsyncGenerator<readonly Entry[]>
  /**
   * Returns false if the log has lost this entry or has a different one at its index. Throws UNAVAILABLE if no replica
   * answers.
   */
  has(partition: number, entry: Pick<Entry, 'index' | 'hash'>, signal: AbortSignal): Promise<boolean>
}

export function createLogCopy(init: LogCopyInit): LogCopy {
  const { self, rpc, clock, log, engine, host, router, leaderWait } = init

  function localEntries(partition: number, range: Range): readonly Entry[] {
    if (!init.isLocal(partition)) return []
    const to = Math.min(range.throughIndex, engine.status(partition)?.commitIndex ?? 0)
    if (to <= range.afterIndex) return []
    try {
      return engine.group(partition)?.entries(range.afterIndex + 1, to, pageBytes) ?? []
    } catch (error) {
      // The entries before an offloaded block are readable even if that block is not.
      const throughIndex = error instanceof HistoryOffloaded ? (error.blocks[0]?.firstIndex ?? 0) - 1 : 0
      if (throughIndex <= range.afterIndex || throughIndex >= to) throw error
      return localEntries(partition, { ...range, throughIndex })
    }
  }

  /** The entries after this index that this replica has offloaded, and that the archive has lost. Null if there are none. */
  async function localGap(partition: number, afterIndex: number): Promise<Gap | null> {
    try {
      localEntries(partition, { afterIndex, throughIndex: afterIndex + 1 })
      return null
    } catch (error) {
      const [block] = error instanceof HistoryOffloaded ? error.blocks : []
      if (block === undefined) throw error
      try {
        await init.store.fetch?.([block])
        return null
      } catch (failure) {
        if (!isLostInArchive(failure)) throw failure
        const hash = Buffer.from(block.hash).toString('hex')
        return { partition, firstIndex: afterIndex + 1, lastIndex: block.lastIndex, hash }
      }
    }
  }

  /** Asks each replica what it has lost after this index. Null means no loss or no answer. */
  async function askForGaps(
    partition: number,
    afterIndex: number,
    signal: AbortSignal,
  ): Promise<readonly (Gap | null)[]> {
    const ask = async (peerId: string): Promise<Gap | null> => {
      if (peerId === self) return await localGap(partition, afterIndex)
      if (!init.isConnected(peerId)) return null
      const body = encodeJson({ partition, afterIndex })
      return decodeJson<Gap | null>(
        await rpc.request(peerId, lostMethod, body, { timeoutMs: fetchTimeoutMs, signal }),
      )
    }
    const replicas = new Set([...(init.isLocal(partition) ? [self] : []), ...init.replicasOf(partition)])
    return await Promise.all(
      [...replicas].map(peerId =>
        ask(peerId).catch((error: unknown) => {
          signal.throwIfAborted()
          if (!isGlynError(error)) throw error
          return null
        }),
      ),
    )
  }

  rpc.serve(headMethod, async (from, body) => {
    init.checkMember(from)
    const { partition } = decodeJson<{ readonly partition: number }>(body)
    return encodeJson(await leaderWait.run(partition, () => host.head(partition)))
  })
  rpc.serve(entriesMethod, (from, body) => {
    init.checkMember(from)
    const { partition, ...range } = decodeJson<{ readonly partition: number } & Range>(body)
    return encodeEntries({ partition, entries: localEntries(partition, range) })
  })
  rpc.serve(lostMethod, async (from, body) => {
    init.checkMember(from)
    const { partition, afterIndex } = decodeJson<{ readonly partition: number; readonly afterIndex: number }>(
      body,
    )
    return encodeJson(await localGap(partition, afterIndex))
  })

  async function readFrom(
    peerId: string,
    partition: number,
    { range, signal }: { readonly range: Range; readonly signal: AbortSignal },
  ): Promise<readonly Entry[]> {
    if (peerId === self) return localEntries(partition, range)
    const body = encodeJson({ partition, ...range })
    const answer = await rpc.request(peerId, entriesMethod, body, { timeoutMs: fetchTimeoutMs, signal })
    return decodeEntries(answer).entries
  }

  async function headOf(partition: number, signal: AbortSignal): Promise<number> {
    return await router.route({
      partition,
      timeoutMs: headTimeoutMs,
      signal,
      here: () => host.head(partition),
      there: async (peerId, { timeoutMs }) =>
        decodeJson<number>(
          await rpc.request(peerId, headMethod, encodeJson({ partition }), { timeoutMs, signal }),
        ),
    })
  }

  return {
    head: headOf,
    async has(partition, { index, hash }, signal) {
      if ((await headOf(partition, signal)) < index) return false
      const range = { afterIndex: index - 1, throughIndex: index }
      const untilMs = clock.now() + readTimeoutMs
      for (let last: unknown; ; await pause(clock, retryMs, signal)) {
        for (const peerId of new Set([self, ...init.replicasOf(partition)])) {
          signal.throwIfAborted()
          if (peerId !== self && !init.isConnected(peerId)) continue
          try {
            const [entry] = await readFrom(peerId, partition, { range, signal })
            if (entry === undefined) continue
            // A removed entry may have lost its hash. It was committed, so it must be the same entry.
            return !isKnownHash(entry.hash) || !isKnownHash(hash) || Buffer.compare(entry.hash, hash) === 0
          } catch (error) {
            signal.throwIfAborted()
            if (!isGlynError(error)) throw error
            last = error
          }
        }
        if (clock.now() >= untilMs) throw unreadable(partition, index - 1, last)
      }
    },
    async *entries(partition, throughIndex, signal, after = { index: 0, hash: genesisHash }, onGap) {
      const damaged = new Map<string, GlynError>()
      let previous = after.hash
      let readAt = clock.now()
      let last: unknown
      /** A replica that is down may have the entries, so wait for it once. */
      let waitsForAll = true
      for (let afterIndex = after.index; afterIndex < throughIndex; ) {
        let page: readonly Entry[] = []
        const others = init.replicasOf(partition).filter(peerId => peerId !== self)
        for (const peerId of [self, ...others]) {
          if (damaged.has(peerId) || (peerId !== self && !init.isConnected(peerId))) continue
          signal.throwIfAborted()
          try {
            page = await readFrom(peerId, partition, { range: { afterIndex, throughIndex }, signal })
          } catch (error) {
            signal.throwIfAborted()
            if (!isGlynError(error)) throw error
            last = error
            continue
          }
          if (page.length === 0) continue
          const fault = findChainBreak(page, { afterIndex, previous })
          if (fault === null) break
          const text = `the replica of partition ${partition} on ${peerId}, index ${fault}: its content, or the entry before it, does not fit its hash`
          log.error({ partition, peer: peerId, index: fault }, `backup: ${text}`)
          damaged.set(
            peerId,
            new GlynError('STORE_CORRUPT', text, { details: { partition, index: fault, peerId } }),
          )
          page = []
        }
        const end = page.at(-1)
        if (end !== undefined) {
          yield page
          previous = end.hash
          afterIndex = end.index
          readAt = clock.now()
          // A backup has low priority, so yield to the node's other work between pages.
          await nextTurn(clock)
          continue
        }
        const isOverdue = clock.now() - readAt > readTimeoutMs
        const answers = onGap === undefined ? [] : await askForGaps(partition, afterIndex, signal)
        const [gap] = answers.filter(answer => answer !== null).sort((a, b) => a.lastIndex - b.lastIndex)
        if (gap !== undefined && (isOverdue || !waitsForAll || !answers.includes(null))) {
          waitsForAll &&= !isOverdue
          afterIndex = Math.min(gap.lastIndex, throughIndex)
          previous = Buffer.from(gap.hash, 'hex')
          log.warn(
            { partition, firstIndex: gap.firstIndex, lastIndex: afterIndex },
            'backup: skipped entries that are damaged in the archive',
          )
          onGap?.({ ...gap, lastIndex: afterIndex })
          readAt = clock.now()
        } else if (isOverdue) {
          throw [...damaged.values()][0] ?? unreadable(partition, afterIndex, last)
        } else {
          await pause(clock, retryMs, signal)
          signal.throwIfAborted()
        }
      }
    },
  }
}

interface Range {
  readonly afterIndex: number
  readonly throughIndex: number
}

/** Returns the index of the first entry that breaks the hash chain, or null. */
function findChainBreak(
  entries: readonly Entry[],
  after: { readonly afterIndex: number; readonly previous: Uint8Array },
): number | null {
  let { afterIndex, previous } = after
  for (const entry of entries) {
    const isNext = entry.index === afterIndex + 1
    if (!isNext || Buffer.compare(hashEntry(previous, entry), entry.hash) !== 0) return afterIndex + 1
    afterIndex = entry.index
    previous = entry.hash
  }
  return null
}

function unreadable(partition: number, afterIndex: number, cause: unknown): GlynError {
  const why = cause instanceof Error ? `: ${cause.message}` : ''
  const text = `no replica of partition ${partition} could be read after ${afterIndex} for ${readTimeoutMs / 1000} s${why}`
  return new GlynError('UNAVAILABLE', text, { cause })
}
