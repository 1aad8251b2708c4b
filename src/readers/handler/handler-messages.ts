// The messages between a node and a handler's thread.

import type { ErrorCode } from '../../core/errors.ts'
import type { ErrorText } from '../../plugin/error-text.ts'
import type { KeptCode } from '../../plugin/resolve-hook.ts'
import type { CallResult } from '../activity/activity-result.ts'
import type { RetryAdvice } from '../reactions/lane/call-errors.ts'
import type { HandlerSettings } from './define-handler.ts'
import type { ReadRequest } from './read-context.ts'
import type { HandlerCall } from './run-handler.ts'

/** A message costs far more than its content, so a busy workflow sends its calls and their results in batches. */
interface Batch<Message> {
  readonly type: 'batch'
  readonly messages: readonly Message[]
}

export type ToHandler =
  | Batch<ToHandler>
  | ({ readonly type: 'handle'; readonly id: number } & HandlerCall)
  /** Another of these messages, with one field as JSON. JSON would change other fields, such as an infinite deadline. */
  | { readonly type: 'with-json'; readonly others: object; readonly field: string; readonly json: string }
  /** The node no longer waits for this call. */
  | { readonly type: 'abort'; readonly id: number }
  /** The handler moves to another thread. */
  | { readonly type: 'close' }
  | { readonly type: 'read-done'; readonly id: number; readonly value: unknown }
  | { readonly type: 'read-failed'; readonly id: number; readonly code: ErrorCode; readonly message: string }

export type FromHandler =
  | Batch<FromHandler>
  | {
      readonly type: 'loaded'
      readonly facts: HandlerSettings
      readonly codeHash: string
      readonly code: KeptCode
    }
  | { readonly type: 'load-failed'; readonly error: ErrorText }
  /** The handler sent a command to an aggregate of this type. */
  | { readonly type: 'sent'; readonly aggregateType: string }
  /** A promise that nobody awaits was rejected. `event` is null unless a call has created the promise. */
  | { readonly type: 'unhandled'; readonly error: ErrorText; readonly event: string | null }
  /** `call` is the id of the call whose code reads. */
  | { readonly type: 'read'; readonly id: number; readonly call: number; readonly request: ReadRequest }
  | { readonly type: 'done'; readonly id: number; readonly result?: CallResult | undefined }
  | {
      readonly type: 'failed'
      readonly id: number
      readonly error: ErrorText
      readonly advice?: RetryAdvice | undefined
    }
