// Typed calls between the members of a cluster. Features use this instead of the raw RPC channel: it encodes requests and
// answers, refuses callers that are not members, calls this node directly, and classifies failures.

import { type GlynError, isGlynError } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json/json.ts'
import type { Log } from '../core/log.ts'
import type { Rpc, RpcHandler } from '../mesh/rpc.ts'
import { isUnsupportedMethod } from '../mesh/unsupported-method.ts'
import type { LeaderWait } from '../registry/leader-wait.ts'
import type { Route, Router } from '../registry/router.ts'
import { type ClusterState, checkMember, members } from './cluster-state.ts'

export interface CallOptions {
  /** The deadline of a call to another member. The handler on this node is called directly, and must bound its own work. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** As in {@link Rpc.request}. `onLeader` ignores it. */
  readonly isTransfer?: boolean
}

/**
 * Why a member gave no answer.
 *
 * - `unreachable`: there is no connection to it, so nothing was sent.
 * - `unsupported`: it does not serve the method. It runs an older release, or it is still starting.
 * - `failed`: the call timed out or broke off, or the handler threw.
 */
export type CallFailure = 'unreachable' | 'unsupported' | 'failed'

export type MemberReply<Output> = { readonly peerId: string; readonly name: string } & (
  | { readonly failure: null; readonly answer: Output }
  | { readonly failure: CallFailure; readonly error: GlynError }
)

export interface MemberMethod<Input, Output> {
  /** Calls one member, which may be this node. Throws what its handler threw, or an error of {@link Rpc.request}. */
  on(peerId: string, input: Input, options: CallOptions): Promise<Output>
  /** Like `on`, but returns a failure instead of throwing it. It still throws the reason of an aborted signal, and bugs of this node. */
  tryOn(peerId: string, input: Input, options: CallOptions): Promise<MemberReply<Output>>
  /** Calls the leader of a partition. It follows redirects and retries until the deadline, so the handler must be idempotent. */
  onLeader(
    partition: number,
    input: Input,
    options: CallOptions & Pick<Route<Output>, 'attemptMsMax'>,
  ): Promise<Output>
  /** Calls `tryOn` for all members at once, this node included, or for those in `peerIds`. The replies are in that order. */
  onAll(
    input: Input,
    options: CallOptions & { readonly peerIds?: readonly string[] },
  ): Promise<readonly MemberReply<Output>[]>
}

/**
 * Whether a method still answers other members while this node is out of touch with the database of its log. Such a node
 * may have missed an erasure, so a method that returns application data from its copies must be closed.
 */
export type DuringOutage = 'open-in-outage' | 'closed-in-outage'

export interface MethodOptions<Input, Output> {
  /** Names the partition whose leader must answer. A call from another member then waits for an election to finish. */
  readonly partitionOf?: (input: Input) => number
  /** Replaces the membership check. Throws to refuse the caller. */
  readonly authorize?: (from: string) => void
  /** The wire form of the answer. Defaults to JSON. */
  readonly codec?: { encode(output: Output): Uint8Array; decode(bytes: Uint8Array): Output }
}

export interface MemberCalls {
  /** The peer id of this node. */
  readonly self: string
  /**
   * Serves a method from now on, and returns the ways to call it. The name and the JSON of input and output are protocol: members
   * of different releases call each other. An undefined input travels as an empty body, and an undefined output as null.
   */
  method<Input, Output>(
    name: string,
    duringOutage: DuringOutage,
    handle: (input: Input, from: string) => Output | Promise<Output>,
    options?: MethodOptions<Input, Output>,
  ): MemberMethod<Input, Output>
}

export interface MemberCallsInit {
  readonly self: string
  readonly rpc: Pick<Rpc, 'request'> & {
    serve(method: string, handler: RpcHandler, duringOutage: DuringOutage): void
  }
  readonly router: Pick<Router, 'route'>
  readonly leaderWait: Pick<LeaderWait, 'run'>
  readonly state: () => ClusterState
  readonly log: Log
}

export function createMemberCalls(init: MemberCallsInit): MemberCalls {
  return {
    self: init.self,
    method: (name, duringOutage, handle, options = {}) =>
      serveMethod(init, name, duringOutage, handle, options),
  }
}

export { isUnsupportedMethod }

/** Returns the answers of the members that gave one. */
export const answersOf = <Output>(replies: readonly MemberReply<Output>[]): Output[] =>
  replies.flatMap(reply => (reply.failure === null ? [reply.answer] : []))

function serveMethod<Input, Output>(
  { self, rpc, router, leaderWait, state, log }: MemberCallsInit,
  method: string,
  duringOutage: DuringOutage,
  handle: (input: Input, from: string) => Output | Promise<Output>,
  options: MethodOptions<Input, Output>,
): MemberMethod<Input, Output> {
  const { partitionOf, authorize = from => checkMember(state(), from) } = options
  const { codec = { encode: output => encodeJson(output ?? null), decode: decodeJson<Output> } } = options

  const answer: RpcHandler = async (from, body) => {
    authorize(from)
    const input = (body.length === 0 ? undefined : decodeJson(body)) as Input
    const run = async (): Promise<Output> => await handle(input, from)
    return codec.encode(await (partitionOf === undefined ? run() : leaderWait.run(partitionOf(input), run)))
  }
  rpc.serve(method, answer, duringOutage)

  async function on(
    peerId: string,
    input: Input,
    { timeoutMs, signal, isTransfer = false }: CallOptions,
  ): Promise<Output> {
    if (peerId === self) return await handle(input, self)
    const body = input === undefined ? new Uint8Array() : encodeJson(input)
    const deadline = signal === undefined ? { timeoutMs, isTransfer } : { timeoutMs, isTransfer, signal }
    return codec.decode(await rpc.request(peerId, method, body, deadline))
  }

  async function tryOn(peerId: string, input: Input, call: CallOptions): Promise<MemberReply<Output>> {
    const name = state().nodes.get(peerId)?.name ?? peerId
    try {
      return { peerId, name, failure: null, answer: await on(peerId, input, call) }
    } catch (error) {
      call.signal?.throwIfAborted()
      // Errors of other members arrive as GlynError. Anything else is a bug on this node.
      if (!isGlynError(error)) throw error
      log.debug({ peer: peerId, error: String(error) }, `${method}: a member did not answer`)
      return { peerId, name, failure: classify(error, method), error }
    }
  }

  return {
    on,
    tryOn,
    onLeader: (partition, input, route) =>
      router.route({
        ...route,
        partition,
        here: async () => await handle(input, self),
        there: (peerId, { timeoutMs }) => on(peerId, input, { timeoutMs, signal: route.signal }),
      }),
    onAll(input, { peerIds = members(state()).map(({ peerId }) => peerId), ...call }) {
      return Promise.all(peerIds.map(peerId => tryOn(peerId, input, call)))
    },
  }
}

function classify(error: GlynError, method: string): CallFailure {
  if (error.code === 'PEER_UNREACHABLE') return 'unreachable'
  return isUnsupportedMethod(error, method) ? 'unsupported' : 'failed'
}
