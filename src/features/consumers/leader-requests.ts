// The requests that a node serves for the partitions that it leads. Their names and bodies are protocol.

import { notLeader } from '../../aggregates/leaderships.ts'
import { GlynError } from '../../core/errors.ts'
import { parseToken } from '../../core/history/token.ts'
import type { ConsumerReport } from '../../readers/consumer/consumer-host.ts'
import type { Pulled, PullOptions, Settlement } from '../../readers/consumer/consumer-partition.ts'
import type { LeftBehindAnswer, LeftBehindRequest } from '../../readers/reaction-host/left-behind.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import { createParkedRequests, type ParkedRequests } from '../dead-letters/index.ts'
import type { ConsumerList } from './consumer-list.ts'

/** Dead letters and left-behind state share the consumers' method, because released members expect them there. */
export interface LeaderRequests extends ParkedRequests {
  pull(body: { readonly name: string } & PullOptions): Promise<Pulled | null>
  /** Waits until events may be available, or until the timeout. */
  wait(body: { readonly name: string; readonly timeoutMs: number }): Promise<void>
  settle(body: {
    readonly name: string
    readonly partition: number
    readonly lease: string
    readonly settlement: Settlement
  }): Promise<void>
  /** Records the committed progress of a projection. */
  progress(body: {
    readonly name: string
    readonly token: string
    readonly error?: string | undefined
  }): Promise<{ readonly partitions: readonly number[] }>
  /** Returns the reports by consumer name. `generation` is that of the caller's list. */
  report(body: { readonly generation?: number }): Promise<Readonly<Record<string, ConsumerReport>>>
  /** Lists, drops or hands over the state of handlers and processes whose files were deleted. */
  leftBehind(body: LeftBehindRequest): Promise<LeftBehindAnswer>
}

export type RequestType = keyof LeaderRequests
export type RequestBody<Type extends RequestType> = Parameters<LeaderRequests[Type]>[0]
export type Answer<Type extends RequestType> = Awaited<ReturnType<LeaderRequests[Type]>>

export interface LeaderRequestsNeeds {
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly reactions: Pick<Reactions, 'consumers' | 'owners' | 'leftBehind'>
  readonly list: Pick<ConsumerList, 'find' | 'known'>
  readonly closed: AbortSignal
}

export function createLeaderRequests({
  engine,
  reactions,
  list,
  closed,
}: LeaderRequestsNeeds): LeaderRequests {
  return {
    pull: async body => (await reactions.consumers.pull(await list.find(body.name), body)) ?? null,
    wait: async ({ name, timeoutMs }) =>
      await reactions.consumers.wait(await list.find(name), timeoutMs, closed),
    async settle(body) {
      const status = engine.status(body.partition)
      if (status?.role !== 'leader') throw notLeader(body.partition, status)
      await reactions.consumers.settle(body.partition, body)
    },
    async progress({ name, token, error }) {
      const consumer = await list.find(name)
      // The local list may still have an ordinary consumer of this name. The caller asks again for missing partitions.
      if (consumer.projection === undefined) return { partitions: [] }
      return {
        partitions: await reactions.consumers.recordProgress(consumer, {
          positions: parseToken(token),
          error,
        }),
      }
    },
    async report({ generation = 0 }) {
      const known = await list.known(generation)
      // The positions from before a reset would pass as current ones.
      if (known.generation < generation)
        throw new GlynError('UNAVAILABLE', 'the latest change of the consumers has not reached this node')
      reactions.consumers.forgetOthers(known)
      const reports = Object.values(known.byName).map(
        async one => [one.name, await reactions.consumers.report(one)] as const,
      )
      return Object.fromEntries(await Promise.all(reports))
    },
    leftBehind: body => reactions.leftBehind(body),
    ...createParkedRequests(async ({ kind, name }) =>
      kind === undefined
        ? await reactions.consumers.owners(await list.find(name))
        : reactions.owners(kind, name),
    ),
  }
}
