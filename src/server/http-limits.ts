// The limits of time and size that all HTTP listeners have.

/**
 * The timeout of a socket with no traffic and no call awaiting its response. Streams send heartbeats more often
 * (`streamHeartbeatMs`).
 */
export const idleMsMax = 60_000
export const headersMsMax = 10_000
/** Longer than the 60 s of most load balancers, because the server must not be the side that closes first. */
export const keepAliveMsDefault = 72_000
/** Headers include the URL, which may hold two percent-encoded position tokens for the maximum number of partitions. */
export const headerBytesMax = 128 * 1024
