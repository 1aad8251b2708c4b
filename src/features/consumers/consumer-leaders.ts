// Sends requests about named consumers to the partition leaders, which hold the events.

import { checkPositive } from '../../api/input/check-arguments.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import { type CallOptions, isUnsupportedMethod, type MemberCalls } from '../../cluster/member-calls.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { leaseEnded } from '../../readers/consumer/consumer-partition.ts'
import { pause } from '../../time/waiting.ts'
import { type FindLeadersNeeds, findLeaders } from './find-leaders.ts'
import {
  type Answer,
  createLeaderRequests,
  type LeaderRequestsNeeds,
  type RequestBody,
  type RequestType,
} from './leader-requests.ts'

const askMethod = 'consumers.ask'
const callTimeoutMs = 10_000
/** The duration of one long poll. It is then repeated, because leadership may have moved. */
const waitMsMax = 5000
/** The retry delay when a leader is unreachable or a partition has none. */
const retryDelayMs = 250

/** The requests whose answers name the partitions that they cover. */
type CoveringType = 'parked' | 'handleParked' | 'leftBehind' | 'progress'

export interface ConsumerLeaders {
  /** Asks one member about the partitions that it leads. */
  ask<Type extends RequestType>(
    peerId: string,
    type: Type,
    body: RequestBody<Type>,
    timeoutMs: number,
  ): Promise<Answer<Type>>
  /** Asks the leaders until every partition is covered. Throws UNAVAILABLE with the missing partitions. */
  askAll<Type extends CoveringType>(
    type: Type,
    body: RequestBody<Type>,
    options: ReadOptions,
  ): Promise<readonly Answer<Type>[]>
  /** Acknowledges, releases or extends a lease on the leader of its partition. */
  settle(body: RequestBody<'settle'>, options: CallOptions): Promise<void>
  /** The leaders in rotating order, or all reachable members if leadership is uncertain. */
  peers(): readonly string[]
  /** Waits until a leader may have events, or until leadership changes. */
  waitForAny(name: string, timeoutMs: number, signal: AbortSignal | undefined): Promise<void>
}

export interface ConsumerLeadersNeeds extends FindLeadersNeeds, LeaderRequestsNeeds {
  readonly members: MemberCalls
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}

/** Also serves these requests for the partitions that this node leads. */
export function createConsumerLeaders(needs: ConsumerLeadersNeeds): ConsumerLeaders {
  const { clock, members } = needs
  const requests = createLeaderRequests(needs)
  const method = members.method<{ readonly type: RequestType; readonly given: unknown }, unknown>(
    askMethod,
    'closed-in-outage',
    ({ type, given }) => requests[type](given as never),
  )
  const peers = (): readonly string[] => findLeaders(needs).peers

  async function ask<Type extends RequestType>(
    peerId: string,
    type: Type,
    body: RequestBody<Type>,
    timeoutMs: number,
  ): Promise<Answer<Type>> {
    try {
      return (await method.on(peerId, { type, given: body }, { timeoutMs })) as Answer<Type>
    } catch (error) {
      if (!isUnsupportedMethod(error, askMethod)) throw error
      throw new GlynError('UNAVAILABLE', `${peerId} is still starting: try again`)
    }
  }

  async function settle(body: RequestBody<'settle'>, options: CallOptions): Promise<void> {
    try {
      await method.onLeader(body.partition, { type: 'settle', given: body }, options)
    } catch (error) {
      // No lease can exist in a partition whose leader is still starting.
      throw isUnsupportedMethod(error, askMethod) ? leaseEnded(body.lease) : error
    }
  }

  async function askAll<Type extends CoveringType>(
    type: Type,
    body: RequestBody<Type>,
    { timeoutMs = callTimeoutMs, signal }: ReadOptions,
  ): Promise<readonly Answer<Type>[]> {
    const untilMs = clock.now() + checkPositive('timeoutMs', timeoutMs)
    const missing = new Set(needs.dataPartitions())
    const found: Answer<Type>[] = []
    let failure: unknown
    for (;;) {
      for (const peerId of peers()) {
        if (missing.size === 0) break
        try {
          const one = await ask(peerId, type, body, Math.max(1, untilMs - clock.now()))
          found.push(one)
          for (const partition of one.partitions) missing.delete(partition)
        } catch (error) {
          if (!hasCode(error, ...transientCodes)) throw error
          // Keep the earlier error: it says more than a request that the deadline cut short.
          if (failure === undefined || clock.now() < untilMs) failure = error
        }
      }
      if (missing.size === 0) return found
      signal?.throwIfAborted()
      // A final attempt with too little time would only hide the real cause.
      if (clock.now() + retryDelayMs >= untilMs)
        throw noLeader(
          'name' in body ? `${('kind' in body && body.kind) || 'consumer'} ${body.name}` : 'left-behind',
          failure,
          `, for partition ${[...missing].join(', ')}`,
        )
      await pause(clock, retryDelayMs, signal)
    }
  }

  return { ask, askAll, settle, peers, waitForAny: createLongPolls(needs, ask) }
}

function createLongPolls(
  needs: ConsumerLeadersNeeds,
  ask: ConsumerLeaders['ask'],
): ConsumerLeaders['waitForAny'] {
  const { clock, table, closed } = needs
  /** The running long polls. Local callers that wait for the same consumer share them. */
  const waits = new Map<string, Promise<void>>()
  const leaderListeners = new Set<() => void>()
  table.onChange(() => {
    for (const notify of [...leaderListeners]) notify()
  })

  function waitFor(name: string, peerId: string): Promise<void> {
    const key = `${name} ${peerId}`
    const waiting = waits.get(key)
    if (waiting !== undefined) return waiting
    const asked = ask(peerId, 'wait', { name, timeoutMs: waitMsMax }, waitMsMax + callTimeoutMs)
      .then(
        () => undefined,
        () => pause(clock, retryDelayMs, closed),
      )
      .finally(() => waits.delete(key))
    waits.set(key, asked)
    return asked
  }

  return async (name, timeoutMs, signal) => {
    const { peers, isSure } = findLeaders(needs)
    const over = new AbortController()
    const end = (): void => over.abort()
    leaderListeners.add(end)
    signal?.addEventListener('abort', end)
    closed.addEventListener('abort', end)
    if (signal?.aborted === true || closed.aborted) end()
    const longestMs = isSure ? timeoutMs : Math.min(timeoutMs, retryDelayMs)
    await Promise.race([pause(clock, longestMs, over.signal), ...peers.map(peerId => waitFor(name, peerId))])
    end()
    leaderListeners.delete(end)
    signal?.removeEventListener('abort', end)
    closed.removeEventListener('abort', end)
  }
}

/** Errors that a retry may resolve. */
const transientCodes = [
  'UNAVAILABLE',
  'TIMEOUT',
  'PEER_UNREACHABLE',
  'OUTCOME_UNKNOWN',
  'NOT_LEADER',
  'OVERLOADED',
] as const

/** `failure` is the last error of a request, if there was one. */
export function noLeader(reader: string, failure: unknown, suffix = ''): GlynError {
  const why = failure instanceof Error ? failure.message : 'no leader is known'
  return new GlynError('UNAVAILABLE', `${reader}: no leader answered${suffix}: ${why}`, { cause: failure })
}
