// Media types, headers and the heartbeat interval of streaming HTTP responses.

/** One JSON value per line. */
export const ndjson = 'application/x-ndjson'
/** Bytes. */
export const octets = 'application/octet-stream'
/** Server-sent events, https://html.spec.whatwg.org/multipage/server-sent-events.html */
export const eventStream = 'text/event-stream'

/** The heartbeat interval. It is shorter than the idle timeouts of servers, clients and proxies. */
export const streamHeartbeatMs = 15_000

/** The headers of a streamed response. nginx buffers the stream unless `x-accel-buffering` disables that. */
export const streamHeaders = (type: string): Readonly<Record<string, string>> => ({
  'content-type': type,
  'x-accel-buffering': 'no',
  connection: 'close',
})

/**
 * A proxy may end a truncated response cleanly, as nginx does by default. With `Prefer: end-mark` (RFC 7240), the last
 * line is `{"end":true}` or `{"error"}`. The node confirms with `Preference-Applied: end-mark`.
 */
export const endMark = { preference: 'end-mark', line: '{"end":true}' } as const

/**
 * With this preference, if a command in a batch has no outcome, later commands for the same aggregate are skipped and
 * get its error. The node confirms it like `end-mark`.
 */
export const inOrder = 'in-order'

/**
 * With `Prefer: key=<id>`, which may be repeated, the events of an aggregate omit those that are encrypted with other keys.
 */
export const keyPreference = 'key='

/** Returns whether the `Prefer` header contains the preference. */
export const prefers = (prefer: string | readonly string[] | undefined, preference: string): boolean =>
  `${prefer ?? ''}`.split(',').some(one => one.trim() === preference)

/**
 * A client with several addresses sends `Prefer: cluster`, and `Prefer: cluster=<id>` once it has chosen one. The node
 * names its cluster in this response header, and refuses a call for another.
 */
export const clusterHeader = 'glyn-cluster'
/** Precedes the id of a second cluster that was formed by mistake. */
export const mistakenMark = 'mistaken'

/** A node names the method that it has received in this response header. */
export const methodHeader = 'glyn-method'
