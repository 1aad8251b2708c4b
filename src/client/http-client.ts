// The HTTP client that `connect` returns. Each call is retried until it succeeds or times out, even across node
// restarts.
import { checkPositive } from '../api/check-arguments.ts'
import { callTimeoutMs, defaultEventsLimit } from '../api/glyn-node.ts'
import type { MemberApi, ReadOptions } from '../api/node-api.ts'
import { callNode } from '../api/operation.ts'
import type { GlynError } from '../core/errors.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type ControlClient, createControlClient } from './control-client.ts'
import type { HttpTarget } from './http-calls.ts'
import { createLeadingNodes } from './leading-nodes.ts'
import { createMemberApi } from './member-api.ts'
import type { PeerClient } from './peer-client.ts'
import { callRetrying, executeRetrying } from './retrying.ts'

/** Wraps the calls that any member answers with retries. */
export const createRetryingCalls = (node: ControlClient): MemberApi =>
  createMemberApi(
    ({ method, args, options }, { signal }) =>
      callNode(node, { method }, { args, options: { ...options, signal } }),
    { isClosed: node.isClosed, onSilence: node.onSilence },
  )

/** Connects on first use. Throws INVALID_ARGUMENT for an invalid URL. */
export function createHttpClient(target: HttpTarget): PeerClient {
  const node = createControlClient(target)
  const urls = [...new Set([target.url ?? []].flat())]
  const leading =
    urls.length < 2
      ? undefined
      : createLeadingNodes({
          nodes: urls.map(url => createControlClient({ ...target, url })),
          usual: node,
          clock: systemClock,
        })
  const mayRetry = ({ retryable }: GlynError): boolean => retryable && !node.isClosed()
  const { onSilence } = node
  const reading = async <Options extends ReadOptions, Result>(
    options: Options,
    read: (options: Options) => Promise<Result>,
  ): Promise<Result> => {
    const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? callTimeoutMs)
    return await callRetrying(
      (attempt, signal) =>
        read({ ...options, ...(signal === undefined ? {} : { signal }), timeoutMs: attempt.timeoutMs }),
      { timeoutMs, signal: options.signal, mayRetry, onSilence },
    )
  }
  return {
    ...createRetryingCalls(node),
    execute: executeRetrying(leading?.execute ?? node.execute, { mayRetry, onSilence }),
    loadAggregate: (type, id, options = {}) => reading(options, own => node.loadAggregate(type, id, own)),
    loadEvents: (type, id, options = {}) =>
      reading({ limit: defaultEventsLimit, ...options }, own => node.loadEvents(type, id, own)),
    watch: node.watch,
    subscribe: options => node.subscribe(options),
    async close() {
      await Promise.all([node.close(), leading?.close()])
    },
  }
}
