// Builds the calls that any member answers from their operations, for both HTTP and mesh clients.

import { callTimeoutMs } from '../api/glyn-node.ts'
import { checkPositive } from '../api/input/check-arguments.ts'
import type { MemberApi, ReadOptions } from '../api/node-api.ts'
import { memberCalls } from '../api/operations/operations.ts'
import { type ErrorCode, type GlynError, hasCode } from '../core/errors.ts'
import type { MemberCall } from './client-calls.ts'
import { type CallOptions, callRetrying } from './retrying.ts'

/** These errors mean that the call had no effect, so a non-idempotent call may be retried. */
const untouched: readonly ErrorCode[] = [
  'PEER_UNREACHABLE',
  'NODE_NOT_RUNNING',
  'SHUTTING_DOWN',
  'OVERLOADED',
]

export interface SendOptions {
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  /** True if an earlier attempt may still be running. */
  readonly isRetry: boolean
  /** Returns whether another attempt, on any member, may succeed. */
  readonly mayRetry: (error: GlynError) => boolean
}

/** `send` makes one attempt. Each call is tried until it succeeds, its time is up, or the client is closed. */
export function createMemberApi(
  send: (call: MemberCall, options: SendOptions) => Promise<unknown>,
  { isClosed, onSilence }: Pick<CallOptions, 'onSilence'> & { readonly isClosed: () => boolean },
): MemberApi {
  const api: Record<string, object> = {}
  for (const [method, { call, count, isRead }] of memberCalls) {
    const mayRetry = (error: GlynError): boolean =>
      !isClosed() && (call.isOnce === true ? hasCode(error, ...untouched) : error.retryable)
    // A node that is still building the read model should refuse early, so that another node can be asked in time.
    const retryOptions = method === 'query' ? { failover: true } : {}
    const ask = async (...input: readonly unknown[]) => {
      const args = Array.from({ length: count }, (_, index) => input[index])
      const { signal, ...options } = (input[count] ?? {}) as ReadOptions
      const wanted = checkPositive('timeoutMs', options.timeoutMs ?? call.timeoutMs ?? callTimeoutMs)
      return await callRetrying(
        ({ timeoutMs, isRetry }, signal) =>
          send(
            { method, args, options: { ...options, ...retryOptions, timeoutMs } },
            { timeoutMs, signal, isRetry, mayRetry },
          ),
        { timeoutMs: wanted, signal, mayRetry, onSilence: isRead ? onSilence : undefined },
      )
    }
    const [first = '', second] = method.split('.')
    api[first] = second === undefined ? ask : { ...api[first], [second]: ask }
  }
  return api as unknown as MemberApi
}
