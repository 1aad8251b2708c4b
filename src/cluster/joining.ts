// How a node that belongs to no cluster comes to one: it looks for members, and asks them until one takes it in. One that was told
// how many nodes form the cluster also waits for others like it.
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { pause, withDeadline } from '../time/waiting.ts'
import type { ClusterDescription, ClusterNode, WantedCluster } from './cluster-state.ts'
import { isPassing } from './controller-log.ts'
import { createFinder } from './finder.ts'
import type { FormingOptions, Gatherings } from './gathering.ts'

export const joinMethod = 'cluster.join'
export const joinAttemptMs = 5000
const joinRetryMs = 500
/** For one of several addresses of the controller's leader. */
const addressMsMax = 3000
/** Redirects followed in one attempt to join. */
const redirectsMax = 5
/** Between two lines about one wait: twice as long each time. Who waits for hours does not fill a log. */
const tellAgainMsMin = 1000
const tellAgainMsMax = 60_000
/** Reasons in one line. */
const reasonsMax = 5

export interface JoinRequest extends WantedCluster {
  readonly node: ClusterNode
}

export interface JoinOptions {
  readonly signal: AbortSignal
  readonly onProgress: (text: string) => void
  /** Left out: the cluster is there, and this node never forms one. */
  readonly forming?: FormingOptions | undefined
}

/**
 * Asks the clusters at these addresses to take this node in, until one does. Undefined: there is none, and this node is the one that
 * has to form it, now. Throws what cannot be cured by waiting.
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

  /** Of this member, or of the one that leads the controller, if that is another one. */
  async function askToJoin(
    member: string,
    { topic, scope, store }: WantedCluster,
    signal: AbortSignal,
  ): Promise<ClusterDescription> {
    const body = encodeJson({ topic, scope, store, node: init.self() } satisfies JoinRequest)
    let peerId = member
    for (let redirect = 0; ; redirect += 1) {
      try {
        const options = { timeoutMs: joinAttemptMs, signal }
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
    const tell = createGrowingNotes(clock, onProgress)
    let wake = new AbortController()
    const wakeUp = (): void => wake.abort()
    signal.addEventListener('abort', wakeUp)
    const finder = createFinder({ mesh, clock, addresses, onFound: wakeUp })
    const gathering = forming && init.gatherings.begin(forming, wanted, wakeUp)
    try {
      for (;;) {
        signal.throwIfAborted()
        wake = new AbortController()
        const { isFounder, members } = (await gathering?.look(finder)) ?? {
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
            if (!isPassing(error)) throw error
            refusals.push(error instanceof Error ? error.message : String(error))
          }
        }
        const reasons = (refusals.length > 0 ? refusals : finder.obstacles()).slice(0, reasonsMax).join('; ')
        const state = refusals.length > 0 ? undefined : gathering?.inWords()
        if (state !== undefined) tell(reasons === '' ? state : `${state}; ${reasons}`, state)
        else if (reasons !== '') tell(`still joining: ${reasons}`)
        await pause(clock, joinRetryMs, wake.signal)
      }
    } finally {
      signal.removeEventListener('abort', wakeUp)
      finder.stop()
    }
  }
}

/** Passes a line on at growing intervals, and at once when it is about another state of things. */
function createGrowingNotes(
  clock: Clock,
  tell: (text: string) => void,
): (text: string, state?: string) => void {
  let againMs = tellAgainMsMin
  let nextAt = Number.NEGATIVE_INFINITY
  let last: string | undefined
  return (text, state) => {
    if (clock.now() < nextAt && state === last) return
    if (state !== last) againMs = tellAgainMsMin
    last = state
    nextAt = clock.now() + againMs
    againMs = Math.min(2 * againMs, tellAgainMsMax)
    tell(text)
  }
}

function redirectOf(error: unknown): { readonly addresses: readonly string[] } | undefined {
  if (!(error instanceof GlynError) || error.code !== 'NOT_LEADER') return undefined
  const details = error.details as { readonly addresses?: readonly string[] } | undefined
  return details?.addresses === undefined || details.addresses.length === 0
    ? undefined
    : { addresses: details.addresses }
}
