/**
 * `glyn-node/client`: a client for browsers and edge functions that needs only `fetch`. See docs/connect/browsers.md.
 *
 * @module client
 */
// Everything that this file imports, except types, must run in a browser and fit into 14.2 KB gzipped.
export type { Ticket, TicketScope } from '../../api/access/ticket-api.ts'
export type { WatchHistory, WatchOptions, WatchUpdate } from '../../api/streams/watch-api.ts'
export { type ErrorCode, GlynError, isGlynError } from '../../core/errors.ts'
export { coversToken } from '../../core/history/token.ts'
export type { AnswerOf, ParametersOf } from '../../readers/query/query-types.ts'
export type { TicketCalls, TicketOptions } from '../ticket-calls.ts'
export {
  aggregateNamed,
  createClient,
  type FetchClient,
  type FetchClientOptions,
  queryNamed,
  type WebClient,
} from './create-client.ts'
export type { GetTicket } from './credentials.ts'
export type { Fetch } from './fetch-transport.ts'
export type { FetchWatchOptions } from './fetch-watch.ts'
export type { GetJwt, GetOptionalJwt } from './user-session.ts'
