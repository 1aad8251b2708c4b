// The HTTP client that `connect` returns. Each call is retried until it succeeds or times out, even across node
// restarts.

import type { OwnAccess } from '../api/access/tokens-api.ts'
import type { MemberApi, ReadOptions } from '../api/node-api.ts'
import { callNode } from '../api/operations/operation.ts'
import { callTimeoutMs, defaultEventsLimit, graceMs } from '../api/timeouts.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { systemClock } from '../platform/system-clock.ts'
import { typeOf } from './call-arguments.ts'
import { type ClusterChoice, chooseAmong } from './cluster-choice.ts'
import { type ControlClient, type ControlOptions, createControlClient } from './control-client.ts'
import type { HttpTarget } from './http-calls.ts'
import type { HttpOnlyCalls } from './http-only-calls.ts'
import { createLeadingNodes } from './leading-nodes.ts'
import { createMemberApi } from './member-api.ts'
import type { PeerClient } from './peer-client.ts'
import { retryRead } from './retry-policy.ts'
import { executeRetrying } from './retrying.ts'
import { createTicketCalls } from './ticket-calls.ts'
import { retryWaitForEnd } from './wait-for-end.ts'

/** Wraps the calls that any member answers with retries. */
export const createRetryingCalls = (node: ControlClient): MemberApi =>
  createMemberApi(
    ({ method, args, options }, { signal }) =>
      callNode(node, { method }, { args, options: { ...options, signal } }),
    { isClosed: node.isClosed, onSilence: node.onSilence },
  )

/** How long `forgetStatus` waits for each member by default. */
const forgetStatusMs = 2000

export interface HttpClient extends PeerClient, HttpOnlyCalls {
  /** Resolves when a node has accepted the client's credentials and has started. */
  reach(options: ReadOptions, onRetry: (error: GlynError) => void): Promise<void>
}

/** Asks for the caller's permissions, because a refused request for the status would be a warning in the audit log. */
async function mayReadStatus(node: ControlClient, options: ReadOptions): Promise<boolean> {
  const { timeoutMs = callTimeoutMs, signal } = options
  try {
    const access = await node.call({ method: 'GET', path: '/v1/access', timeoutMs, signal })
    return (access as Partial<OwnAccess> | null)?.verbs?.includes('status') !== false
  } catch (error) {
    // A proxy or a restricted ticket may not allow the route.
    if (hasCode(error, 'INVALID_ARGUMENT', 'FORBIDDEN')) return true
    throw error
  }
}

const withPermittedStatus = (node: ControlClient): ControlClient => ({
  ...node,
  async status(options = {}) {
    if (await mayReadStatus(node, options)) return await node.status(options)
    throw new GlynError('FORBIDDEN', 'the access token has no permission to read the status')
  },
})

/** Connects on first use. Throws INVALID_ARGUMENT for an invalid URL. */
export function createHttpClient(target: HttpTarget, options: ControlOptions = {}): HttpClient {
  const urls = [...new Set([target.url ?? []].flat())]
  const choice = chooseAmong(urls)
  // The search for leaders asks all addresses at once. It follows the usual route's choice, and so waits for its first answer.
  let hasAnswered = false
  const cluster: ClusterChoice | undefined = choice && {
    ...choice,
    admit(address, name) {
      choice.admit(address, name)
      hasAnswered = true
    },
  }
  const following: ClusterChoice | undefined = choice && {
    ...choice,
    admit: (address, name) => choice.admit(address, name, true),
  }
  const node = createControlClient({ ...target, cluster }, options)
  const leading =
    following &&
    createLeadingNodes({
      nodes: urls.map(url =>
        withPermittedStatus(createControlClient({ ...target, url, cluster: following }, options)),
      ),
      usual: node,
      clock: systemClock,
    })
  const mayRetry = ({ retryable }: GlynError): boolean => retryable && !node.isClosed()
  const { onSilence } = node
  const { listInstances, countInstances, endInstance, retryRefused, waitForEnd } = node.processes
  const hooks = { mayRetry, onSilence }
  return {
    ...createRetryingCalls(node),
    execute: executeRetrying((...call) => ((hasAnswered && leading) || node).execute(...call), hooks),
    loadAggregate: (type, id, options = {}) =>
      retryRead(systemClock, options, own => node.loadAggregate(type, id, own), hooks),
    loadEvents: (type, id, options = {}) =>
      retryRead(
        systemClock,
        { limit: defaultEventsLimit, ...options },
        own => node.loadEvents(type, id, own),
        hooks,
      ),
    // These calls can be repeated safely. They wait for other members, so silence is no reason for a second attempt.
    forget: (subject, options = {}) =>
      retryRead(systemClock, options, own => node.forget(subject, own), { mayRetry }),
    forgetStatus: (subject, { timeoutMs = forgetStatusMs, ...options } = {}) =>
      retryRead(systemClock, { ...options, timeoutMs }, own => node.forgetStatus(subject, own), { mayRetry }),
    findSubject: (subject, options = {}) =>
      retryRead(systemClock, options, own => node.findSubject(subject, own), { mayRetry }),
    deleteAggregate: (aggregate, id, options = {}) =>
      retryRead(systemClock, options, own => node.deleteAggregate(typeOf(aggregate), id, own), { mayRetry }),
    processes: {
      listInstances,
      countInstances,
      endInstance,
      retryRefused,
      waitForEnd: retryWaitForEnd(systemClock, waitForEnd, mayRetry),
    },
    ...createTicketCalls((path, body, options) =>
      retryRead(
        systemClock,
        options,
        ({ timeoutMs = callTimeoutMs, signal }) =>
          node.call({ method: 'POST', path, body, timeoutMs: timeoutMs + graceMs, signal }),
        hooks,
      ),
    ),
    async reach(options, onRetry) {
      try {
        await retryRead(systemClock, options, withPermittedStatus(node).status, { ...hooks, onRetry })
      } catch (error) {
        // Only a node that has started can know a token with limited permissions.
        if (!hasCode(error, 'FORBIDDEN')) throw error
      }
    },
    watch: node.watch,
    subscribe: options => node.subscribe(options),
    async close() {
      await Promise.all([node.close(), leading?.close()])
    },
  }
}
