// Joins a cluster: discovers members, and asks them until one admits this node. A node that knows how many nodes
// form the cluster also waits for the other empty nodes.

import type { Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json/json.ts'
import type { Mesh, PeerAddress } from '../../mesh/mesh.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import { pause, withDeadline } from '../../time/waiting.ts'
import type { ClusterDescription, ClusterNode, WantedCluster } from '../cluster-state.ts'
import { isTransientClusterError } from '../controller/controller-log.ts'
import { checkPeerLevel } from '../versions/older-cluster.ts'
import { createFinder } from './finder.ts'
import type { FormingOptions, Gatherings } from './gathering.ts'

export const joinMethod = 'cluster.join'
export const joinAttemptMs = 5000
const joinRetryMs = 500
/** The deadline for connecting to the controller's leader. */
const reachMsMax = 10_000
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
    { topic, scope }: WantedCluster,
    signal: AbortSignal,
  ): Promise<ClusterDescription> {
    const body = encodeJson({ topic, scope, node: init.self() } satisfies JoinRequest)
    await checkPeerLevel(member, { rpc, self: init.self(), signal })
    let peerId = member
    for (let redirect = 0; ; redirect += 1) {
      try {
        const options = { timeoutMs: joinAttemptMs, isTransfer: true, signal }
        return decodeJson<ClusterDescription>(await rpc.request(peerId, joinMethod, body, options))
      } catch (error) {
        const next = redirectOf(error)
        if (next === undefined || redirect >= redirectsMax) throw error
        // The leader may be behind NAT, and the member that named it can then relay the connection.
        const via = [...new Set([peerId, member])]
        await withDeadline(clock, reachMsMax, deadline => mesh.reach(next, { via, signal: deadline }), signal)
        peerId = next.peerId
      }
    }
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

function redirectOf(error: unknown): PeerAddress | undefined {
  if (!(error instanceof GlynError) || error.code !== 'NOT_LEADER') return undefined
  const { leader, addresses = [] } = (error.details ?? {}) as {
    readonly leader?: string | null
    readonly addresses?: readonly string[]
  }
  return typeof leader === 'string' && addresses.length > 0 ? { peerId: leader, addresses } : undefined
}
