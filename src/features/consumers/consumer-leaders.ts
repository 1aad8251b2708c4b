// Sends requests about named consumers to the partition leaders, which hold the events.

import { notLeader } from '../../aggregates/leaderships.ts'
import { checkPositive } from '../../api/check-arguments.ts'
import type { ParkedEvent, ParkedEventSelection } from '../../api/consumers-api.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import { checkMember } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { ConsumerReport } from '../../readers/consumer/consumer-host.ts'
import {
  leaseEnded,
  type Pulled,
  type PullOptions,
  type Settlement,
} from '../../readers/consumer/consumer-partition.ts'
import type { ParkedAction, ParkedOwner } from '../../readers/dead-letters/parked-events.ts'
import type { LeftBehindAnswer, LeftBehindRequest } from '../../readers/reactions/left-behind.ts'
import { pause } from '../../time/waiting.ts'
import type { ConsumerList } from './consumer-list.ts'

const askMethod = 'consumers.ask'
const callTimeoutMs = 10_000
/** The duration of one long poll. It is then repeated, because leadership may have moved. */
const waitMsMax = 5000
/** The retry delay when a leader is unreachable or a partition has none. */
const retryDelayMs = 250

/** The requests that a partition leader serves. */
export interface LeaderRequests {
  pull(given: { readonly name: string } & PullOptions): Promise<Pulled | null>
  /** Waits until events may be available, or until the timeout. */
  wait(given: { readonly name: string; readonly timeoutMs: number }): Promise<void>
  settle(given: {
    readonly name: string
    readonly partition: number
    readonly lease: string
    readonly settlement: Settlement
  }): Promise<void>
  /** Returns the reports by consumer name. */
  report(given: object): Promise<Readonly<Record<string, ConsumerReport>>>
  parked(given: Owner): Promise<{
    readonly partitions: readonly number[]
    readonly events: readonly ParkedEvent[]
  }>
  /** Lists, drops or hands over the state of handlers and processes whose files were deleted. */
  leftBehind(given: LeftBehindRequest): Promise<LeftBehindAnswer>
  handleParked(
    given: Owner & { readonly action: ParkedAction; readonly selection: ParkedEventSelection },
  ): Promise<{ readonly partitions: readonly number[]; readonly handled: number }>
}

/** The reader that owns parked events. */
export interface Owner {
  readonly name: string
  /** Omitted for consumers. Release 0.3.0 knows no other kind and must not receive one. */
  readonly kind?: 'handler' | 'process'
}
type RequestBody<Type extends keyof LeaderRequests> = Parameters<LeaderRequests[Type]>[0]
export type Answer<Type extends keyof LeaderRequests> = Awaited<ReturnType<LeaderRequests[Type]>>

export interface ConsumerLeaders {
  /** Serves requests for the partitions that this node leads. */
  readonly here: LeaderRequests
  ask<Type extends keyof LeaderRequests>(
    peerId: string,
    type: Type,
    options: { readonly timeoutMs: number; readonly given: RequestBody<Type> },
  ): Promise<Answer<Type>>
  /** Asks the leaders until every partition is covered. Throws UNAVAILABLE with the missing partitions. */
  askAll<Type extends 'parked' | 'handleParked' | 'leftBehind'>(
    type: Type,
    given: RequestBody<Type>,
    options: ReadOptions,
  ): Promise<readonly Answer<Type>[]>
  /** The leaders in rotating order, or all reachable members if leadership is uncertain. */
  peers(): readonly string[]
  /** Waits until a leader may have events, or until leadership changes. */
  waitForAny(name: string, timeoutMs: number, signal: AbortSignal | undefined): Promise<void>
}

