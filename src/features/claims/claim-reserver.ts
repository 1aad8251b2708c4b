// Sends the commands of a reservation pass, which makes every aggregate of a type reserve the values that it holds.
import type { ClaimsInit } from '../../aggregates/claims.ts'
import { claimCommand, type TakenClaim, takenIn } from '../../core/aggregate/claims.ts'
import type { AggregateKey, CommandEnvelope } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { ownIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock, Random } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { Feed } from '../../pubsub/feed.ts'
import { beginnings } from '../../store/removed-events.ts'
import { scanPages } from '../../store/scan-pages.ts'
import { retrying } from '../../time/waiting.ts'
import type { Conflicts, Pair } from './pass-marker.ts'

/** The number of aggregates that are reserved concurrently. */
const concurrency = 32
const pageEvents = 1000
/** A partition may have no leader for a while. */
const retryTimeoutMs = 60_000
/** The number of conflicting pairs that are tracked until they are resolved. */
const pairsMax = 100

export interface ClaimReserverNeeds {
  readonly clock: Clock
  readonly random: Random
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly dataPartitions: () => readonly number[]
  readonly send: ClaimsInit['send']
}

export interface ClaimReserver {
  /** Sends a command, and retries transient failures. */
  send(aggregate: AggregateKey, command: CommandEnvelope['command']): Promise<Outcome>
  /** Reserves the values of all aggregates of the type. `onProgress` receives the number of aggregates so far. */
  reserveAll(type: string, onProgress: (reserved: number) => void): Promise<Conflicts>
}

export function createClaimReserver(needs: ClaimReserverNeeds, signal: AbortSignal): ClaimReserver {
  const { clock, random, feed } = needs
  let commands = 0

  const send = (aggregate: AggregateKey, command: CommandEnvelope['command']): Promise<Outcome> => {
    const once = async (): Promise<Outcome> => {
      commands += 1
      const commandId = `${ownIdPrefix}claims/${clock.wallTime()}.${commands}`
      return await needs.send({ aggregate, command, commandId, metadata: {} })
    }
    const backoff = { backoffMsMin: 50, backoffMsMax: 1000 }
    return retrying(once, { clock, random, signal, timeoutMs: retryTimeoutMs, backoff })
  }

  /** Reserves the aggregate's claims, and returns those that other aggregates hold too. */
  async function reserve(aggregate: AggregateKey): Promise<readonly TakenClaim[]> {
    for (;;) {
      try {
        const taken = takenIn(await send(aggregate, { type: claimCommand, data: {} }))
        if (taken !== undefined) return taken
      } catch (error) {
        // An aggregate that cannot be loaded cannot claim anything either.
        if (hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) return []
        throw error
      }
    }
  }

  /** Yields the aggregates of the type in one partition, in groups of at most `concurrency`. */
  async function* aggregatesIn(partition: number, type: string): AsyncGenerator<readonly AggregateKey[]> {
    const throughIndex = feed.heads().get(partition) ?? 0
    const read = (afterIndex: number) =>
      feed.read(partition, { afterIndex, limit: pageEvents, filter: { aggregateTypes: [type] } }, { signal })
    const scan = { partition, afterIndex: 0, throughIndex, onStall: 'stop', clock, signal } as const
    let scannedIndex = 0
    for await (const page of scanPages(read, scan)) {
      const begun = beginnings(page.events).filter(({ aggregateType }) => aggregateType === type)
      for (let from = 0; from < begun.length; from += concurrency)
        yield begun.slice(from, from + concurrency).map(({ aggregateId: id }) => ({ type, id }))
      scannedIndex = page.throughIndex
    }
    if (scannedIndex < throughIndex)
      throw new GlynError('UNAVAILABLE', `partition ${partition} cannot be read now`)
  }

  async function reserveAll(type: string, onProgress: (reserved: number) => void): Promise<Conflicts> {
    const pairs: Pair[] = []
    /** An aggregate that carried its state forward has several beginnings. */
    const counted = new Set<string>()
    let count = 0
    let reserved = 0
    onProgress(reserved)
    for (const partition of needs.dataPartitions()) {
      for await (const keys of aggregatesIn(partition, type)) {
        const taken = await Promise.all(keys.map(reserve))
        for (const [index, key] of keys.entries()) {
          if (counted.has(key.id)) continue
          for (const { aggregate } of taken[index] ?? []) {
            counted.add(key.id)
            count += 1
            if (count <= pairsMax) pairs.push([key, aggregate])
          }
        }
        reserved += keys.length
        onProgress(reserved)
      }
    }
    return { count, pairs }
  }

  return { send, reserveAll }
}
