// The request and the messages of `POST /v1/watches`, which carries many live queries in one stream. This file also runs in
// browsers.
import type { ErrorBody } from '../../core/errors.ts'
import type { WatchHistory } from './watch-api.ts'

export const sharedWatchRoute = '/v1/watches'

export interface RequestedWatch {
  readonly name: string
  readonly question: string
  /** JSON text, so that parameters which the node refuses fail only their own watch. */
  readonly parameters?: string | undefined
  readonly after?: string | undefined
  readonly history?: string | undefined
  /** The digest of the answer that the client has. The node does not send that answer again. */
  readonly digest?: string | undefined
  readonly timeoutMs?: number | undefined
}

export interface SharedWatchMessage extends WatchHistory {
  /** The index of the watch in the request. @count */
  readonly watch: number
  /** The watch has ended with this error. Only `isReset` may then be present too. */
  readonly error?: ErrorBody | undefined
  /** The position token of the answer. */
  readonly token?: string | undefined
  /** Identifies `answer`. Both are absent if the answer is unchanged. */
  readonly digest?: string | undefined
  /** The whole answer. It is absent if the client already has it. */
  readonly answer?: unknown
}
