// What the public listener needs from a node to serve the application's routes. `src/features/routes` implements it. It is
// not part of the public node API, so it is stored under a symbol.
import type { Timing } from '../../core/meters/timings.ts'
import type { LastError } from '../../plugin/error-text.ts'
import type { UserSession } from '../access/users-api.ts'

/** What the bound of a route needs to know about the client of a request. */
export interface RouteTransfer {
  /** The same for all requests of one address, or of one IPv6 network. */
  readonly group: string
  /** How long the client has kept the node waiting for its body or for its reading. Undefined if the node is not waiting. */
  stalledMs(): number | undefined
  /** Cuts the request, which aborts its signal. */
  cut(): void
}

export interface RouteRequest {
  /** The request id. A visitor sees it in place of an error's details. */
  readonly id: string
  readonly method: string
  /** The absolute URL, with the host that the listener saw, and its scheme or that of a trusted proxy. */
  readonly url: string
  /** Names and values in turn, like `rawHeaders`. HTTP/2's pseudo-headers are ignored, and `host` in lower case replaces earlier ones. */
  readonly headers: readonly string[]
  /** The IP address of the client, which may be behind a trusted proxy. Undefined if the connection has closed. */
  readonly clientAddress: string | undefined
  /** The raw body, or null if there is none. It may be left unread, or read only in part. It is never destroyed. */
  readonly body: AsyncIterable<Uint8Array> | Iterable<Uint8Array> | null
  /** The listener has verified the JWT, checked the origin and counted the request. */
  readonly session: UserSession | undefined
  /** Aborted when the client disconnects before the response is complete. */
  readonly signal: AbortSignal
  /** Missing in the test cluster, which has no connections. */
  readonly transfer?: RouteTransfer | undefined
}

export interface RouteResponse {
  readonly status: number
  /** Names in lower case and values in turn, without hop-by-hop headers. A name such as `set-cookie` may repeat. */
  readonly headers: readonly string[]
  /**
   * A stream must be pulled only as fast as the client reads. If it throws, the listener must cut the response, so that it
   * does not look complete.
   */
  readonly body: Uint8Array | AsyncIterable<Uint8Array> | null
  /** Aborted when a streamed response has run out of time. The listener must then cut it, even if the client is not reading. */
  readonly expired?: AbortSignal
}

export interface MatchedRoute {
  /** The declared path, such as `/webhooks/:provider`. Logs and metrics name it, and never the URL. */
  readonly pattern: string
  readonly access: 'anyone' | 'users'
  /** False if the routes of this path serve only other methods. */
  readonly hasMethod: boolean
  /** Never rejects: a refusal or a failure is a response, and has been logged and counted. */
  serve(request: RouteRequest): Promise<RouteResponse>
}

export interface NodeRoutes {
  /** `path` is still percent-encoded, and has no query. A route of this path that lacks the method serves a 405. */
  match(method: string, path: string): MatchedRoute | undefined
  /** Whether the file of some route is not served. Its path is then unknown. */
  hasMissing(): boolean
  /** The durations of the requests that reached the code of a route, by its path. */
  timings(): ReadonlyMap<string, Timing>
}

/** A route that a node serves. The counts begin when the node starts. */
export interface RouteStatus {
  /** The name of its file, without the extension. */
  readonly name: string
  readonly methods: readonly string[]
  readonly path: string
  readonly access: 'anyone' | 'users'
  readonly state: 'running' | 'restarting'
  /** @count */
  readonly inProgress: number
  /** @count */
  readonly requests: number
  /** The requests that were over a limit, or lacked a user or a permission. @count */
  readonly refused: number
  /** The requests in which the route threw, ran out of time or lost its thread. @count */
  readonly failed: number
  readonly lastError: LastError | null
}

export const routesField = Symbol('routes')

/** Returns undefined if the node serves no routes. */
export const routesOf = (node: object): NodeRoutes | undefined =>
  (node as { readonly [routesField]?: NodeRoutes })[routesField]
