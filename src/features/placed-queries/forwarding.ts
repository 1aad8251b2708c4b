// Runs a request on a copy of a placed query: on this node if its copy is ready, and otherwise on the best copy elsewhere.
// The requests only read, so one that fails on the way is repeated on the next copy.
import type { ClusterState, QueryPlacement } from '../../cluster/cluster-state.ts'
import {
  type DuringOutage,
  isUnsupportedMethod,
  type MemberCalls,
  type MemberMethod,
} from '../../cluster/member-calls.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode, messageOf } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json/json.ts'
import { checkEncodable } from '../../core/json/json-size.ts'
import { limits } from '../../core/limits.ts'
import { hash32 } from '../../core/partitions/hash.ts'
import type { CopyState } from '../../readers/query/copy-state.ts'
import type { QueryCopies } from '../../readers/query/query-copies.ts'
import { pause } from '../../time/waiting.ts'
import type { Cancellations } from './cancellations.ts'
import type { CopyRevisions } from './copy-revisions.ts'
import type { HolderProbes } from './holder-probes.ts'

const retryDelayMs = 100
/** A call outlasts the deadline by this time, so that the holder's error, which says more than a timeout, can arrive. */
const replyMs = 250
/** The copies that get a request if none is ready, the best first. They make it wait or fail, as on a single node. */
const fallbacks: readonly CopyState[] = ['stalled', 'building', 'opening', 'failed']
/** The fallbacks that have loaded their code, and so can tell at once whether they know a question. */
const loadedFallbacks: readonly CopyState[] = ['stalled', 'building']
/** How long a copy is asked first after it has answered a question that another copy did not know. */
const preferForMs = 10_000

export interface ForwardingNeeds {
  readonly clock: Clock
  readonly members: MemberCalls
  readonly state: () => ClusterState
}

