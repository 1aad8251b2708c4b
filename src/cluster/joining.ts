// Joins a cluster: discovers members, and asks them until one admits this node. A node that knows how many nodes
// form the cluster also waits for the other empty nodes.
import type { Clock } from '../core/clock.ts'
import { GlynError, messageOf } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { pause, withDeadline } from '../time/waiting.ts'
import type { ClusterDescription, ClusterNode, WantedCluster } from './cluster-state.ts'
import { isTransientClusterError } from './controller-log.ts'
import { createFinder } from './finder.ts'
import type { FormingOptions, Gatherings } from './gathering.ts'

export const joinMethod = 'cluster.join'
export const joinAttemptMs = 5000
const joinRetryMs = 500
/** The deadline for dialling one of the leader's addresses. */
const addressMsMax = 3000
/** The maximum number of redirects in one attempt to join. */
const redirectsMax = 5
/** The interval between progress messages doubles each time, so that a wait of hours does not fill the log. */
const reportIntervalMsMin = 1000
const reportIntervalMsMax = 60_000
/** The maximum number of reasons in one message. */
const reasonsMax = 5

export interface JoinRequest extends WantedCluster {
  readonly node: ClusterNode
}

export interface JoinOptions {
  readonly signal: AbortSignal
  readonly onProgress: (text: string) => void
  /** If omitted, this node only joins an existing cluster and never forms one. */
  readonly forming?: FormingOptions | undefined
}

/**
 * Asks the members at these addresses to admit this node, until one does. Resolves with undefined if there is no
 * cluster and this node must form it now. Throws errors that a retry cannot fix.
 */
export type Join = (
  addresses: readonly string[],
  wanted: WantedCluster,
  options: JoinOptions,
) => Promise<ClusterDescription | undefined>

export function createJoin(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly self: () => ClusterNode
  readonly gatherings: Gatherings
}): Join {
  const { mesh, rpc, clock } = init

  /** Asks this member, and follows its redirect to the controller's leader. */
  async function askToJoin(
    member: string,
    { topic, scope, store }: WantedCluster,
    signal: AbortSignal,
  ): Promise<ClusterDescription> {
    const body = encodeJson({ topic, scope, store, node: init.self() } satisfies JoinRequest)
    let peerId = member
    for (let redirect = 0; ; redirect += 1) {
      try {
        const options = { timeoutMs: joinAttemptMs, isTransfer: true, signal }
        return decodeJson<ClusterDescription>(await rpc.request(peerId, joinMethod, body, options))
      } catch (error) {
        const next = redirectOf(error)
        if (next === undefined || redirect >= redirectsMax) throw error
        peerId = await connectFirst(next.addresses, signal)
      }
    }
  }

  async function connectFirst(addresses: readonly string[], signal: AbortSignal): Promise<string> {
    let last: unknown
    for (const address of addresses) {
      try {
        const connect = (deadline: AbortSignal): Promise<string> =>
          mesh.connect(address, { signal: deadline })
        return await withDeadline(clock, addressMsMax, connect, signal)
      } catch (error) {
        last = error
      }
    }
    throw last ?? new GlynError('PEER_UNREACHABLE', 'the leader of the controller has no address')
  }

  return async (addresses, wanted, { signal, onProgress, forming }) => {
    const report = createThrottledReporter(clock, onProgress)
    let wake = new AbortController()
    const wakeUp = (): void => wake.abort()
    signal.addEventListener('abort', wakeUp)
    const finder = createFinder({ mesh, clock, addresses, onFound: wakeUp })
    const gathering = forming && init.gatherings.begin(forming, wanted, wakeUp)
    try {
      for (;;) {
        signal.throwIfAborted()
        wake = new AbortController()
        const { isFounder, members } = (await gathering?.poll(finder)) ?? {
          isFounder: false,
          members: finder.peers(),
        }
        if (isFounder) return undefined
        const refusals: string[] = []
        for (const peerId of members) {
          try {
            return await askToJoin(peerId, wanted, signal)
          } catch (error) {
            signal.throwIfAborted()
            if (!isTransientClusterError(error)) throw error
            refusals.push(messageOf(error))
          }
        }
        const reasons = (refusals.length > 0 ? refusals : finder.obstacles()).slice(0, reasonsMax).join('; ')
        const state = refusals.length > 0 ? undefined : gathering?.describe()
        if (state !== undefined) report(reasons === '' ? state : `${state}; ${reasons}`, state)
        else if (reasons !== '') report(`still joining: ${reasons}`)
        await pause(clock, joinRetryMs, wake.signal)
      }
    } finally {
      signal.removeEventListener('abort', wakeUp)
      finder.stop()
    }
  }
}

/** Forwards messages at growing intervals, and immediately when the state changes. */
function createThrottledReporter(
  clock: Clock,
  report: (text: string) => void,
): (text: string, state?: string) => void {
  let intervalMs = reportIntervalMsMin
  let nextAt = Number.NEGATIVE_INFINITY
  let last: string | undefined
  return (text, state) => {
    if (clock.now() < nextAt && state === last) return
    if (state !== last) intervalMs = reportIntervalMsMin
    last = state
    nextAt = clock.now() + intervalMs
    intervalMs = Math.min(2 * intervalMs, reportIntervalMsMax)
    report(text)
  }
}

function redirectOf(error: unknown): { readonly addresses: readonly string[] } | undefined {
  if (!(error instanceof GlynError) || error.code !== 'NOT_LEADER') return undefined
  const details = error.details as { readonly addresses?: readonly string[] } | undefined
  return details?.addresses === undefined || details.addresses.length === 0
    ? undefined
    : { addresses: details.addresses }
}
