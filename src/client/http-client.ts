// The HTTP client that `connect` returns. Each call is retried until it succeeds or times out, even across node
// restarts.

import type { MemberApi } from '../api/node-api.ts'
import { callNode } from '../api/operation.ts'
import { defaultEventsLimit } from '../api/timeouts.ts'
import type { GlynError } from '../core/errors.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type ControlClient, type ControlOptions, createControlClient } from './control-client.ts'
import type { HttpTarget } from './http-calls.ts'
import { createLeadingNodes } from './leading-nodes.ts'
import { createMemberApi } from './member-api.ts'
import type { PeerClient } from './peer-client.ts'
import { retryRead } from './retry-policy.ts'
import { executeRetrying } from './retrying.ts'

/** Wraps the calls that any member answers with retries. */
export const createRetryingCalls = (node: ControlClient): MemberApi =>
  createMemberApi(
    ({ method, args, options }, { signal }) =>
      callNode(node, { method }, { args, options: { ...options, signal } }),
    { isClosed: node.isClosed, onSilence: node.onSilence },
  )

/** Connects on first use. Throws INVALID_ARGUMENT for an invalid URL. */
export function createHttpClient(target: HttpTarget, options: ControlOptions = {}): PeerClient {
  const node = createControlClient(target, options)
  const urls = [...new Set([target.url ?? []].flat())]
  const leading =
    urls.length < 2
      ? undefined
      : createLeadingNodes({
          nodes: urls.map(url => createControlClient({ ...target, url }, options)),
          usual: node,
          clock: systemClock,
        })
  const mayRetry = ({ retryable }: GlynError): boolean => retryable && !node.isClosed()
  const { onSilence } = node
  const hooks = { mayRetry, onSilence }
  return {
    ...createRetryingCalls(node),
    execute: executeRetrying(leading?.execute ?? node.execute, hooks),
    loadAggregate: (type, id, options = {}) =>
      retryRead(systemClock, options, own => node.loadAggregate(type, id, own), hooks),
    loadEvents: (type, id, options = {}) =>
      retryRead(
        systemClock,
        { limit: defaultEventsLimit, ...options },
        own => node.loadEvents(type, id, own),
        hooks,
      ),
    watch: node.watch,
    subscribe: options => node.subscribe(options),
    async close() {
      await Promise.all([node.close(), leading?.close()])
    },
  }
}
