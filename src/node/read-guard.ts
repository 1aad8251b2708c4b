// A node that is out of touch with its database may have missed an erasure, so it must not answer from its own copies.
// Nor must a node that formed a second cluster by mistake: it would report that existing data does not exist.
// Requests enter a node through its API or as calls of members. Both refuse whatever is not declared open.

import type { NodeApi, Subscription } from '../api/node-api.ts'
import type { ProjectOptions } from '../api/readers/projections-api.ts'
import { type ClusterStanding, mistakenClusterError } from '../api/status/cluster-standing.ts'
import type { DuringOutage } from '../cluster/member-calls.ts'
import { commandOptionMethods } from '../core/aggregate/command.ts'
import type { SubscriptionsApi } from '../features/subscriptions/index.ts'
import type { LogEngine } from '../log-engine/log-engine.ts'
import type { Rpc, RpcHandler } from '../mesh/rpc.ts'
import { interruptible } from '../time/interruptible.ts'
import { linkSignal, withLinkedSignal } from '../time/linked-signal.ts'

/** Undefined with Raft, where a removal needs an operator or a replacement. */
type Engine = Pick<LogEngine, 'isCurrent' | 'checkCurrent'> | undefined
type Call = (...input: unknown[]) => unknown

/** The calls and groups of the API that return no application data from this node's copies. */
const openCalls: ReadonlySet<string> = new Set([
  // A leader answers these, after the database has confirmed that it leads.
  ...(['execute', 'executeNext', 'append', 'loadAggregate', 'loadEvents', 'heads'] as const),
  // These loops outlast an outage. Their events come from the leaders, or through `guardRead`.
  ...(['consume', 'project'] as const),
  // Diagnosis.
  ...([
    'status',
    'readiness',
    'placement',
    'explain',
    'activity',
    'speed',
    'flow',
    'timings',
    'systemStats',
  ] as const),
  ...([
    'addresses',
    'definitions',
    'subscribers',
    'queries.list',
    'handlers.list',
    'processes.list',
  ] as const),
  // Administration.
  ...(['accessTokens', 'learnAccessTokens', 'tokens', 'archive', 'publish', 'consumers.list'] as const),
  ...(['forget', 'forgetStatus', 'deleteAggregate', 'removeMember', 'leave', 'cancelLeave'] as const),
] satisfies readonly (keyof NodeApi | `${keyof NodeApi}.${string}`)[])

/** A mistaken cluster has leaders of its own, so their answers are wrong too. They refuse commands themselves. */
const closedWhenMistaken: readonly string[] = [
  ...['loadAggregate', 'loadEvents', 'heads', 'consumers.list', 'consume', 'project'],
  ...['publish', 'forget', 'forgetStatus', 'deleteAggregate'],
]
const openWhenMistaken: ReadonlySet<string> = new Set(
  [...openCalls, 'keepCluster'].filter(name => !closedWhenMistaken.includes(name)),
)
/** What libp2p clients read from leaders directly. */
const leaderReads = /^aggregate\.(load|events)$/

/**
 * The methods that the kernel serves on the raw channel, and that return no such data. A node that does not lead must
 * still redirect those that are meant for a leader. Every other method declares this in `members.method`.
 */
const openKernelMethods: ReadonlySet<string> = new Set([
  ...['join', 'describe', 'waiting', 'hello', 'goodbye', 'removed'].map(name => `cluster.${name}`),
  ...['cluster.slowDisk', 'cluster.undialable', 'cluster.dialable', 'controller.propose'],
  ...['execute', 'append', 'load', 'events', 'sequence', 'command'].map(name => `aggregate.${name}`),
  ...Object.values(commandOptionMethods),
  ...['log.rows', 'feed.heads'],
])

export const guardApi = <Api extends object>(api: Api, engine: Engine): Api =>
  engine === undefined ? api : guardCalls(api, engine, openCalls)

