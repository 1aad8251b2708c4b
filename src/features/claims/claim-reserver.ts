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
import { type Pair, type PassFindings, type PassProgress, pairsMax } from './pass-marker.ts'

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
  /** Reserves the values of these aggregates. */
  reserveSome(keys: readonly AggregateKey[]): Promise<PassFindings>
  /**
   * Reserves the values of all aggregates of the type, and logs the result. `onProgress` receives the number of aggregates so
   * far, and the point from which a later pass could continue. It can delay the pass, or end it by throwing.
   */
  reserveAll(
    type: string,
    options: { readonly urgency: Urgency; readonly from?: PassProgress | undefined },
    onProgress: (reserved: number, progress: PassProgress) => void | Promise<void>,
  ): Promise<PassFindings>
}

const noFindings: PassFindings = { count: 0, pairs: [], skipped: { count: 0, ids: [] } }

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

  /** Reserves the aggregate's claims, and returns those that other aggregates hold too, or null if it cannot be loaded. */
  async function reserve(aggregate: AggregateKey): Promise<readonly TakenClaim[] | null> {
    for (;;) {
      try {
        const taken = takenIn(await send(aggregate, { type: claimCommand, data: {} }))
        if (taken !== undefined) return taken
      } catch (error) {
        if (hasCode(error, 'AGGREGATE_FAILED', 'AGGREGATE_QUARANTINED')) return null
        throw error
      }
    }
  }

  /** `counted` has the ids that `before` includes, because an aggregate that carried its state forward has several beginnings. */
  async function reserveMore(
    keys: readonly AggregateKey[],
    before: PassFindings,
    counted: Set<string>,
  ): Promise<PassFindings> {
    const results = await Promise.all(keys.map(reserve))
    const pairs: Pair[] = []
    const ids: string[] = []
    for (const [index, key] of keys.entries()) {
      const taken = results[index]
      if (counted.has(key.id) || taken?.length === 0) continue
      counted.add(key.id)
      if (taken) pairs.push(...taken.map(({ aggregate }): Pair => [key, aggregate]))
      else ids.push(key.id)
    }
    const { skipped } = before
    return {
      count: before.count + pairs.length,
      pairs: [...before.pairs, ...pairs].slice(0, pairsMax),
      skipped: { count: skipped.count + ids.length, ids: [...skipped.ids, ...ids].slice(0, pairsMax) },
    }
  }

  /** Yields the aggregates of the type that begin in each page of one partition. */
  async function* aggregatesIn(
    { partition, afterIndex: fromIndex }: Pick<PassProgress, 'partition' | 'afterIndex'>,
    type: string,
    urgency: Urgency,
  ): AsyncGenerator<{ readonly keys: readonly AggregateKey[]; readonly throughIndex: number }> {
    const throughIndex = await needs.logCopy().head(partition, signal)
    const read = async (afterIndex: number) => {
      const range = { afterIndex, limit: pageEvents, filter: { aggregateTypes: [type] } }
      return requireProgress(await feed.read(partition, range, { signal }), { partition, afterIndex })
    }
    const scan = { partition, afterIndex: fromIndex, throughIndex, clock, signal }
    // This node's replica may lag behind the head.
    for await (const page of scanPages(afterIndex => retried(() => read(afterIndex)), scan)) {
      const begun = beginnings(page.events).filter(({ aggregateType }) => aggregateType === type)
      yield { keys: begun.map(({ aggregateId: id }) => ({ type, id })), throughIndex: page.throughIndex }
      await needs.readBudget.nextPage(urgency)
    }
  }

  const reserveAll: ClaimReserver['reserveAll'] = async (type, { urgency, from }, onProgress) => {
    let progress = from ?? { ...noFindings, partition: 0, afterIndex: 0, reserved: 0 }
    let findings: PassFindings = { count: progress.count, pairs: progress.pairs, skipped: progress.skipped }
    let { reserved } = progress
    const counted = new Set([...findings.pairs.map(([{ id }]) => id), ...findings.skipped.ids])
    await onProgress(reserved, progress)
    for (const partition of needs.dataPartitions()) {
      if (partition < progress.partition) continue
      const afterIndex = partition === progress.partition ? progress.afterIndex : 0
      for await (const { keys, throughIndex } of aggregatesIn({ partition, afterIndex }, type, urgency)) {
        for (let at = 0; at < keys.length; at += concurrency) {
          const batch = keys.slice(at, at + concurrency)
          findings = await reserveMore(batch, findings, counted)
          reserved += batch.length
          await onProgress(reserved, progress)
        }
        progress = { ...findings, partition, afterIndex: throughIndex, reserved }
      }
    }
    const { count, pairs, skipped } = findings
    log.info({ type }, `${type}: reserved the unique values of ${reserved - skipped.count} aggregates`)
    if (skipped.count > 0)
      log.warn(
        { type, skipped: skipped.count },
        `${type}: ${skipped.count} aggregates cannot be loaded, so their unique values may not be reserved. They will be retried; \`glyn-node status\` names them`,
      )
    if (count > 0)
      log.error(
        { type, conflicts: count },
        `${type}: ${count} unique values have two holders: ${pairs.slice(0, namedMax).map(nameOf).join(', ')}${count > namedMax ? ', …' : ''}. Change one of them with a command; \`glyn-node claims ${type}\` lists them`,
      )
    return findings
  }

  return { send, reserveAll, reserveSome: keys => reserveMore(keys, noFindings, new Set()) }
}

const nameOf = (pair: Pair): string => pair.map(aggregateName).join(' and ')
