// Decides which node an HTTP client asks next. A client stays with one address until a call fails in a way that another
// node might not, and then takes the next address of its list. Calls that fail together move it on only once. This file
// also runs in browsers.
import { clusterHeader } from '../api/http/media-types.ts'
import type { Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import type { ClusterChoice } from './cluster-choice.ts'
import type { Endpoint } from './http-protocol.ts'
import { checkHead, type ResponseHead } from './own-answers.ts'
import { hasNotEnded } from './wait-for-end.ts'

export interface NodeChoice {
  current(): Endpoint
  /** Throws NODE_NOT_RUNNING if another cluster has answered, and the errors of `checkHead`. */
  admit(from: Endpoint, method: string, head: ResponseHead): void
  /** Fails over if another node might succeed, and the client still uses this one. */
  failed(at: Endpoint, error: unknown): void
  /** Fails over in any case, unless another call has done so after `sinceMs`. */
  failOver(sinceMs: number): void
}

export function createNodeChoice(
  endpoints: readonly Endpoint[],
  cluster: ClusterChoice | undefined,
  clock: Pick<Clock, 'now'>,
  onLeft?: () => void,
): NodeChoice {
  let turn = 0
  let turnedMs = 0
  const current = (): Endpoint => endpoints[turn % endpoints.length] as Endpoint
  function leave(): void {
    turn += 1
    turnedMs = clock.now()
    if (endpoints.length > 1) onLeft?.()
  }
  return {
    current,
    admit({ name }, method, head) {
      checkHead(name, method, head)
      cluster?.admit(name, head.header(clusterHeader))
    },
    failed(at, error) {
      if (at === current() && mayFailOver(error)) leave()
    },
    failOver(sinceMs) {
      if (turnedMs <= sinceMs) leave()
    },
  }
}

const mayFailOver = (error: unknown): boolean =>
  isBuilding(error) ||
  (hasCode(error, 'NODE_NOT_RUNNING', 'UNAVAILABLE', 'SHUTTING_DOWN', 'TIMEOUT') && !hasNotEnded(error))

/** Whether a question failed because the node is still building the read model. */
const isBuilding = (error: unknown): boolean =>
  hasCode(error, 'QUERY_LAGGING') &&
  (error.details as { readonly building?: unknown } | undefined)?.building !== undefined