export interface CopyCall {
  /** The caller's timeout, which messages quote. */
  readonly timeoutMs: number
  /** The part of the timeout that is left. Defaults to all of it. */
  readonly leftMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/** A request to one copy of a query. `Input` must be JSON. */
export type CopyRequest<Input> = (name: string, input: Input, call: CopyCall) => Promise<Uint8Array>

/** Runs on the calling node, and throws an error that the reply contains. */
type VerifyReply<Input> = (input: Input, body: Uint8Array) => void

export interface Forwarding {
  /** Returns the original name of the query if it has a placement, or asks for one. */
  placedAs(name: string): string | undefined
  /** Whether requests for this query go through the forwarding, because this node's copy is not ready, or some copy lacks a question. */
  isRemote(name: string): boolean
  /**
   * Serves `handle` to the other members, and returns a function that runs it wherever the query has a copy. That function
   * throws what `handle` throws, or UNAVAILABLE if no copy can be reached before the deadline. If `handle` or `verify`
   * throws UNKNOWN_QUESTION, the other copies are tried, because their code differs during a deployment.
   */
  method<Input>(
    method: string,
    duringOutage: DuringOutage,
    handle: CopyRequest<Input>,
    verify?: VerifyReply<Input>,
  ): CopyRequest<Input>
}

interface Request<Input> extends Omit<CopyCall, 'signal'> {
  /** Identifies the request for its cancellation. */
  readonly id: number
  readonly query: string
  readonly input: Input
  /** Whether a copy that is not ready should take the request, too. */
  readonly isLastResort: boolean
}

/** `body` is null if the copy has declined. */
interface Reply {
  readonly state: CopyState
  readonly revision: string
  readonly body: Uint8Array | null
}

export function createForwarding(
  { clock, members, state }: ForwardingNeeds,
  parts: {
    readonly copies: Pick<QueryCopies, 'stateOf' | 'find'>
    readonly revisions: Pick<CopyRevisions, 'ownRevision' | 'observe'>
    readonly probes: HolderProbes
    readonly cancellations: Cancellations
    readonly closed: AbortSignal
  },
): Forwarding {
  const { copies, revisions, probes, cancellations, closed } = parts
  const { self } = members
  /** A watch follows the changes of one copy, so all requests stay with the copy that knows their questions. */
  const preferred = new Map<string, { readonly peerId: string; readonly untilMs: number }>()

  function preferredOf(query: string): string | undefined {
    const found = preferred.get(query)
    return found !== undefined && clock.now() < found.untilMs && !probes.isSuspect(found.peerId)
      ? found.peerId
      : undefined
  }

  function placedAs(name: string): string | undefined {
    const { queryPlacements } = state()
    const own = copies.find(name)
    if (own !== undefined && (own.copies !== undefined || queryPlacements.has(own.formerly)))
      return own.formerly
    // This node may lack the query's file, or fail to load it.
    if (own !== undefined && (queryPlacements.size === 0 || copies.stateOf(name) !== 'failed'))
      return undefined
    return queryPlacements
      .entries()
      .find(([formerly, placement]) => name === formerly || name === placement.name)?.[0]
  }

  function isRemote(name: string): boolean {
    const query = placedAs(name)
    // Even if this node's copy is the preferred one, its revision misses changes of the copy that answers other watches.
    return query !== undefined && (copies.stateOf(query) !== 'ready' || preferredOf(query) !== undefined)
  }

  /** The order is stable, so that consecutive answers come from one copy. It differs between nodes, which spreads the load. */
  function candidatesOf(query: string, placement: QueryPlacement | undefined): readonly string[] {
    const { nodes } = state()
    const zone = nodes.get(self)?.zone
    const others = [...(placement?.holders ?? []), ...(placement?.retiring ?? [])].filter(
      peerId => peerId !== self,
    )
    const costOf = (peerId: string): number =>
      (probes.isSuspect(peerId) ? 4 : 0) +
      (zone !== undefined && nodes.get(peerId)?.zone !== zone ? 2 : 0) +
      hash32(`${self}\u0000${query}\u0000${peerId}`) / 2 ** 32
    others.sort((a, b) => costOf(a) - costOf(b))
    const all = copies.stateOf(query) === 'none' ? others : [self, ...others]
    const first = preferredOf(query)
    return all.sort((a, b) => Number(b === first) - Number(a === first))
  }

  async function forward<Input>(
    {
      method,
      name,
      remote,
      verify,
    }: {
      method: string
      name: string
      remote: MemberMethod<Request<Input>, Reply>
      verify: VerifyReply<Input>
    },
    { query, input }: Pick<Request<Input>, 'query' | 'input'>,
    { timeoutMs, leftMs = timeoutMs, signal }: CopyCall,
  ): Promise<Uint8Array> {
    const deadlineMs = clock.now() + leftMs
    const failures = new Map<string, string>()
    let unknownQuestion: unknown

    async function attempt(peerId: string, isLastResort: boolean): Promise<Reply | undefined> {
      const restMs = Math.max(1, Math.ceil(deadlineMs - clock.now()))
      const request = { query, input, timeoutMs, leftMs: restMs, isLastResort }
      try {
        const reply = await probes.whileAlive(peerId, signal, alive =>
          remote.on(
            peerId,
            { ...request, id: cancellations.register(peerId, alive) },
            { timeoutMs: restMs + replyMs, signal: alive },
          ),
        )
        if (reply.body === null) failures.delete(peerId)
        else {
          verify(input, reply.body)
          if (unknownQuestion !== undefined)
            preferred.set(query, { peerId, untilMs: clock.now() + preferForMs })
          revisions.observe(query, { peerId, revision: reply.revision })
        }
        return reply
      } catch (error) {
        signal?.throwIfAborted()
        if (hasCode(error, 'UNKNOWN_QUESTION')) {
          unknownQuestion ??= error
          return undefined
        }
        const isLost = isUnsupportedMethod(error, method) || isLostOnTheWay(error)
        if (isLost || hasCode(error, 'TIMEOUT', 'QUERY_LAGGING')) probes.suspect(peerId)
        if (!isLost) throw error
        failures.set(peerId, messageOf(error))
        return undefined
      }
    }

    do {
      signal?.throwIfAborted()
      closed.throwIfAborted()
      const declined = new Map<CopyState, readonly string[]>()
      for (const peerId of candidatesOf(query, state().queryPlacements.get(query))) {
        const reply = await attempt(peerId, false)
        if (reply?.body) return reply.body
        if (reply !== undefined) declined.set(reply.state, [...(declined.get(reply.state) ?? []), peerId])
      }
      const states = unknownQuestion === undefined ? fallbacks : loadedFallbacks
      for (const peerId of states.flatMap(copyState => declined.get(copyState) ?? [])) {
        const reply = await attempt(peerId, true)
        if (reply?.body) return reply.body
        if (unknownQuestion === undefined) break
      }
      if (unknownQuestion !== undefined) throw unknownQuestion
      await pause(clock, Math.max(0, Math.min(retryDelayMs, deadlineMs - clock.now())), signal)
    } while (clock.now() < deadlineMs)
    signal?.throwIfAborted()
    const holders = state().queryPlacements.get(query)?.holders ?? []
    const reasons = holders.map(
      peerId =>
        `${state().nodes.get(peerId)?.name ?? peerId}: ${failures.get(peerId) ?? 'it has no copy yet'}`,
    )
    throw new GlynError(
      'UNAVAILABLE',
      `no copy of query ${name} answered within ${timeoutMs} ms (${reasons.join('; ')}). Retry, and see glyn-node status`,
    )
  }

  function method<Input>(
    methodName: string,
    duringOutage: DuringOutage,
    handle: CopyRequest<Input>,
    verify: VerifyReply<Input> = () => {},
  ): CopyRequest<Input> {
    const remote = members.method<Request<Input>, Reply>(
      methodName,
      duringOutage,
      async ({ id, query, input, isLastResort, ...call }, from) => {
        const copyState = copies.stateOf(query)
        const takesIt = copyState === 'ready' || (isLastResort && copyState !== 'none')
        const run = (signal: AbortSignal) => unlessDropped(query, handle(query, input, { ...call, signal }))
        const body = takesIt ? await cancellations.serve(from, id, run) : null
        return {
          state: takesIt && body === null ? 'none' : copyState,
          revision: revisions.ownRevision(query),
          body,
        }
      },
      { codec: { encode: encodeReply, decode: decodeReply } },
    )
    return async (name, input, call) => {
      const startedMs = clock.now()
      if (!isRemote(name)) {
        try {
          const body = await handle(name, input, call)
          verify(input, body)
          return body
        } catch (error) {
          // The copy may have been dropped while the request was waiting.
          const query = placedAs(name)
          if (query === undefined) throw error
          if (copies.stateOf(query) !== 'none' && !hasCode(error, 'UNKNOWN_QUESTION')) throw error
        }
      }
      const query = placedAs(name) ?? name
      const leftMs = (call.leftMs ?? call.timeoutMs) - (clock.now() - startedMs)
      return await forward(
        { method: methodName, name, remote, verify },
        { query, input: checkJson(input) },
        { ...call, leftMs },
      )
    }
  }

  async function unlessDropped(query: string, answer: Promise<Uint8Array>): Promise<Uint8Array | null> {
    try {
      return await answer
    } catch (error) {
      if (copies.stateOf(query) === 'none') return null
      throw error
    }
  }

  return { placedAs, isRemote, method }
}

const isLostOnTheWay = (error: unknown): boolean =>
  hasCode(error, 'PEER_UNREACHABLE', 'OUTCOME_UNKNOWN', 'SHUTTING_DOWN', 'UNAVAILABLE')

function checkJson<Input>(input: Input): Input {
  checkEncodable('the question has', input, limits.commandBytesMax)
  try {
    JSON.stringify(input)
    return input
  } catch (cause) {
    throw new GlynError('INVALID_ARGUMENT', `parameters are not JSON: ${messageOf(cause)}`, { cause })
  }
}

const newline = 0x0a

/** A line of JSON precedes the body, which is passed on unparsed. */
const encodeReply = ({ body, ...head }: Reply): Uint8Array =>
  Buffer.concat(body === null ? [encodeJson(head)] : [encodeJson(head), Uint8Array.of(newline), body])

function decodeReply(bytes: Uint8Array): Reply {
  const end = bytes.indexOf(newline)
  const head = decodeJson<Omit<Reply, 'body'>>(end === -1 ? bytes : bytes.subarray(0, end))
  return { ...head, body: end === -1 ? null : bytes.subarray(end + 1) }
}