export function guardMistaken<Api extends object>(api: Api, isMistaken: () => boolean): Api {
  const checkCurrent = (): void => {
    if (isMistaken()) throw mistakenClusterError()
  }
  return guardCalls(api, { isCurrent: () => !isMistaken(), checkCurrent }, openWhenMistaken)
}

type Streams = Pick<NodeApi, 'watch' | 'consume' | 'project'> & {
  subscribe(...input: Parameters<SubscriptionsApi['subscribe']>): Subscription
}

/** Makes the streams and loops that are open fail when the node finds out. A reader in this process has no other address. */
export function endWhenMistaken(
  api: Streams,
  onMistaken: ClusterStanding['onMistaken'],
  closed: AbortSignal,
): Streams {
  let mistake = new AbortController()
  let ended = linkSignal([closed, mistake.signal]).signal
  onMistaken(() => {
    mistake.abort(mistakenClusterError())
    // After `keep-cluster`, new streams work again.
    mistake = new AbortController()
    ended = linkSignal([closed, mistake.signal]).signal
  })
  async function loop<Result>(own: AbortSignal | undefined, run: (signal: AbortSignal) => Promise<Result>) {
    const { signal } = mistake
    const result = await withLinkedSignal([own, signal], run)
    signal.throwIfAborted()
    return result
  }
  return {
    subscribe: (options, paging) => api.subscribe(options, paging, ended),
    watch: (query, question, parameters, options) =>
      interruptible(
        async function* (signal) {
          yield* api.watch(query, question, parameters, { ...options, signal })
        },
        { signal: options?.signal, closed: mistake.signal },
      ),
    consume: (name, handle, options) =>
      loop(options?.signal, signal => api.consume(name, handle, { ...options, signal })),
    project: (options: Pick<ProjectOptions<unknown>, 'signal'>) =>
      loop(options?.signal, signal => api.project({ ...options, signal } as ProjectOptions<unknown>)),
  }
}

/** A refusal has the form of the call's other errors: `subscribe` throws, a stream fails when read, and the rest rejects. */
function guardCalls<Api extends object>(
  api: Api,
  engine: NonNullable<Engine>,
  open: ReadonlySet<string>,
  group = '',
): Api {
  const guard = (name: string, call: Call): Call => {
    const checked: Call = (...input) => {
      engine.checkCurrent()
      return call(...input)
    }
    if (name === 'subscribe') return checked
    const deferred: Call = ['watch', 'watchJson', 'backup'].includes(name)
      ? async function* (...input) {
          yield* checked(...input) as AsyncIterable<unknown>
        }
      : async (...input) => await checked(...input)
    return (...input) => (engine.isCurrent() ? call(...input) : deferred(...input))
  }
  const guarded = Object.entries(api).flatMap(([key, value]: [string, unknown]) => {
    const name = `${group}${key}`
    if (open.has(name)) return []
    if (typeof value === 'function') return [[key, guard(name, value as Call)]]
    return typeof value === 'object' && value !== null
      ? [[key, guardCalls(value, engine, open, `${name}.`)]]
      : []
  })
  return { ...api, ...Object.fromEntries(guarded) }
}

/** `engine` is a function, because the engine is built on this channel. */
export const guardRpc = <Channel extends Rpc>(
  rpc: Channel,
  engine: () => Engine,
  isMistaken: () => boolean,
): Channel => ({
  ...rpc,
  serve(method: string, handle: RpcHandler, duringOutage?: DuringOutage) {
    const isOpen =
      duringOutage === undefined ? openKernelMethods.has(method) : duringOutage === 'open-in-outage'
    const isLeaderRead = leaderReads.test(method)
    rpc.serve(method, (...request) => {
      if (isLeaderRead && isMistaken()) throw mistakenClusterError()
      if (!isOpen) engine()?.checkCurrent()
      return handle(...request)
    })
  },
})

/** For streams and watches that were opened earlier, and so read again without passing the guard of the API. */
export const guardRead =
  <Input extends unknown[], Result>(read: (...input: Input) => Promise<Result>, engine: Engine) =>
  async (...input: Input): Promise<Result> => {
    engine?.checkCurrent()
    return await read(...input)
  }
