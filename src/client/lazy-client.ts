// A mesh client that connects on first use, so that an application can start while the cluster is down.

import { callTimeoutMs } from '../api/glyn-node.ts'
import { checkPositive } from '../api/input/check-arguments.ts'
import type { ReadOptions } from '../api/node-api.ts'
import { callNode } from '../api/operations/operation.ts'
import { GlynError } from '../core/errors.ts'
import { interruptible, untilAborted } from '../time/interruptible.ts'
import { createMemberApi } from './member-api.ts'
import type { PeerClient } from './peer-client.ts'
import { callRetrying } from './retrying.ts'

/** How long a subscription waits for the first member. */
const subscribeMsMax = 60_000

/** Each call connects first if necessary, and retries that until its own timeout. */
export function createLazyClient(open: () => Promise<PeerClient>): PeerClient {
  let opening: Promise<PeerClient> | undefined
  const closed = new AbortController()
  const isClosed = (): boolean => closed.signal.aborted
  const opened = async (): Promise<PeerClient> => {
    // The client may have been closed while a call waited to retry.
    closed.signal.throwIfAborted()
    opening ??= open()
    try {
      return await opening
    } catch (error) {
      opening = undefined
      throw error
    }
  }
  const mayRetry = ({ retryable }: GlynError): boolean => retryable && !isClosed()
  const joined = ({ timeoutMs = callTimeoutMs, signal }: ReadOptions): Promise<PeerClient> =>
    callRetrying(() => untilAborted(opened(), signal), {
      timeoutMs: checkPositive('timeoutMs', timeoutMs),
      signal,
      mayRetry,
    })
  /** Connects, and passes the remaining time to the call. */
  const timed = async <Options extends ReadOptions, Result>(
    options: Options,
    call: (client: PeerClient, options: Options) => Promise<Result>,
  ): Promise<Result> => {
    const until = performance.now() + (options.timeoutMs ?? callTimeoutMs)
    const client = await joined(options)
    return await call(client, { ...options, timeoutMs: Math.max(1, Math.ceil(until - performance.now())) })
  }
  return {
    ...createMemberApi(
      async ({ method, args, options }, { signal }) =>
        callNode(await opened(), { method }, { args, options: { ...options, signal } }),
      { isClosed, onSilence: undefined },
    ),
    execute: (type, id, command, options = {}) =>
      timed(options, (client, own) => client.execute(type, id, command, own)),
    loadAggregate: (type, id, options = {}) =>
      timed(options, (client, own) => client.loadAggregate(type, id, own)),
    loadEvents: (type, id, options = {}) => timed(options, (client, own) => client.loadEvents(type, id, own)),
    watch: (name, question, parameters, options = {}) =>
      interruptible(
        async function* (signal) {
          const watch = async (client: PeerClient, own: typeof options) =>
            client.watch(name, question, parameters, own)
          yield* await timed({ ...options, signal }, watch)
        },
        { signal: options.signal, closed: closed.signal },
      ),
    subscribe(options) {
      let subscription: ReturnType<PeerClient['subscribe']> | undefined
      const { from } = options
      const events = interruptible(
        async function* (signal) {
          const client = await joined({ timeoutMs: subscribeMsMax, signal })
          subscription = client.subscribe({ ...options, signal })
          yield* subscription
        },
        { signal: options.signal, closed: closed.signal },
      )
      const history = { get: () => (subscription ?? options).history, enumerable: true }
      return Object.assign(Object.defineProperty(events, 'history', history), {
        token: () => subscription?.token() ?? (from === 'start' || from === 'now' ? '' : from),
      })
    },
    async close() {
      closed.abort(new GlynError('SHUTTING_DOWN', 'this client is closed'))
      await opening?.then(
        client => client.close(),
        () => undefined,
      )
    },
  }
}
