// Reads the raw log entries of any partition for backups, from whichever node holds them. It reads only committed
// entries, verifies their hash chain and falls back to another replica if one is damaged.

import type { Clock } from '../core/clock.ts'
import { GlynError, isGlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { type Entry, isKnownHash } from '../raft/entry.ts'
import { emptyChain, findChainBreak } from '../store/hash-chain.ts'
import { nextTurn, pause } from '../time/waiting.ts'
import { createLogReplicas, type EntryRange, type Gap, type LogReplicasNeeds } from './log-replicas.ts'

/** Reading fails after no replica of a partition has been readable for this long. */
const readTimeoutMs = 30_000
const retryMs = 200

export interface LogCopyInit extends LogReplicasNeeds {
  readonly clock: Clock
  readonly log: Log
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
  /** Returns a copy whose `entries` gives way to commands. The archive does not use it, because its lag risks data. */
  budgeted(): LogCopy
}

/** The failures of one call, across its attempts. */
interface ReadFailures {
  /** The replicas that broke the hash chain, by peer id. They are not asked again. */
  readonly damaged: Map<string, GlynError>
  last: unknown
}

export function createLogCopy(init: LogCopyInit): LogCopy {
  const { self, clock, log } = init
  const replicas = createLogReplicas(init)

  /** Tries the reachable replicas, this node first, and returns the first page that `accept` takes. Returns none otherwise. */
  async function readFromAny(
    partition: number,
    range: EntryRange,
    { signal, failures }: { readonly signal: AbortSignal; readonly failures: ReadFailures },
    accept: (page: readonly Entry[], peerId: string) => boolean = () => true,
  ): Promise<readonly Entry[]> {
    for (const peerId of new Set([self, ...init.replicasOf(partition)])) {
      signal.throwIfAborted()
      if (failures.damaged.has(peerId) || (peerId !== self && !init.isConnected(peerId))) continue
      let page: readonly Entry[]
      try {
        page = await replicas.read(peerId, partition, range, signal)
      } catch (error) {
        signal.throwIfAborted()
        if (!isGlynError(error)) throw error
        failures.last = error
        continue
      }
      if (page.length > 0 && accept(page, peerId)) return page
    }
    return []
  }

  function reportDamage(partition: number, peerId: string, index: number): GlynError {
    const text = `the replica of partition ${partition} on ${peerId}, index ${index}: its content, or the entry before it, does not match its hash`
    log.error({ partition, peer: peerId, index }, `backup: ${text}`)
    return new GlynError('STORE_CORRUPT', text, { details: { partition, index, peerId } })
  }

  const copyOf = (isBudgeted: boolean): LogCopy => ({
    budgeted: () => copyOf(true),
    head: replicas.head,
    async has(partition, { index, hash }, signal) {
      if ((await replicas.head(partition, signal)) < index) return false
      const range = { afterIndex: index - 1, throughIndex: index }
      const failures: ReadFailures = { damaged: new Map(), last: undefined }
      for (const untilMs = clock.now() + readTimeoutMs; ; await pause(clock, retryMs, signal)) {
        const [entry] = await readFromAny(partition, range, { signal, failures })
        // A removed entry may have lost its hash. It was committed, so it must be the same entry.
        if (entry !== undefined)
          return !isKnownHash(entry.hash) || !isKnownHash(hash) || Buffer.compare(entry.hash, hash) === 0
        if (clock.now() >= untilMs) throw unreadable(partition, index - 1, failures.last)
      }
    },
    async *entries(partition, throughIndex, signal, after = emptyChain, onGap) {
      const failures: ReadFailures = { damaged: new Map(), last: undefined }
      let previous = after.hash
      let readAt = clock.now()
      /** A replica that is down may have the entries, so wait for it once. */
      let waitsForAll = true
      for (let afterIndex = after.index; afterIndex < throughIndex;) {
        const range = { afterIndex, throughIndex, isBudgeted }
        const page = await readFromAny(partition, range, { signal, failures }, (entries, peerId) => {
          const broken = findChainBreak({ index: afterIndex, hash: previous }, entries)
          if (broken !== null) failures.damaged.set(peerId, reportDamage(partition, peerId, broken.index))
          return broken === null
        })
        const end = page.at(-1)
        if (end !== undefined) {
          yield page
          previous = end.hash
          afterIndex = end.index
          readAt = clock.now()
          if (!isBudgeted) await nextTurn(clock)
          continue
        }
        const isOverdue = clock.now() - readAt > readTimeoutMs
        const answers = onGap === undefined ? [] : await replicas.gaps(partition, afterIndex, signal)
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
          throw [...failures.damaged.values()][0] ?? unreadable(partition, afterIndex, failures.last)
        } else {
          await pause(clock, retryMs, signal)
          signal.throwIfAborted()
        }
      }
    },
  })
  return copyOf(false)
}

function unreadable(partition: number, afterIndex: number, cause: unknown): GlynError {
  const why = cause instanceof Error ? `: ${cause.message}` : ''
  const text = `no replica of partition ${partition} could be read after ${afterIndex} for ${readTimeoutMs / 1000} s${why}`
  return new GlynError('UNAVAILABLE', text, { cause })
}
