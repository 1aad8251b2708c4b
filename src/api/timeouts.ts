// The timeouts and default sizes of calls. This file also runs in browsers.

/** The default timeout of a call. */
export const callTimeoutMs = 10_000
/** The longest timeout that a caller may request. */
export const timeoutMsMax = 600_000
/** The default number of events that one read returns. */
export const defaultEventsLimit = 1000
/** The node enforces the deadline of a call and explains a timeout. Clients allow this much more for the network. */
export const graceMs = 1000
