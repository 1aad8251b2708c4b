// The retry policy of retry-policy.ts, for Node.js.
import { createCommandId } from '../api/commands/command-id.ts'
import type { NodeApi } from '../api/node-api.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type Act, type CallOptions, type RetryHooks, retryCall, retryCommands } from './retry-policy.ts'

export type { CallOptions }

/** Tries a call until it succeeds or the time is up. */
export const callRetrying = <Result>(act: Act<Result>, options: CallOptions): Promise<Result> =>
  retryCall(systemClock, act, options)

/** Wraps `execute` with retries for connection and node failures. */
export const executeRetrying = (execute: NodeApi['execute'], more: RetryHooks = {}): NodeApi['execute'] =>
  retryCommands({ clock: systemClock, createCommandId }, execute, more)
