// The messages between the main thread and the code of a route. `id` identifies a request.

import type { User } from '../../core/access/user.ts'
import type { ErrorBody } from '../../core/errors.ts'
import type { ErrorText } from '../../plugin/error-text.ts'
import type { KeptCode } from '../../plugin/resolve-hook.ts'
import type { RouteSettings } from './define-route.ts'
import type { Params } from './route-paths.ts'

/** The sender of a body posts `chunk` and `end`, and its receiver posts `credit`. */
export type BodyMessage =
  | { readonly type: 'chunk'; readonly id: number; readonly bytes: Uint8Array }
  | { readonly type: 'end'; readonly id: number }
  | { readonly type: 'credit'; readonly id: number; readonly amount: number }

export interface RequestHead {
  readonly type: 'request'
  readonly id: number
  readonly method: string
  readonly url: string
  readonly headers: readonly string[]
  readonly hasBody: boolean
  readonly params: Params
  readonly user: User | undefined
  readonly clientAddress: string | undefined
  readonly traceparent: string | undefined
}

export type CallName = 'execute' | 'query' | 'loadAggregate'

export interface CallMessage {
  readonly type: 'call'
  readonly id: number
  readonly callId: number
  readonly name: CallName
  readonly isApplication: boolean
  /** The arguments as a JSON array. */
  readonly json: string
}

export type ToRoute =
  | RequestHead
  | BodyMessage
  | { readonly type: 'abort'; readonly id: number; readonly reason: ErrorBody }
  | { readonly type: 'result'; readonly callId: number; readonly json: string }
  | { readonly type: 'error'; readonly callId: number; readonly error: ErrorBody }
  | { readonly type: 'ping' }

/** The last message of each request is `end` or `failed`. */
export type FromRoute =
  | {
      readonly type: 'head'
      readonly id: number
      readonly status: number
      readonly headers: readonly string[]
    }
  | BodyMessage
  | CallMessage
  | { readonly type: 'failed'; readonly id: number; readonly error: ErrorText; readonly code: string }
  | { readonly type: 'pong' }

export type ToThread = readonly ToRoute[]

export type FromThread =
  | { readonly type: 'batch'; readonly messages: readonly FromRoute[] }
  | {
      readonly type: 'loaded'
      readonly settings: RouteSettings
      readonly code: KeptCode
      readonly hash: string
    }
  | { readonly type: 'load-failed' | 'unhandled' | 'advice'; readonly error: ErrorText }

/** Logs a mistake of the route that the node has worked around, with its remedy. `message` is a constant. */
export type Advise = (message: string, stack?: string | null) => void

/** Passes each message on once, however many requests repeat the mistake. */
export function adviseOnce(log: (advice: ErrorText) => void): Advise {
  const logged = new Set<string>()
  return (message, stack = null) => {
    if (!logged.has(message)) log({ message, stack })
    logged.add(message)
  }
}

/** Posts the messages of one turn of the event loop together, because waking another thread costs more than a message. */
export function inBatches<Message>(
  soon: (action: () => void) => unknown,
  post: (messages: readonly Message[]) => void,
): (message: Message) => void {
  const waiting: Message[] = []
  const flush = (): void => post(waiting.splice(0))
  return message => void (waiting.push(message) === 1 && soon(flush))
}