export function createConsumerLeaders(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly parts: NodeParts
  readonly list: ConsumerList
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}): ConsumerLeaders {
  const { self, rpc, clock, parts, list, closed } = init
  const { reactions, table, engine } = parts
  /** The running long polls. Local callers that wait for the same consumer share them. */
  const waits = new Map<string, Promise<void>>()
  const leaderListeners = new Set<() => void>()
  table.onChange(() => {
    for (const notify of [...leaderListeners]) notify()
  })

  const here: LeaderRequests = {
    pull: async given => (await reactions.consumers.pull(await list.find(given.name), given)) ?? null,
    wait: async ({ name, timeoutMs }) => await reactions.consumers.wait(await list.find(name), timeoutMs),
    async settle(given) {
      const status = engine.status(given.partition)
      if (status?.role !== 'leader') throw notLeader(given.partition, status)
      await reactions.consumers.settle(given.partition, given)
    },
    async report() {
      const known = await list.known()
      reactions.consumers.forgetOthers(known)
      const reports = Object.values(known.byName).map(
        async one => [one.name, await reactions.consumers.report(one)] as const,
      )
      return Object.fromEntries(await Promise.all(reports))
    },
    leftBehind: given => reactions.leftBehind(given),
    async parked(given) {
      const owners = await ownersOf(given)
      const events = await Promise.all([...owners.values()].map(owner => owner.parked()))
      return { partitions: [...owners.keys()], events: events.flat() }
    },
    async handleParked({ action, selection, ...given }) {
      const isChosen = ({ event, aggregate }: ParkedEvent): boolean =>
        'all' in selection || selection.of === event || selection.of === aggregate.id
      const owners = await ownersOf(given)
      const counts = await Promise.all([...owners.values()].map(one => one.handleParked(action, isChosen)))
      return { partitions: [...owners.keys()], handled: counts.reduce((sum, count) => sum + count, 0) }
    },
  }

  const ownersOf = async ({ kind, name }: Owner): Promise<ReadonlyMap<number, ParkedOwner>> =>
    kind === undefined
      ? await reactions.consumers.owners(await list.find(name))
      : reactions.owners(kind, name)

  rpc.serve(askMethod, async (from, body) => {
    checkMember(parts.state(), from)
    const { type, given } = decodeJson<{ readonly type: keyof LeaderRequests; readonly given: never }>(body)
    return encodeJson((await here[type](given)) ?? null)
  })

  async function ask<Type extends keyof LeaderRequests>(
    peerId: string,
    type: Type,
    { timeoutMs, given }: { readonly timeoutMs: number; readonly given: RequestBody<Type> },
  ): Promise<Answer<Type>> {
    if (peerId === self) return (await here[type](given as never)) as Answer<Type>
    try {
      return decodeJson<Answer<Type>>(
        await rpc.request(peerId, askMethod, encodeJson({ type, given }), { timeoutMs }),
      )
    } catch (error) {
      if (!isUnknownMethod(error)) throw error
      const { lease } = given as unknown as Partial<RequestBody<'settle'>>
      // No lease can exist in a partition that an earlier release now leads.
      if (lease !== undefined) throw leaseEnded(lease)
      throw new GlynError(
        'UNAVAILABLE',
        `${peerId} runs an earlier release, which has no consumers: upgrade all nodes first`,
      )
    }
  }

  /** Returns the leaders in rotating order, or all reachable members if leadership is uncertain. */
  function leaders(): { readonly peers: readonly string[]; readonly isSure: boolean } {
    const members = [...parts.state().nodes.values()]
      .filter(({ peerId, state }) => state !== 'removed' && parts.memberContacts.isThere(peerId))
      .map(({ peerId }) => peerId)
    const leading = new Set(parts.dataPartitions().map(partition => table.leaderOf(partition).leader))
    const isSure = [...leading].every(peerId => peerId !== null && members.includes(peerId))
    const peers = isSure ? members.filter(peerId => leading.has(peerId)) : members
    const first = Math.floor(clock.now()) % Math.max(1, peers.length)
    return { peers: [...peers.slice(first), ...peers.slice(0, first)], isSure }
  }

  function waitFor(name: string, peerId: string): Promise<void> {
    const key = `${name} ${peerId}`
    const waiting = waits.get(key)
    if (waiting !== undefined) return waiting
    const given = { name, timeoutMs: waitMsMax }
    const asked = ask(peerId, 'wait', { given, timeoutMs: waitMsMax + callTimeoutMs })
      .then(
        () => undefined,
        () => pause(clock, retryDelayMs, closed),
      )
      .finally(() => waits.delete(key))
    waits.set(key, asked)
    return asked
  }

  async function waitForAny(name: string, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { peers, isSure } = leaders()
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

  async function askAll<Type extends 'parked' | 'handleParked' | 'leftBehind'>(
    type: Type,
    given: RequestBody<Type>,
    { timeoutMs = callTimeoutMs, signal }: ReadOptions,
  ): Promise<readonly Answer<Type>[]> {
    const untilMs = clock.now() + checkPositive('timeoutMs', timeoutMs)
    const missing = new Set(parts.dataPartitions())
    const found: Answer<Type>[] = []
    let failure: unknown
    for (;;) {
      for (const peerId of leaders().peers) {
        if (missing.size === 0) break
        try {
          const one = await ask(peerId, type, { given, timeoutMs: Math.max(1, untilMs - clock.now()) })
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
          'name' in given ? `${given.kind ?? 'consumer'} ${given.name}` : 'what was left behind',
          failure,
          `, for partition ${[...missing].join(', ')}`,
        )
      await pause(clock, retryDelayMs, signal)
    }
  }

  return { here, ask, askAll, waitForAny, peers: () => leaders().peers }
}

const isUnknownMethod = (error: unknown): boolean =>
  hasCode(error, 'INVALID_ARGUMENT') && error.message.startsWith(`rpc method is "${askMethod}"`)

/** Errors that a retry may resolve. */
const transientCodes = [
  'UNAVAILABLE',
  'TIMEOUT',
  'PEER_UNREACHABLE',
  'OUTCOME_UNKNOWN',
  'NOT_LEADER',
  'OVERLOADED',
] as const

export function noLeader(who: string, failure: unknown, of = ''): GlynError {
  const why = failure instanceof Error ? failure.message : 'no leader is known'
  return new GlynError('UNAVAILABLE', `${who}: no leader answered${of}: ${why}`, { cause: failure })
}
