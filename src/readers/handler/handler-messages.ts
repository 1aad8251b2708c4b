// The messages between a node and a handler's thread.
import type { ErrorText } from '../../plugin/error-text.ts'
import type { HandlerSettings } from './handler-reaction.ts'
import type { HandlerCall } from './run-handler.ts'

export type ToHandler =
  | ({ readonly type: 'handle'; readonly id: number } & HandlerCall)
  /** The node no longer waits for this call. */
  | { readonly type: 'abort'; readonly id: number }

export type FromHandler =
  | { readonly type: 'loaded'; readonly facts: HandlerSettings; readonly codeHash: string }
  | { readonly type: 'load-failed'; readonly error: ErrorText }
  /** The handler sent a command to an aggregate of this type. */
  | { readonly type: 'sent'; readonly aggregateType: string }
  | { readonly type: 'done'; readonly id: number }
  | { readonly type: 'failed'; readonly id: number; readonly error: ErrorText }
