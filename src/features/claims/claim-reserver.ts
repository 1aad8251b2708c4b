// Sends the commands of a reservation pass, which makes every aggregate of a type reserve the values that it holds.
import type { ClaimsInit } from '../../aggregates/claims.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { claimCommand, type TakenClaim, takenIn } from '../../core/aggregate/claims.ts'
import type { AggregateKey, CommandEnvelope } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { ownIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock, Random } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { Feed } from '../../pubsub/feed.ts'
import { requireProgress } from '../../store/event-page.ts'
import { beginnings } from '../../store/removed-events.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { ReadBudget } from '../../time/read-budget.ts'
import type { Urgency } from '../../time/urgency-queue.ts'
import { retrying } from '../../time/waiting.ts'
import { type Conflicts, type Pair, pairsMax } from './pass-marker.ts'

/** The number of aggregates that are reserved concurrently. */
const concurrency = 32
const pageEvents = 1000
/** A partition may have no leader for a while. */
const retryTimeoutMs = 60_000
/** The number of conflicting pairs that the log names. */
const namedMax = 10

export interface ClaimReserverNeeds {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly readBudget: ReadBudget
  readonly feed: Pick<Feed, 'read'>
  readonly logCopy: () => { head(partition: number, signal: AbortSignal): Promise<number> }
  readonly dataPartitions: () => readonly number[]
  readonly send: ClaimsInit['send']
}

export interface ClaimReserver {
  /** Sends a command, and retries transient failures. */
  send(aggregate: AggregateKey, command: CommandEnvelope['command']): Promise<Outcome>
  /**
   * Reserves the values of all aggregates of the type, and logs the result. `onProgress` receives the number of aggregates so
   * far. It can delay the pass, or end it by throwing.
   */
  reserveAll(
    type: string,
    urgency: Urgency,
    onProgress: (reserved: number) => void | Promise<void>,
  ): Promise<Conflicts>
}

export function createClaimReserver(needs: ClaimReserverNeeds, signal: AbortSignal): ClaimReserver {
  const { clock, random, feed, log } = needs
  let commands = 0
  const backoff = { backoffMsMin: 50, backoffMsMax: 1000 }
  const retried = <Result>(action: () => Promise<Result>): Promise<Result> =>
    retrying(action, { clock, random, signal, timeoutMs: retryTimeoutMs, backoff })

  const send = (aggregate: AggregateKey, command: CommandEnvelope['command']): Promise<Outcome> => {
    const once = async (): Promise<Outcome> => {
      commands += 1
      const commandId = `${ownIdPrefix}claims/${clock.wallTime()}.${commands}`
      return await needs.send({ aggregate, command, commandId, metadata: {}, skipsCache: true })
    }
    return retried(once)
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
  async function* aggregatesIn(
    partition: number,
    type: string,
    urgency: Urgency,
  ): AsyncGenerator<readonly AggregateKey[]> {
    const throughIndex = await needs.logCopy().head(partition, signal)
    const read = async (afterIndex: number) => {
      const range = { afterIndex, limit: pageEvents, filter: { aggregateTypes: [type] } }
      return requireProgress(await feed.read(partition, range, { signal }), { partition, afterIndex })
    }
    const scan = { partition, afterIndex: 0, throughIndex, clock, signal }
    // This node's replica may lag behind the head.
    for await (const page of scanPages(afterIndex => retried(() => read(afterIndex)), scan)) {
      const begun = beginnings(page.events).filter(({ aggregateType }) => aggregateType === type)
      for (let from = 0; from < begun.length; from += concurrency)
        yield begun.slice(from, from + concurrency).map(({ aggregateId: id }) => ({ type, id }))
      await needs.readBudget.nextPage(urgency)
    }
  }

  const reserveAll: ClaimReserver['reserveAll'] = async (type, urgency, onProgress) => {
    const pairs: Pair[] = []
    /** An aggregate that carried its state forward has several beginnings. */
    const counted = new Set<string>()
    let count = 0
    let reserved = 0
    await onProgress(reserved)
    for (const partition of needs.dataPartitions()) {
      for await (const keys of aggregatesIn(partition, type, urgency)) {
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
        await onProgress(reserved)
      }
    }
    log.info({ type }, `${type}: reserved the unique values of ${reserved} aggregates`)
    if (count > 0)
      log.error(
        { type, conflicts: count },
        `${type}: ${count} unique values have two holders: ${pairs.slice(0, namedMax).map(nameOf).join(', ')}${count > namedMax ? ', …' : ''}. Change one of them with a command; \`glyn-node claims ${type}\` lists them`,
      )
    return { count, pairs }
  }

  return { send, reserveAll }
}

const nameOf = (pair: Pair): string => pair.map(aggregateName).join(' and ')
